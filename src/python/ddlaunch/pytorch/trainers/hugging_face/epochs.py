"""Keeps the position in the training data, and makes Trainer's loop go on from it.

Trainer derives its epoch and batch from the step. That is wrong for streams, after an epoch that was cut short, and
before 4.52 if an epoch's last step has fewer batches. So it is told a step from which it derives the right position.
"""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any
from unittest import mock

import transformers

from ...._lines import warn
from ...data import random_state
from ...data.trainer_epoch import Epoch, moved
from ..training import job_size, length

_VERSION = tuple(int(number) for number in transformers.__version__.split(".")[:2])


class Epochs:
    """Follows the epochs of one call of train(). `kept` has what capture() has returned, or is empty."""

    def __init__(self, args: Any, kept: dict[str, Any]) -> None:
        self._args, self._kept, self._accumulation = args, kept, args.gradient_accumulation_steps
        self._batch_size = int(args.train_batch_size * self._accumulation * job_size())
        self._number = -1
        self._first_step = 0  # the number of steps before the present epoch
        self._position: dict[str, Any] | None = None  # where the next fetch resumes
        self._has_resumed = False
        self._hidden_steps = 0  # the steps of the resumed epoch that Trainer is not told of
        self._until_begun = contextlib.ExitStack()
        is_alike = (kept.get("batch_size"), kept.get("accumulation")) == (self._batch_size, self._accumulation)
        self._is_exact = is_alike and "first_step" in kept and not args.ignore_data_skip

    def step_to_tell(self, step: int) -> int:
        if not self._is_exact:
            return step
        batches, steps = self._kept["length"], step - self._kept["first_step"]
        # transformers 4 may miss the short last step of an epoch in which it has skipped batches.
        if _VERSION < (5, 0) and batches and batches % self._accumulation:
            self._hidden_steps = steps
        return int(self._kept["epoch"] * self._steps_per_epoch(batches) + steps - self._hidden_steps)

    def open(self, loader: Any) -> None:
        self._loader, self._length = loader, length(loader)
        self._sampler: Any = getattr(getattr(loader, "batch_sampler", None), "batch_sampler", None)

    def resume(self, step: int, told_step: int) -> None:
        """Call it just before Trainer's first epoch."""
        kept, position = self._kept, self._kept.get("position")
        epoch, steps = divmod(told_step, self._steps_per_epoch(self._length))
        batch = steps * self._accumulation
        if position and self._is_exact and kept["length"] == self._length:
            steps, batch = step - kept["first_step"], position["batch"]
        else:
            self._hidden_steps = 0
            if position and not self._length:
                epoch, steps = kept["epoch"], position["batch"] // kept["accumulation"]
                batch = steps * self._accumulation
        if position and kept["batch_size"] != self._batch_size:
            warn(f"the global batch size was {kept['batch_size']} and is {self._batch_size}; the training goes on at "
                 f"step {step}, and so at another place in the data")
        self._number, self._first_step, self._has_resumed = epoch - 1, step - steps, True
        self._position = moved(position, 0 if self._args.ignore_data_skip else batch)
        if self._length and self._hidden_steps:  # Trainer takes the rest for a whole, shorter epoch
            rest = self._length - self._hidden_steps * self._accumulation
            if _VERSION < (4, 47) and rest < self._accumulation:  # it would make a step of so short an epoch
                rest += self._accumulation
            self._until_begun.enter_context(mock.patch.object(type(self._loader), "__len__", lambda _: rest))

    def restore_length(self) -> None:
        self._until_begun.close()

    def begin(self, step: int) -> None:
        self._number += 1
        self.batches = Epoch(self._loader, self._accumulation)
        self._is_open = False
        if self._position is None:
            self._first_step, self._hidden_steps = step, 0

    def prepare_fetch(self, iterator: Iterator[Any]) -> None:
        """Makes `batches` ready. They come from Trainer's iterator, unless the epoch is a resumed one."""
        if self._is_open:
            return
        self._is_open = True
        if self._has_resumed and hasattr(self._loader, "set_epoch"):
            self._loader.set_epoch(self._number)
        if self._position is None:
            self.batches.begin(iterator)
            return
        # Only later versions give this sampler its epoch.
        if hasattr(self._sampler, "set_epoch") and self._kept.get("sampler_epoch") != 0:
            self._sampler.set_epoch(self._number)
        self.batches.resume_at(self._position, is_first_epoch=self._number == 0)
        self._position = None
        if self._kept.get("random_before_fetch"):
            random_state.restore(self._kept["random_before_fetch"])

    def is_used_up(self) -> bool:
        if self._length:
            return self.batches.fetches >= self._length
        return self.batches.fetches > 0 and getattr(self._loader, "end_of_dataloader", False)

    def correct(self, state: Any) -> None:
        """Sets the fraction of the epoch that is done, if Trainer does not know it."""
        if self._length and self._hidden_steps:
            state.epoch = self._number + min(self.batches.fetches, self._length) / self._length

    def capture(self, unused: int) -> dict[str, Any]:
        """The position before the last `unused` fetches."""
        return {"position": self.batches.position_before(unused), "epoch": self._number, "length": self._length,
                "first_step": self._first_step, "batch_size": self._batch_size, "accumulation": self._accumulation,
                "sampler_epoch": getattr(self._sampler, "epoch", None),
                "random_before_fetch": None if unused else random_state.capture()}

    def _steps_per_epoch(self, batches: int | None) -> int:
        """As Trainer counts them."""
        if not batches:
            return int(self._args.max_steps)
        whole, rest = divmod(batches, self._accumulation)
        return int(max(1, whole + 1 if rest and _VERSION >= (4, 52) else whole))
