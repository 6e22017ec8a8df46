"""Manages one Training's snapshots, random state and resume check.

The resume check verifies that the first steps after a resume repeat the earlier run. loop.py and timing.py decide where
a step ends and where the loop continues. All ranks make the same calls.
"""
from __future__ import annotations

import dataclasses
import functools
import os
from collections.abc import Callable
from typing import Any

from ..._elastic import Round
from ..._library import RawLifecycleOrder
from ..._lifecycle import Lifecycle, open_training
from ..._pieces import Misfit, agree_on_fit
from ..._snapshots import Snapshot
from ..._world import World
from ..check import ResumeCheck, configured_rates, warn_of_overruled_rates
from ..data import random_state
from ..data.seeding import Seeding
from ..refusal import refuse
from ..state import NamedState
from ..state.copy_errors import copying
from ..state.model import wrappers_of
from ..stored_formats import LoopSearch, LoopSnapshot, saved_values
from .description import traits_of
from .loaders import loaders_in
from .optimizer_watch import OptimizerWatch
from .unnamed import UnnamedObjects

# How long a collective waits for the other ranks. One rank may prepare data, evaluate or save for hours.
ARRIVAL_SECONDS = 24 * 3600


@dataclasses.dataclass
class Options:
    directory: str
    identity: str | None
    stall_budget: float | None
    disk_interval: float
    free_name: Callable[[str], str]  # Returns a keyword under which Training accepts a variable of that name.
    place: Round | World | None = None


@dataclasses.dataclass
class Resume:
    """A snapshot from which the training can go on."""

    snapshot: Snapshot
    # The values that this rank had passed to Session.take(). A rank that the snapshot lacks gets those of rank 0.
    values: dict[str, Any]
    is_new_rank: bool
    # If resumable() of an earlier release has taken the snapshot, this object loads it.
    old_loop: LoopSnapshot | None = None


class Session:
    """Opens a training's snapshots, and connects them to its state and to the check of a resume."""

    def __init__(self, state: NamedState, objects: dict[str, Any], options: Options) -> None:
        self.state, self._objects, loaders = state, objects, loaders_in(objects)
        self.rank, self.world_size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
        # Pass a constant as the model's description rather than the tensors' shapes. A changed shape then does not look
        # like a different training, but fails the load with an error that names the tensor.
        self.snapshots = open_training(options.directory, options.identity, "named state",
                                       lambda: traits_of(state, loaders), place=options.place,
                                       stall_budget=options.stall_budget, disk_interval=options.disk_interval,
                                       any_world_size=state.fixed_size_cause is None)
        self._free_name = options.free_name
        self._rates = configured_rates(state.optimizers)  # The loop may assign other optimizers later.
        self._old_loops = LoopSearch(self.snapshots, options.directory, options.identity, state, objects)
        self._seeding = Seeding(random_state.global_generators(state.device), self.rank)
        self.lifecycle = Lifecycle(self.snapshots)
        state.attach(self.snapshots)
        self.check = ResumeCheck(self.snapshots)
        self.check.watch(state, state.holders)
        self.optimizer_watch = OptimizerWatch(state.optimizers, state.engines, self.check.on_update)
        self.unnamed = UnnamedObjects(state, self.check)
        self._joinable = [one for model in state.models for one in wrappers_of(model) if "_join_config" in vars(one)]

    def find(self, checkpoint_step: int) -> Resume | None:
        """Returns the newest snapshot, or None if there is none or the program's own checkpoint is preferred.

        `checkpoint_step` is the step of the checkpoint that the program has loaded, or 0 if it has loaded none.
        """
        self.check.on_own_checkpoint(checkpoint_step)
        snapshot = self.snapshots.resume()
        self._old_loops.on_resumed(has_snapshot=bool(snapshot))
        if not snapshot:
            return None
        is_new_rank = self.rank >= snapshot.world_size
        try:
            values = saved_values(self.state, snapshot, 0 if is_new_rank else self.rank)
            if "variables" not in values:
                return Resume(snapshot, values, is_new_rank)
            old_loop = LoopSnapshot(snapshot, values, self.state, self._objects, self.rank, self._free_name)
            return Resume(snapshot, old_loop.values, is_new_rank, old_loop)
        except Misfit as misfit:
            # The snapshot does not fit the program's state. This call ends the job, without marking the snapshot as
            # bad.
            agree_on_fit(self.snapshots, str(misfit))
            raise

    def start(self, found: Resume | None, checkpoint_lead: int) -> RawLifecycleOrder:
        """Asks the lifecycle whether to load `found`, the result of find(), and returns its decision.

        It also starts the resume check, if the decision calls for one.
        """
        self._order = self.lifecycle.start(bool(found and found.values.get("is_finished")), checkpoint_lead)
        if found and self._order.is_checked:
            if not found.old_loop or found.old_loop.can_be_checked():
                self.check.on_resume(found.values)
            for clause in found.values.get("unnamed", ()):
                (self.check.lose if clause in found.values.get("lost", ()) else self.check.doubt)(clause)
            # Changed learning rates are reported only at the same world size, since a script may scale its rate with
            # the size.
            if found.snapshot.world_size == self.world_size:
                warn_of_overruled_rates(found.values.get("rates"), self._rates)
        if found and self._order.loads and found.snapshot.world_size < self.world_size:
            self._seeding.compare()
        return self._order

    def load(self, start: Resume) -> None:
        if start.old_loop:
            start.old_loop.load(self.snapshots, allows_new=bool(self._order.allows_new_state))
        else:
            self.state.load(start.snapshot, allows_new=bool(self._order.allows_new_state))
        random_state.restore(start.values["random"], self.state.device)
        snapshot = start.snapshot
        saved_by = functools.lru_cache(lambda rank: saved_values(self.state, snapshot, rank)["random"])
        for name in self._seeding.generators if start.is_new_rank else ():
            self._seeding.join(name, snapshot.step, snapshot.world_size, lambda rank, key: saved_by(rank).get(key))

    def refuse_uneven_steps(self) -> None:
        if any(one._join_config.enable for one in self._joinable):
            refuse("Training",
                   "join() is not supported, since the ranks must make the same steps; give all as many batches")

    def end_step(self) -> None:
        self.state.settle()
        self.unnamed.between_steps()
        self.check.between_steps()

    def take(self, step: int, values: dict[str, Any], expects_step: bool,
             read_from_device: Callable[[], dict[str, Any]]) -> None:
        """Takes a snapshot of the named state, `values`, the random state and the learning rates.

        `read_from_device` returns further values. If its copy from the GPU fails, only the snapshot fails.
        With `expects_step`, the copy and a planned stop may both wait until the optimizer's next step."""
        if expects_step:
            self.check.delay_stop()
        self.unnamed.note_changes()
        own = {**values, "random": random_state.capture(self.state.device),
               "rates": self._rates, "unnamed": self.unnamed.doubts,
               "lost": self.unnamed.losses}
        read = copying(self.state.device)(read_from_device)
        self.state.take(step, own=lambda: {**own, **read()}, at_once=not expects_step,
                        on_captured=self.check.on_snapshot)

    def detach(self) -> None:
        """Removes all hooks that the session has installed on the program's objects."""
        self.state.close()
        self.check.watch(None, [])
        self.optimizer_watch.close()
