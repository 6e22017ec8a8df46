"""Finds out where a Training's loop takes its position from, and whether it may count from 0 again after a resume.

It observes only what the loop asks for, and how the integer variables of the calling functions change. That cannot show
that a loop is wrong, so this module refuses nothing. It selects the loops that the library tests at their end
(src/state/check/response.hpp).
"""
from __future__ import annotations

from typing import Any

from ..check import ResumeCheck
from ..data.batches import Batches
from .generator_watch import variables_of_frames


class LoopPosition:
    """Watches one Training's loop. Construct it in the Training's constructor."""

    def __init__(self, check: ResumeCheck, loaders: list[Any]) -> None:
        self._check, self._loaders = check, loaders
        self._steps = 0  # The number of steps that this process has made.
        self.has_read_step = self._has_read_epoch = False
        # How often the program has read the step or a named integer before the update of its first and second step.
        self._reads = [0, 0]
        # The program's integer variables in the loaded snapshot, and at the end of this process's first step.
        self._saved: dict[str, int] = {}
        self._first: dict[str, int] = {}
        self._has_own_counter = False  # Whether one of those variables has risen since that first step.
        # The latest values of the variables that have gone back at the resume, and have never fallen since.
        self._restarted: dict[str, int] = {}
        self._index = 0  # The number of batches that the loop has received in this epoch.
        self._steps_into_epoch = self._loaded_steps_into_epoch = 0
        self._has_begun_epoch = False

    def on_loaded(self, saved: dict[str, Any] | None) -> None:
        """`saved` is what capture() returned for the snapshot. Snapshots of releases before 0.8.0 lack it."""
        if saved:
            self._saved, self._index = saved["integers"], saved["index"]
            self._steps_into_epoch = self._loaded_steps_into_epoch = saved["steps_into_epoch"]

    def on_counter_read(self, is_step: bool, has_updated: bool) -> None:
        if self._steps < len(self._reads) and not has_updated:
            self._reads[self._steps] += 1
        if is_step and not self.has_read_step:
            self.has_read_step = True
            self._report()

    def on_step_done(self, step: int) -> None:
        self._steps += 1
        self._follow_epoch()
        if self._steps == 1:
            self._on_first_step(step)
        elif self._restarted:
            now = _integers()
            self._restarted = {key: now.get(key, value) for key, value in self._restarted.items()
                               if now.get(key, value) >= value}
        if self._steps <= len(self._reads):
            self._report()

    def on_loop_end(self, step: int) -> None:
        """Lets the library test the loop, which may restart or end the job."""
        # A variable that has never risen counts nothing.
        self._restarted = {key: value for key, value in self._restarted.items() if value > self._first[key]}
        self._report()
        steps_into_epoch = self._loaded_steps_into_epoch if self._has_begun_epoch else 0
        self._check.on_loop_end(step, steps_into_epoch, has_restarted_counter=bool(self._restarted))

    def capture(self) -> dict[str, Any]:
        """Returns what a snapshot must hold for on_loaded(). Call it in step_done()."""
        integers = _integers()
        self._has_own_counter |= any(value > self._first.get(key, value) for key, value in integers.items())
        self._report()
        # A restarted variable keeps its highest value, so that the next resume finds it too.
        integers.update({key: max(value, self._saved[key]) for key, value in self._restarted.items()})
        return {"integers": integers, "index": self._index, "steps_into_epoch": self._steps_into_epoch}

    def _on_first_step(self, step: int) -> None:
        self._first = _integers()
        self._has_read_epoch = any("epoch" in one._known for one in self._loaders if isinstance(one, Batches))
        # If the snapshot is of the training's first step, a restarted counter has the saved value and not a lower one.
        margin = 1 if step == 2 else 0
        known = self._first.keys() & self._saved.keys()
        self._restarted = {key: self._first[key] for key in known if self._first[key] < self._saved[key] + margin}

    def _follow_epoch(self) -> None:
        index = max(map(_index_of, self._loaders), default=0)
        if index < self._index:
            self._steps_into_epoch, self._has_begun_epoch = 0, True
        self._index = index
        self._steps_into_epoch += 1

    def _report(self) -> None:
        # A read that the second step does not repeat has preceded the loop. A repeated read may be the condition of a
        # `while` loop, or may only serve the step, so it counts only if the loop has no counter of its own.
        first_reads, second_reads = self._reads
        has_asked_before_loop = first_reads > second_reads
        has_asked = has_asked_before_loop or self._has_read_epoch or (first_reads > 0 and not self._has_own_counter)
        knows_its_position = has_asked_before_loop or self.has_read_step or bool(self._loaders)
        self._check.set_loop(has_own_position=self._steps > 0 and not has_asked,
                             may_count_from_zero=bool(self._restarted) or not knows_its_position)


def _integers() -> dict[str, int]:
    """Returns the integer variables of the program's running functions, by the function's depth and their name."""
    integers = {}
    for depth, variables in enumerate(variables_of_frames()):
        integers.update({f"{depth}.{name}": value for name, value in variables.items() if type(value) is int})
    return integers


def _index_of(loader: Any) -> int:
    """Returns a loader's position in its epoch. Reading `Batches.index` would count as a read by the program."""
    if isinstance(loader, Batches):
        return loader._pass.index if loader._pass else 0
    return int(loader.index)
