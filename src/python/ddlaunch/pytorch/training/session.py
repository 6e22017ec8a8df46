"""The core of Training and resumable(). It manages one training's snapshots, random state and resume check.

The resume check verifies that the first steps after a resume repeat the earlier run. The callers of this module decide
where a step ends and where their loop continues. All ranks make the same calls:

    session = Session(state, options, model, loaders)
    start = session.find(checkpoint_step)
    if session.start(start, checkpoint_lead).loads:
        session.load(start)
        session.snapshots.mark_loaded()
    for step in ...:
        session.end_step()
        if state.is_due(step):
            session.take(step, values)
        ...
"""
from __future__ import annotations

import dataclasses
import functools
import os
import sys
from collections.abc import Callable
from typing import Any

from ..._elastic import Round
from ..._library import RawLifecycleOrder
from ..._lifecycle import CheckpointKind, Lifecycle, oldest_step, open_training
from ..._lines import say, some_names
from ..._pieces import Misfit, agree_on_fit
from ..._snapshots import Snapshot
from ..._world import World
from ..check import ResumeCheck, configured_rates, warn_of_overruled_rates
from ..data import random_state
from ..data.seeding import Seeding
from ..fresh_state import of_named_state
from ..refusal import refuse
from ..state import NamedState
from ..state.copy_errors import copying
from ..state.model import wrappers_of
from .description import traits_of
from .optimizer_watch import OptimizerWatch
from .unnamed import UnnamedObjects

# A loop is reported after this many iterations without an optimizer step. No gradient accumulation is that long.
MAX_ITERATIONS_WITHOUT_STEP = 2000
# How long a collective waits for the other ranks. One rank may prepare data, evaluate or save for hours.
ARRIVAL_SECONDS = 24 * 3600


@dataclasses.dataclass
class Options:
    directory: str
    identity: str | None
    stall_budget: float | None
    disk_interval: float
    place: Round | World | None = None


@dataclasses.dataclass
class Resume:
    """A snapshot from which the training can go on."""

    snapshot: Snapshot
    # The values that this rank had passed to Session.take(). A rank that the snapshot lacks gets those of rank 0.
    values: dict[str, Any]
    is_new_rank: bool


def say_that_snapshots_stay(directory: str) -> None:
    """Tells the user that the snapshots of an unfinished loop are kept.

    They are kept because a `break` or sys.exit() may mean only that this job's time is up, not that training is over.
    """
    # Say nothing after an uncaught exception, which sets sys.last_value. The job's failure report then says more.
    if not hasattr(sys, "last_value"):
        say(f"the loop was left before its end, so its snapshots stay in {directory}, and the same command goes on "
            "from them; --resume=never starts anew")


class Session:
    """Opens a training's snapshots, and connects them to its state and to the check of a resume.

    `model` is a description of the model, which a launch compares to tell this training from others.
    """

    def __init__(self, state: NamedState, options: Options, model: str, loaders: list[Any]) -> None:
        self.state = state
        self.rank, self.world_size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
        self.snapshots = open_training(options.directory, options.identity, model, lambda: traits_of(state, loaders),
                                       lambda: of_named_state(state, loaders),
                                       place=options.place, stall_budget=options.stall_budget,
                                       disk_interval=options.disk_interval,
                                       any_world_size=state.fixed_size_cause is None)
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
        snapshot = self.snapshots.resume(oldest_step(checkpoint_step, CheckpointKind.EXACT))
        if not snapshot:
            return None
        try:
            return Resume(snapshot, self.read_values(snapshot), self.rank >= snapshot.world_size)
        except Misfit as misfit:
            # The snapshot does not fit the program's state. This call ends the job, without marking the snapshot as
            # bad.
            agree_on_fit(self.snapshots, str(misfit))
            raise

    def read_values(self, snapshot: Snapshot) -> Any:
        return self.state.own_values(snapshot, self.rank if self.rank < snapshot.world_size else 0)

    def start(self, found: Resume | None, checkpoint_lead: int) -> RawLifecycleOrder:
        """Asks the lifecycle whether to load `found`, the result of find(), and returns its decision.

        It also starts the resume check, if the decision calls for one.
        """
        self._order = self.lifecycle.start(bool(found and found.values.get("is_finished")), checkpoint_lead)
        if found and self._order.is_checked:
            self.check.on_resume(found.values)
            for clause in found.values.get("unnamed", ()):
                self.check.doubt(clause)
            if lost := found.values.get("lost"):
                self.check.doubt(f"the snapshot does not bring back {some_names(lost)}")
            # Changed learning rates are reported only at the same world size, since a script may scale its rate with
            # the size.
            if found.snapshot.world_size == self.world_size:
                warn_of_overruled_rates(found.values.get("rates"), configured_rates(self.state.optimizers))
        if found and self._order.loads and found.snapshot.world_size < self.world_size:
            self._seeding.compare()
        return self._order

    def load(self, start: Resume) -> None:
        self.state.load(start.snapshot, allows_new=bool(self._order.allows_new_state))
        self.load_random_state(start)

    def load_random_state(self, start: Resume) -> None:
        random_state.restore(start.values["random"], self.state.device)
        snapshot = start.snapshot
        saved_by = functools.lru_cache(lambda rank: self.state.own_values(snapshot, rank)["random"])
        for name in self._seeding.generators if start.is_new_rank else ():
            self._seeding.join(name, snapshot.step, snapshot.world_size, lambda rank, key: saved_by(rank).get(key))

    def refuse_uneven_steps(self, caller: str) -> None:
        if any(one._join_config.enable for one in self._joinable):
            refuse(caller,
                   "join() is not supported, since the ranks must make the same steps; give all as many batches")

    def end_step(self) -> None:
        self.state.settle()
        self.unnamed.between_steps()
        self.check.between_steps()

    def take(self, step: int, values: dict[str, Any], expects_step: bool,
             read_from_device: Callable[[], dict[str, Any]] = dict) -> None:
        """Takes a snapshot of the named state, `values`, the random state and the learning rates.

        `read_from_device` returns further values. If its copy from the GPU fails, only the snapshot fails.
        With `expects_step`, the copy and a planned stop may both wait until the optimizer's next step."""
        if expects_step:
            self.check.delay_stop()
        self.unnamed.note_changes()
        own = {**values, "random": random_state.capture(self.state.device),
               "rates": configured_rates(self.state.optimizers), "unnamed": self.unnamed.doubts}
        read = copying(self.state.device)(read_from_device)
        self.state.take(step, own=lambda: {**own, **read()}, at_once=not expects_step,
                        on_captured=self.check.on_snapshot)

    def detach(self) -> None:
        """Removes all hooks that the session has installed on the program's objects."""
        self.state.close()
        self.check.watch(None, [])
        self.optimizer_watch.close()
