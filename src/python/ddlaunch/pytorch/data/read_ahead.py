"""Detects a loop that fetches batches before the step that trains on them.

A snapshot counts all fetched batches as done, so a resume of such a loop would skip some. The loop is recognized by its
first step, which fetches more batches than later steps, both in total and before it runs the model. Autograd's sequence
number, which grows with each node of a graph, shows without any hook whether the model has run.
"""
from __future__ import annotations

import threading
from dataclasses import dataclass

import torch

from .kept_iterators import Flaw

READS_AHEAD = Flaw("the loop reads Batches ahead of its steps, or its iterator gave a batch before the loop",
                   "fetch each batch in the step that uses it, give a prefetcher to Batches, "
                   "and look at a batch with next(iter(batches))")
_MAX_STEPS = 8  # Only this many steps at the start of the loop are examined.
# This many later steps must have equal numbers of fetches, since some loops take a varying number of batches per step.
_ALIKE_STEPS = 3
# If the first step has more extra fetches than this, it is assumed to skip batches or to calibrate, not to read ahead.
_MAX_AHEAD = 4


@dataclass
class _Step:
    fetches: int = 0
    early_fetches: int = 0  # The number of fetches before the step's first computation with gradients.
    is_within_pass: bool = True


class ReadAhead:
    """Counts the fetches in each of a loop's first steps, to detect whether the loop reads ahead.

    Batches calls the on_*() methods, and a Training calls end_step().
    """

    def __init__(self) -> None:
        self.steps: list[_Step] = []  # The counts of the steps that have ended.
        self._step = _Step()
        self._first_node: int | None = None  # Autograd's sequence number at the beginning of the present step.
        self._threads: set[int] = set()  # The ids of the threads that have fetched a batch.

    def on_new_pass(self) -> None:
        if not self.steps:  # No step has ended yet, so any earlier pass only peeked at a batch. Discard its counts.
            self._step, self._first_node = _Step(), None
        self.on_end_of_pass()

    def on_end_of_pass(self) -> None:
        self._step.is_within_pass = False

    def on_fetch(self) -> None:
        # Fetches without gradients are ignored, since an evaluation may come before the first step.
        if len(self.steps) == _MAX_STEPS or not torch.is_grad_enabled():
            return
        if self._first_node is None:
            self._first_node = _node_number()
        self._threads.add(threading.get_ident())
        self._step.fetches += 1
        self._step.early_fetches += _node_number() == self._first_node

    def end_step(self) -> bool:
        """Ends the present step, and returns whether the steps so far show that the loop reads ahead."""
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
