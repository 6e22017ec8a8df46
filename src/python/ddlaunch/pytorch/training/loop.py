"""Implements a Training in a process that ddlaunch has started: it loads a snapshot, and takes new ones between steps.
"""
from __future__ import annotations

import atexit
import dataclasses
import os
import sys
from typing import Any

from ..._collectives import all_reduce
from ..._elastic import Round
from ..._library import Error
from ..._lines import say, warn, warn_once
from ..._snapshots import Fact, is_debugging
from ..attributes.named import NamedObject, with_plain_objects
from ..data import random_state
from ..refusal import refuse
from ..state import NamedState, Unsupported
from ..state.discovery import needs_a_holder
from ..state.objects import AssignedValues
from .loaders import Loaders
from .position import LoopPosition
from .session import Options, Resume, Session
from .timing import Timing

# A loop is reported after this many iterations without an optimizer step. No gradient accumulation is that long.
MAX_ITERATIONS_WITHOUT_STEP = 2000


@dataclasses.dataclass
class Position:
    step: int
    is_finished: bool


class NamedLoop:
    """Runs the snapshots of one Training. Call start(), then on_step_done() after each step, then finish() or close().
    """

    # The last step of this process's previous Training. A next stage may pass it as its own first step, which does not
    # mean that the program has loaded a checkpoint.
    _finished_step = 0

    def __init__(self, objects: dict[str, Any], frozen_weights: str, options: Options) -> None:
        self._assigned = AssignedValues()
        try:
            members = with_plain_objects(objects)
            state = NamedState({**members, self._assigned.name: self._assigned}, frozen_weights)
        except Unsupported as error:
            refuse("Training", str(error))
        self._objects = objects
        self._plain = {name: one for name, one in members.items() if name in objects and isinstance(one, NamedObject)}
        self._session = Session(state, objects, options)
        # The loaders, and a batch that the loop has fetched ahead, may also be in a plain object or have been assigned.
        inner = {name: one for name, one in members.items() if name not in objects}
        self._loaders = Loaders({**objects, **inner, ".assigned": self._assigned.value}, state, self._session.check)
        self._timing = Timing(self._session, self._loaders)
        self._position = LoopPosition(self._session.check, self._loaders._batches)
        self._options, self._pid = options, os.getpid()
        self._last_taken = -1  # The step number in the name of the last snapshot that this process has taken, or -1.
        self._loaded_step = 0  # The step number in the name of the snapshot that was loaded.
        # The step of the checkpoint that the program has loaded itself, or 0. It is reset to 0 after the first step.
        self._checkpoint_step = 0
        self._is_finished = self._is_closed = False

    def start(self, own_step: int | None) -> Position | None:
        """Loads the newest snapshot if it should be used, and returns its position. Otherwise it returns None.

        `own_step` is the step of a checkpoint that the program has loaded itself. If it is None, a nonzero step count
        in the optimizer is taken as the sign of such a checkpoint. That is not done under run_elastic, where a process
        that survives a restart has made steps without loading any checkpoint.
        """
        session, is_elastic = self._session, isinstance(self._options.place, Round)
        counts_steps = own_step is None and not is_elastic
        made = session.optimizer_watch.steps_made() if counts_steps else 0
        if made:
            session.snapshots._describe(Fact.CHECKPOINT, "")
        found = session.find(own_step or 0)
        lead = 0
        # Skip the collective when debugging, since a debugged rank may run without the others.
        if found and counts_steps and not is_debugging():
            calls_per_update = found.values.get("stride") or 1
            lead = all_reduce((made - found.values["optimizer_steps"]) * calls_per_update, "min")
        order = session.start(found, lead)
        start, self._is_finished = found if order.loads else None, bool(order.is_finished)
        if start:
            self._load(start, is_elastic)
        elif made or self._is_step_of_checkpoint(own_step):
            self._checkpoint_step = own_step or made
            self._loaders.on_own_checkpoint(self._checkpoint_step)
        if not (start and start.old_loop and start.old_loop.still_needs_other_ranks):
            session.snapshots.mark_loaded()  # Otherwise the first step has that effect.
        session.end_step()
        if order.takes_snapshot:
            self._take(own_step or 0, own_step or 0, expects_step=False)
            session.snapshots.wait()
        session.optimizer_watch.poll()
        return Position(start.values["step"], self._is_finished) if start else None

    def replacements(self) -> dict[str, Any]:
        """Returns the values that take the place of named ones. After a load, those may be new objects."""
        return {**{name: one.root[name] for name, one in self._plain.items()}, **self._assigned.value}

    def on_assigned(self, name: str, value: Any) -> None:
        """Makes snapshots hold `value` under `name`, which was first given an object that is loaded in place."""
        if self._is_closed:
            return
        session, first = self._session, self._objects[name]
        if name in self._plain:
            self._plain[name].root[name] = value
        elif needs_a_holder(first) and needs_a_holder(value) and not random_state.is_generator(value):
            self._assigned.value.pop(name, None)
            if not session.state.follow(name, value):
                session.unnamed.report(f"`training.{name}` is now built differently than at the start",
                                       "make a new Training for each stage")
            elif session.state.optimizers != session.optimizer_watch.optimizers:
                session.optimizer_watch.watch(session.state.optimizers)
                self._timing.gradients.watch(session.optimizer_watch.optimizers, session.state)
        elif value is first:
            self._assigned.value.pop(name, None)
        else:
            self._assigned.value[name] = value

    def on_counter_read(self, is_step: bool) -> None:
        if not self._is_closed:
            self._position.on_counter_read(is_step, self._session.optimizer_watch.has_stepped)

    def on_step_done(self, step: int) -> None:
        self._check_that_a_step_fits()
        session = self._session
        session.check.on_step(step)
        self._position.on_step_done(step)
        if self._checkpoint_step:
            self._report_own_checkpoint(step - 1)
        self._loaders.on_step_done()
        if self._timing.on_step_done(step):
            self._take(step, step, expects_step=session.optimizer_watch.sees_steps)
        elif min(self._timing.idle_calls, step - max(self._last_taken, 0)) == MAX_ITERATIONS_WITHOUT_STEP:
            warn_once("no snapshots are taken: step_done() is called, but no named optimiser makes a step")

    def finish(self, step: int) -> None:
        self._check_that_it_is_open()
        NamedLoop._finished_step = step
        self._session.check.conclude()
        self._timing.finish()
        self._position.on_loop_end(step)
        # The training had finished before the restart. The code before the loop has run again, so undo its random
        # draws.
        if self._is_finished:
            self._loaders.restore_random_state()
        self._is_finished = True
        if self._session.lifecycle.wants_last_snapshot():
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
        # Drop the references to the program's state, so that the program can free its model.
        del self._session, self._loaders, self._timing, self._position, self._objects, self._plain, self._assigned
        if self._is_finished or isinstance(self._options.place, Round):
            atexit.unregister(self._say_that_snapshots_stay)

    def _is_step_of_checkpoint(self, own_step: int | None) -> bool:
        if own_step == 1 and not self._session.optimizer_watch.steps_made():
            return False  # The loop counts its steps from 1.
        return own_step not in (None, 0, NamedLoop._finished_step)

    def _load(self, start: Resume, is_elastic: bool) -> None:
        self._loaded_step = start.snapshot.step
        self._session.load(start)
        self._position.on_loaded(start.values.get("loop_position"))
        self._session.unnamed.on_loaded(start.values.get("scheduler_counts", {}))
        plain = [one for one in self._session.state.holders if isinstance(one, NamedObject)]
        others = [*self._assigned.value.values(), *(one for holder in plain for one in holder.saved_members())]
        self._session.state.generators += filter(random_state.is_generator, others)
        self._loaders.on_loaded(start.old_loop.restorers if start.old_loop else ())
        # Restore how the ends of steps were detected. The resume check needs the repeated steps to end at the same
        # calls as before, even if the first iterations make no optimizer update.
        self._session.optimizer_watch.has_ever_stepped = start.values.get("sees_steps", False)
        self._timing.on_loaded(start.values["step"], start.values.get("stride", 0))
        if start.values.get("copies_differ"):
            self._session.state.keep_copies_apart()
        if is_elastic:  # A process that has survived the restart still has the gradients of the interrupted step.
            for model in self._session.state.models:
                model.zero_grad()
        self._timing.gradients.restore(start.values.get("gradients", []))

    def _report_own_checkpoint(self, first_step: int) -> None:
        """Prints one line after the first step, if the program has resumed from its own checkpoint and not a snapshot.

        If the loop has not been given the checkpoint's epoch or step, and so repeats steps, the job may end instead.
        """
        step, self._checkpoint_step = self._checkpoint_step, 0
        if self._loaders.repeats_epochs:
            further = "" if first_step else ", and its step as Training(..., step=N)"
            self._session.check.refuse_position(
                f"the program goes on from its own checkpoint of step {step}, but batches.epoch begins at 0, so the "
                "loop repeats its epochs", f"pass the checkpoint's epoch as Batches(loader, epoch=N){further}")
        elif not first_step:
            what = f"the optimiser has made {step} steps, but training.step begins at 0"
            remedy = "give Training the step of the program's checkpoint as step=N, or step=0"
            if self._position.has_read_step:
                self._session.check.refuse_position(what, remedy)
            else:
                warn(f"{what}; {remedy}")
        else:
            say("only what the program's checkpoint holds has come back; if it lacks the random state or other state, "
                "the results will differ from those of an uninterrupted run")

    def _check_that_it_is_open(self) -> None:
        if self._is_closed:
            raise Error("Training: its round is over; make it inside the function that run_elastic calls")

    def _check_that_a_step_fits(self) -> None:
        self._check_that_it_is_open()
        self._session.refuse_uneven_steps()
        if self._is_finished:
            self._is_finished = False
            self._session.check.on_step_after_finish()

    def _take(self, label: int, step: int, expects_step: bool) -> None:
        """Takes a snapshot at `step`. `label` is the step number in its name, and must differ from the previous one's.
        """
        if self._last_taken < 0:
            atexit.register(self._say_that_snapshots_stay)
        self._last_taken = label
        watch = self._session.optimizer_watch
        values = {"step": step, "is_finished": self._is_finished, "sees_steps": watch.sees_steps,
                  "loop_position": None if self._is_finished else self._position.capture(),
                  "scheduler_counts": self._session.unnamed.scheduler_counts(step),
                  "stride": self._timing.stride, "copies_differ": self._session.state.do_copies_differ,
                  "gradients": self._timing.gradients.capture()}
        if self._timing.gradients.are_lost:
            self._session.unnamed.report("a rank's sharded optimiser has accumulated gradients for too long",
                                         "let all ranks update in the same step now and then")
        self._timing.on_snapshot(step)
        self._session.take(label, values, expects_step, lambda: {"optimizer_steps": watch.steps_made()})

    def _say_that_snapshots_stay(self) -> None:
        """Tells the user that the snapshots of an unfinished loop are kept.

        A `break` or sys.exit() may mean only that this job's time is up, and not that the training is over.
        """
        # Say nothing after an uncaught exception, which sets sys.last_value. The job's failure report then says more.
        if not hasattr(sys, "last_value"):
            say(f"the loop was left before its end, so its snapshots stay in {self._options.directory}, and the same "
                "command goes on from them; --resume=never starts anew")
