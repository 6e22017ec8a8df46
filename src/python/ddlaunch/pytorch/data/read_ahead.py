"""Notices a loop that fetches batches before the step that trains on them. A snapshot counts those as done.

The first step of such a loop fetches more batches than the later ones, and also more before it computes anything.
PyTorch numbers the nodes of its graphs, so that number shows without a hook whether the model has run.
"""
from __future__ import annotations

import threading
from dataclasses import dataclass

import torch

from .kept_iterators import Flaw

READS_AHEAD = Flaw("the loop reads Batches ahead of its steps, or its iterator gave a batch before the loop",
                   "fetch each batch in the step that uses it, give a prefetcher to Batches, "
                   "and look at a batch with next(iter(batches))")
_MAX_STEPS = 8  # only the first steps are watched
_ALIKE_STEPS = 3  # this many steps must fetch alike, since some loops take a varying number of batches
_MAX_AHEAD = 4  # a first step that fetches even more skips batches or calibrates


@dataclass
class _Step:
    fetches: int = 0
    early_fetches: int = 0  # the fetches before the step's first computation with gradients
    is_within_pass: bool = True


class ReadAhead:
    """Batches reports its passes and fetches, and a Training the ends of its steps."""

    def __init__(self) -> None:
        self.steps: list[_Step] = []  # the steps that have ended
        self._step = _Step()
        self._first_node: int | None = None  # the number that autograd had reached when the step began
        self._threads: set[int] = set()  # the threads that have fetched

    def on_new_pass(self) -> None:
        if not self.steps:  # the earlier passes were looks at a batch
            self._step, self._first_node = _Step(), None
        self.on_end_of_pass()

    def on_end_of_pass(self) -> None:
        self._step.is_within_pass = False

    def on_fetch(self) -> None:
        if len(self.steps) == _MAX_STEPS or not torch.is_grad_enabled():  # an evaluation may come before the first step
            return
        if self._first_node is None:
            self._first_node = _node_number()
        self._threads.add(threading.get_ident())
        self._step.fetches += 1
        self._step.early_fetches += _node_number() == self._first_node

    def end_step(self) -> bool:
        """Returns whether the steps show that the loop reads ahead."""
        if len(self.steps) == _MAX_STEPS:
            return False
        self.steps.append(self._step)
        self._step, self._first_node = _Step(), _node_number()
        if self._threads - {threading.get_ident()}:
            return True
        first, later = self.steps[0], [one for one in self.steps[1:] if one.is_within_pass]
        if not later or later.count(later[0]) < len(later) or not later[0].fetches:
            return False
        is_ahead = 0 < first.fetches - later[0].fetches <= _MAX_AHEAD and first.early_fetches > later[0].early_fetches
        computes_before_fetching = later[0].early_fetches == 0
        return is_ahead and (computes_before_fetching or len(later) >= _ALIKE_STEPS)


def _node_number() -> int:
    return getattr(torch.autograd, "_get_sequence_nr", int)()
