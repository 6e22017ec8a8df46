"""Saves the position in the training data, and makes Trainer's loop resume from it.

Trainer computes its epoch and batch from the global step. The result is wrong for iterable datasets, after an epoch
that was cut short, and before transformers 4.52 if an epoch's last step has fewer batches than the others. So Trainer
is given an adjusted global step, from which it computes the right position.
"""
from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import transformers

from ...._lines import warn
from ...data import random_state
from ...data.loader import length_of
from ...data.trainer_epoch import Epoch, moved
from ..start import job_size

_VERSION = tuple(int(number) for number in transformers.__version__.split(".")[:2])


class Epochs:
    """Tracks the epoch and batch during one call of train().

    `kept` has the values loaded from the snapshot, and is empty if there is no snapshot.
    """

    def __init__(self, args: Any, kept: dict[str, Any]) -> None:
        self._args, self._kept, self._accumulation = args, kept, args.gradient_accumulation_steps
        self._batch_size = int(args.train_batch_size * self._accumulation * job_size())
        self._epoch = -1
        self._steps = 0  # The number of steps in the present epoch whose batches have been fetched.
        # The position from which the next fetch resumes, or None if no resume is pending.
        self._position: dict[str, Any] | None = None
        self.waiting: list[Any] = []  # The batches of the last fetch that Trainer has not trained on yet.
        # How many batches of this epoch had been fetched before and after the last fetch.
        self._fetch_start = self._fetch_end = 0
        self._has_resumed = False
        # The number of completed steps of the resumed epoch that step_to_tell() leaves out of its result.
        self._hidden_steps = 0
        self._is_miscounted = False  # Whether Trainer's own count of this epoch's batches is too low.
        self._length_patch = contextlib.ExitStack()
        is_alike = (kept.get("batch_size"), kept.get("accumulation")) == (self._batch_size, self._accumulation)
        # The saved position is exact only if the global batch size and the gradient accumulation are unchanged.
        self._is_exact = is_alike and "steps" in kept and not args.ignore_data_skip

    def step_to_tell(self, step: int) -> int:
        """Returns the global step from which Trainer derives the saved epoch and batch."""
        if not self._is_exact:
            return step
        batches, steps = self._kept["length"], self._kept["steps"]
        # If an epoch's last step has fewer batches, transformers 4 may miss that step once it has skipped batches for a
        # resume. So report the start of the epoch, which makes Trainer skip nothing.
        if _VERSION < (5, 0) and batches and batches % self._accumulation:
            self._hidden_steps = steps
        return int(self._kept["epoch"] * self._steps_per_epoch(batches) + steps - self._hidden_steps)

    def open(self, loader: Any) -> None:
        self._loader, self._length = loader, length_of(loader)
        # If the loader has no length, Trainer assumes that an epoch has enough batches for max_steps.
        self._total: int = self._length or self._args.max_steps * self._accumulation
        self._sampler: Any = getattr(getattr(loader, "batch_sampler", None), "batch_sampler", None)

    def resume(self, step: int, told_step: int) -> None:
        """Computes the position at which the data resumes. Call this just before Trainer's first epoch.

        `step` is the true global step, and `told_step` is the one that Trainer was given.
        """
        kept, position = self._kept, self._kept.get("position")
        epoch, steps = divmod(told_step, self._steps_per_epoch(self._length))
        batch = steps * self._accumulation
        if position and self._is_exact and kept["length"] == self._length:
            steps, batch = kept["steps"], position["batch"]
        else:
            self._hidden_steps = 0
            kept.pop("waiting", None)
            if position and not self._length:
                epoch, steps = kept["epoch"], position["batch"] // kept["accumulation"]
                batch = steps * self._accumulation
        if position and kept["batch_size"] != self._batch_size:
            warn(f"the global batch size was {kept['batch_size']} and is {self._batch_size}; the training goes on at "
                 f"step {step}, and so at another place in the data")
        self._epoch, self._steps, self._has_resumed = epoch - 1, steps, True
        self._position = moved(position, 0 if self._args.ignore_data_skip else batch)
        self._is_miscounted = bool(self._hidden_steps or kept.get("waiting"))
        # Trainer believes that it is at the start of the epoch. Shorten the loader's length to the remaining batches,
        # so that Trainer sees them as one whole, shorter epoch.
        if self._length and self._hidden_steps:
            rest = self._length - self._hidden_steps * self._accumulation
            # transformers 4.46 would force an optimizer step at the end of an epoch that is shorter than one step.
            if _VERSION < (4, 47) and rest < self._accumulation:
                rest += self._accumulation
            self._length_patch.enter_context(mock.patch.object(type(self._loader), "__len__", lambda _: rest))

    def restore_length(self) -> None:
        """Gives the loader back its true length, which resume() may have shortened."""
        self._length_patch.close()

    def begin(self) -> None:
        self._epoch += 1
        self._batches = Epoch(self._loader, self._accumulation)
        self._is_open = False
        if self._position is None:
            self._steps = self._hidden_steps = 0
            self._is_miscounted = False

    def prepare_fetch(self, iterator: Iterator[Any], on_mismatch: Callable[[str], None]) -> None:
        """Opens the epoch's batches before its first fetch. Further calls in the same epoch do nothing.

        A resumed epoch is read from the saved position. Any other epoch is read from Trainer's `iterator`.
        """
        if self._is_open:
            return
        self._is_open = True
        if self._has_resumed and hasattr(self._loader, "set_epoch"):
            self._loader.set_epoch(self._epoch)
        if self._position is None:
            self._batches.begin(iterator)
            return
        # Older versions of the framework never call set_epoch() on this sampler. The saved sampler epoch is then 0, and
        # must stay 0 to give the same order.
        if hasattr(self._sampler, "set_epoch") and self._kept.get("sampler_epoch") != 0:
            self._sampler.set_epoch(self._epoch)
        self._batches.resume_at(self._position, is_first_epoch=self._epoch == 0, on_mismatch=on_mismatch)
        self._position = None
        if self._kept.get("random_before_fetch"):
            random_state.restore(self._kept["random_before_fetch"])

    def is_used_up(self) -> bool:
        if self._length:
            return self._batches.fetches >= self._length
        return self._batches.fetches > 0 and getattr(self._loader, "end_of_dataloader", False)

    def has_leftover_batches(self) -> bool:
        """Returns whether a step has ended while fetched batches are still unused.

        That happens only in transformers 4.46, which carries accumulated gradients over the end of an epoch. Its later
        steps then do not line up with its fetches.
        """
        return _VERSION < (4, 47) and bool(self.waiting)

    def fetch(self, get_batch_samples: Callable[[Iterator[Any]], Any]) -> Any:
        """Returns the next step's batches and their number of items, as Trainer.get_batch_samples() does."""
        self._fetch_start = self._batches.fetches
        kept = self._kept.pop("waiting", None)
        if not kept and self._is_fetch_surplus():
            return [], None
        fetched = kept or get_batch_samples(self._batches)
        self._steps += 1
        self.waiting, self._items = list(fetched[0]) if isinstance(fetched[0], list) else [], fetched[1]
        # Count the batches received, because `fetches` also counts a failed attempt at the end of the epoch.
        if kept or self.waiting:
            self._fetch_end = self._fetch_start + (0 if kept else len(self.waiting))
        return fetched

    def _is_fetch_surplus(self) -> bool:
        """Returns whether Trainer is fetching more often in this epoch than an uninterrupted run would.

        In a resumed epoch, transformers 4 fetches past the end once for each step that it has skipped.
        """
        whole, rest = divmod(self._total, self._accumulation)
        usual = whole + 1 if rest or _VERSION < (4, 52) else whole
        return self._has_resumed and self._steps >= usual and self.is_used_up()

    def correct_epoch(self, state: Any) -> None:
        """Corrects the fractional epoch in `state.epoch`, if the resume has left Trainer's batch count too low."""
        if self._is_miscounted:
            state.epoch = self._epoch + (self._fetch_end - len(self.waiting)) / self._total

    def capture_before_fetch(self) -> dict[str, Any]:
        return {**self._capture(self._batches.fetches, self._steps), "random_before_fetch": random_state.capture()}

    def capture_after_fetch(self) -> dict[str, Any]:
        """Returns the position before the last fetch, so that a resume repeats that fetch."""
        return self._capture(self._fetch_start, self._steps - 1)

    def capture_with_waiting(self) -> dict[str, Any]:
        """Returns the position after the last fetch, together with the fetched batches that are still unused.

        A resume trains on these saved batches instead of repeating the fetch.
        """
        kept = self._capture(self._fetch_end, self._steps - 1)
        kept["position"]["before"].pop(self._fetch_end, None)
        return {**kept, "waiting": (self.waiting, self._items), "random_before_fetch": random_state.capture()}

    def _capture(self, batch: int, steps: int) -> dict[str, Any]:
        return {"position": self._batches.position_before(self._batches.fetches - batch), "steps": steps,
                "epoch": self._epoch, "sampler_epoch": getattr(self._sampler, "epoch", None), "length": self._length,
                "batch_size": self._batch_size, "accumulation": self._accumulation}

    def _steps_per_epoch(self, batches: int | None) -> int:
        """Returns the number of steps that Trainer assumes for an epoch."""
        if not batches:
            return int(self._args.max_steps)
        whole, rest = divmod(batches, self._accumulation)
        return int(max(1, whole + 1 if rest and _VERSION >= (4, 52) else whole))
