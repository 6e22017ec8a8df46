"""The core of Training and resumable(): one training's snapshots, random state and self-check in one process.

Its callers decide where a step ends and where their loop goes on. All ranks make the same calls:

    session = Session(state, options, model)
    if start := session.find(at_least):
        session.accept(start)
        session.load(start)
        session.snapshots.mark_loaded()
    for step in ...:
        session.end_step()
        if session.snapshots.due(step):
            session.take(step, values)
        session.begin_step()
        ...
"""
from __future__ import annotations

import dataclasses
import os
import sys
from typing import Any

from ..._elastic import Round
from ..._identity import open_training
from ..._lines import say
from ..._pieces import Misfit, agree_on_fit
from ..._snapshots import Snapshot
from ..._world import World
from ..check import ResumeCheck, configured_rates, warn_of_overruled_rates
from ..data import random_state
from ..refusal import refuse
from ..state import NamedState
from ..state.model import wrappers_of
from .optimizer_watch import OptimizerWatch
from .step_watch import StepWatch

MAX_ITERATIONS_WITHOUT_STEP = 2000  # far more than any gradient accumulation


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
    values: dict[str, Any]  # what this rank has given to take(); a new rank has those of rank 0
    is_new_rank: bool


def say_that_snapshots_stay(directory: str) -> None:
    """Tells the user that the snapshots of an unfinished loop are kept.

    A break and sys.exit() may mean the end of the training, or only the end of this job's time."""
    if not hasattr(sys, "last_value"):  # after an exception the job's report says more
        say(f"the loop was left before its end, so its snapshots stay in {directory}, and the same command goes on "
            "from them; --resume=never starts anew")


class Session:
    """Opens a training's snapshots, and connects them to its state and to the check of a resume.

    `model` is the text by which a launch tells this training's model from others."""

    def __init__(self, state: NamedState, options: Options, model: str, checks_random_state: bool = False) -> None:
        self.state = state
        self.rank, self.world_size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
        self.snapshots = open_training(options.directory, options.identity, model, place=options.place,
                                       stall_budget=options.stall_budget, disk_interval=options.disk_interval,
                                       any_world_size=state.fixed_size_cause is None)
        state.attach(self.snapshots)
        self.check = ResumeCheck(self.snapshots, self.rank, self.world_size)
        self._step_watch = StepWatch(self.check, self.snapshots, state, checks_random_state)
        self.optimizer_watch = OptimizerWatch(state.optimizers, state.engines, self._step_watch.on_optimizer_step)
        self._joinable = [one for model in state.models for one in wrappers_of(model) if "_join_config" in vars(one)]

    def find(self, at_least: int) -> Resume | None:
        """The newest snapshot, unless it is older than `at_least`."""
        snapshot = self.snapshots.resume(at_least)
        if not snapshot:
            return None
        try:
            return Resume(snapshot, self.read_values(snapshot), self.rank >= snapshot.world_size)
        except Misfit as misfit:
            agree_on_fit(self.snapshots, str(misfit))  # ends the job, and holds nothing against the snapshot
            raise

    def read_values(self, snapshot: Snapshot) -> Any:
        return self.state.own_values(snapshot, self.rank if self.rank < snapshot.world_size else 0)

    def accept(self, start: Resume) -> None:
        """Starts the check of a resume from `start`, and warns if the snapshot overrides a new learning rate."""
        self.check.on_resume(start.snapshot, start.values.get("lost", ()))
        if start.snapshot.world_size == self.world_size:  # a script may adapt its rate to the world size
            warn_of_overruled_rates(start.values.get("rates"), configured_rates(self.state.optimizers))

    def load(self, start: Resume) -> None:
        self.state.load(start.snapshot)
        self.load_random_state(start)

    def load_random_state(self, start: Resume) -> None:
        random_state.restore(start.values["random"], self.state.device)
        if start.is_new_rank:
            random_state.branch(start.snapshot.step, self.rank, self.state.device)

    def refuse_uneven_steps(self, caller: str) -> None:
        if any(one._join_config.enable for one in self._joinable):
            refuse(caller,
                   "join() is not supported, since the ranks must make the same steps; give all as many batches")

    def end_step(self) -> None:
        self._step_watch.cancel()
        self.state.settle()
        self.check.begin_step()

    def take(self, step: int, values: dict[str, Any], expects_step: bool) -> None:
        """Takes a snapshot of the named state, `values`, the random state and the learning rates.

        With `expects_step`, the copy and a planned stop may both wait until the optimizer's next step."""
        if expects_step:
            self.snapshots._delay_stop()
        own = {**values, "random": random_state.capture(self.state.device),
               "rates": configured_rates(self.state.optimizers)}
        self.state.take(step, own=lambda: own, at_once=not expects_step)
        self.check.on_snapshot()

    def begin_step(self) -> None:
        self._step_watch.begin(ends_at_optimizer=self.optimizer_watch.has_hooks)

    def detach(self) -> None:
        """Takes all hooks off the program's objects."""
        self.state.close()
        self._step_watch.cancel()
        self.optimizer_watch.close()
