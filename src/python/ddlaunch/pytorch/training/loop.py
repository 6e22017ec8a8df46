"""What a Training does under ddlaunch: which state it starts from, and after which steps it may take a snapshot."""
from __future__ import annotations

import atexit
import dataclasses
import os
from typing import Any

from ..._collectives import all_reduce
from ..._elastic import Round
from ..._library import Error
from ..._lines import say, warn, warn_once
from ..._snapshots import Fact
from ..refusal import refuse
from ..state import NamedState, Unsupported
from .gradients import PendingGradients
from .loaders import Loaders
from .session import MAX_ITERATIONS_WITHOUT_STEP, Options, Resume, Session, say_that_snapshots_stay
from .timing import Timing


@dataclasses.dataclass
class Position:
    step: int
    is_finished: bool


class NamedLoop:
    """Call start(), then on_step_done() for each step, and finish() or close()."""

    def __init__(self, objects: dict[str, Any], frozen_weights: str, options: Options) -> None:
        try:
            state = NamedState(objects, frozen_weights)
        except Unsupported as error:
            refuse("Training", str(error))
        # Shapes do not name the training: one that differs is an error of the load, which names the tensor.
        self._session = Session(state, options, "named state", checks_random_state=True)
        self._loaders = Loaders(objects, state, self._session.check)
        gradients = PendingGradients(self._session.optimizer_watch.optimizers)
        self._timing = Timing(self._session.snapshots, self._loaders, gradients)
        self._options, self._pid = options, os.getpid()
        self._last_taken = -1  # the step under which this process has taken its last snapshot
        self._loaded_step = 0  # the step under which the loaded snapshot was taken
        self._calls_without_step = 0
        self._is_finished = self._is_closed = False

    def start(self, own_step: int | None) -> Position | None:
        """Loads the newest snapshot, unless the program's own checkpoint is newer."""
        session = self._session
        start = self._choose(own_step)
        if start:
            self._loaded_step, self._is_finished = start.snapshot.step, start.values["is_finished"]
            if not self._is_finished:  # otherwise no step follows that could be checked
                session.accept(start)
            session.load(start)
            self._loaders.on_loaded()
        session.snapshots.mark_loaded()
        session.end_step()
        if isinstance(self._options.place, Round):
            self._prepare_for_survivors(start, own_step or 0)
        session.optimizer_watch.poll()
        session.begin_step()
        return Position(start.values["step"], self._is_finished) if start else None

    def on_step_done(self, step: int) -> None:
        self._check_that_a_step_fits()
        session = self._session
        self._loaders.on_step_done()
        if not session.optimizer_watch.poll():  # a snapshot holds no gradients
            self._calls_without_step += 1
            if self._calls_without_step == MAX_ITERATIONS_WITHOUT_STEP:
                warn_once("no snapshots are taken: step_done() is called, but no named optimiser makes a step")
            return
        self._calls_without_step = 0
        session.snapshots._allow_stop()  # in case no hook has done so in this step
        session.end_step()
        if self._timing.is_due(step):
            self._take(step, step, expects_step=session.optimizer_watch.sees_steps)
        session.begin_step()

    def finish(self, step: int) -> None:
        self._check_that_it_is_open()
        self._session.check.conclude()
        if self._session.snapshots.enabled and not self._is_finished:
            self._is_finished = True
            self._take(max(step, self._last_taken + 1, self._loaded_step), step, expects_step=False)
        self._session.snapshots.finish()
        self.close()

    def close(self) -> None:
        if self._is_closed or os.getpid() != self._pid:
            return
        self._is_closed = True
        self._timing.close()
        self._loaders.detach()
        self._session.detach()
        self._session.snapshots.close()
        del self._session, self._loaders, self._timing  # the program may want to free its model
        if self._is_finished or isinstance(self._options.place, Round):
            atexit.unregister(self._say_that_snapshots_stay)

    def _choose(self, own_step: int | None) -> Resume | None:
        """Returns the snapshot to load, or None if there is none or the program's own checkpoint is newer.

        Without `own_step`, the optimizer's step count stands for the checkpoint's step. Under run_elastic that count is
        ignored, since a surviving process has made steps without loading a checkpoint."""
        session = self._session
        if own_step is not None or isinstance(self._options.place, Round):
            return session.find(own_step or 0)
        made = session.optimizer_watch.steps_made()
        if made:
            session.snapshots._describe(Fact.CHECKPOINT, "")
        start = session.find(0)
        if start and all_reduce(made - start.values["optimizer_steps"], "min") > 0:
            say("the program's own checkpoint is newer than the snapshot, and stands")
            start = None
        if made and not start:
            warn(f"the optimiser has made {made} steps, but training.step begins at 0; give Training the step of the "
                 "program's checkpoint as step=N, or step=0")
        return start

    def _prepare_for_survivors(self, start: Resume | None, step: int) -> None:
        """Clears an interrupted step's gradients after a load, or else takes an initial snapshot.

        Under run_elastic, objects may outlive a round, so the next round needs a snapshot to reset them from."""
        if start:
            for model in self._session.state.models:
                model.zero_grad()
        elif self._session.snapshots.enabled:
            self._take(step, step, expects_step=False)
            self._session.snapshots.wait()

    def _check_that_it_is_open(self) -> None:
        if self._is_closed:
            raise Error("Training: its round is over; make it inside the function that run_elastic calls")

    def _check_that_a_step_fits(self) -> None:
        self._check_that_it_is_open()
        self._session.refuse_uneven_steps("Training")
        if self._is_finished:
            self._is_finished = False
            warn("the training had finished before this resume, but its loop makes further steps; skip a loop that "
                 "ends by `break` if `training.finished` is true")

    def _take(self, label: int, step: int, expects_step: bool) -> None:
        """`label` is the step in the snapshot's name, which must differ from that of the one before it."""
        if self._last_taken < 0:
            atexit.register(self._say_that_snapshots_stay)
        self._last_taken = label
        values = {"step": step, "is_finished": self._is_finished,
                  "optimizer_steps": self._session.optimizer_watch.steps_made()}
        self._session.take(label, values, expects_step)

    def _say_that_snapshots_stay(self) -> None:
        say_that_snapshots_stay(self._options.directory)
