"""TrainerSession takes and loads the snapshots of one call of a trainer, on behalf of the framework's adapter.

An adapter uses its session, `training`, in this order on all ranks:

    training.values or training.checkpoint    before the framework wraps the model
    training.attach(objects, owners)          after the framework has wrapped the model
    training.load()
    training.mark_loaded()
    training.complete_resume()                after the hooks of the training's and the epoch's start
    training.offer(step, inputs, collect)     before each step
    training.end(step, collect, loaders)      after the hooks of the training's end
    training.finish()

If the program's own callback has stopped the training, the adapter calls leave() instead of end() and finish().
"""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any

import torch

from ..._collectives import all_gather, all_reduce, broadcast
from ..._library import Error
from ..._lines import some_names, warn, warn_once
from ..._pieces import agree_on_fit
from ..._report import do_not_retry
from ..._snapshots import Snapshot
from .. import check
from ..attributes.holder import Attributes
from ..attributes.owners import TrainerOwners
from ..data import random_state
from ..data.loader import Generators, Loader
from ..refusal import refuse_or_warn
from ..state import NamedState
from ..state.flattening import FlatState
from ..state.holder import Section, Unsupported
from ..state.inspection import Inspection
from ..state.permits import Refused
from ..state.tensors import get_modes, set_modes
from ..stored_formats import OldSnapshot
from ..training.optimizer_watch import OptimizerWatch
from . import pretrained
from .start import ARRIVAL_SECONDS, Call, Opening, job_size, own_rank


@contextlib.contextmanager
def replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    """Sets an attribute, or overrides a method, on the object `owner` for the duration of the `with` block."""
    before = {name: vars(owner)[name]} if name in vars(owner) else {}
    vars(owner)[name] = value
    try:
        yield
    finally:
        del vars(owner)[name]
        vars(owner).update(before)


def wrapped(owner: Any, name: str, wrapper: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Returns a context in which `wrapper` replaces a method, and gets the original method as its first argument."""
    return replaced(owner, name, functools.partial(wrapper, getattr(owner, name)))


def agreed(reason: str | None) -> str | None:
    """Returns the `reason` of the lowest rank that has one, or None if no rank has. All ranks must call this."""
    first = all_reduce(own_rank() if reason else job_size(), "min", ARRIVAL_SECONDS)
    return broadcast(reason, first) if first < job_size() else None


def decline(what: str, is_required: bool) -> None:
    """Reports that snapshots do not support `what`. It fails the job at its start, or if they are required."""
    if is_required:
        line = f"snapshots do not support {what}"
        do_not_retry(line)
        raise Error(line)
    refuse_or_warn(f"snapshots do not support {what}", "change that, or leave out --snapshots")


class TrainerSession:
    """Takes and loads the snapshots of one call of a trainer.

    If the call resumes from a snapshot, `values` has the snapshot's small state (counters and the like). Otherwise the
    call starts from `checkpoint`, if that is set. `options` are the keywords of ddlaunch.train() or ddlaunch.fit(),
    which make snapshots required. Under --snapshots, `options` is None.
    """

    def __init__(self, call: Call, options: dict[str, Any] | None) -> None:
        opening = Opening(call, options or {})
        self.directory, self.checkpoint, self.is_continued = opening.directory, opening.checkpoint, opening.is_continued
        self.notes, self.note, self._folder = opening.notes, opening.note, opening.folder
        self.describe_groups = opening.describe_groups
        self._snapshots, self.is_required = opening.snapshots, options is not None
        self.check = check.ResumeCheck(self._snapshots)
        self._until_detached = contextlib.ExitStack()
        self._snapshot = snapshot = opening.resume(self.check)  # complete_resume() releases this reference.
        self.has_snapshot, self.permits = bool(snapshot), call.permits
        self._converted: OldSnapshot | None = None
        self.step, self.old_world_size = (snapshot.step, snapshot.world_size) if snapshot else (0, job_size())
        # This reader loads the snapshot's small values, which are needed before attach() has been called.
        self._reader = NamedState({}, permits=self.permits)
        self._reader.device = call.device
        self.values = self._read_values(snapshot, opening, call) if snapshot else {}
        # The session's own entries in the snapshot, which _own_values() adds to the adapter's values.
        self._saved = self.values.pop("(training)", {})
        self._lifecycle = opening.lifecycle
        self._order = self._lifecycle.start(is_last_snapshot=bool(self.values.get("has_ended")))
        # Whether the call had finished before the restart. If so, it trains no step and only restores its results.
        self.is_finished = bool(self._order.is_finished)
        # If this call repeats one that a callback had stopped, this is the `stop` that leave() was given. Otherwise it
        # is empty.
        self.stop = opening.stop or {}
        self._device, self._note_end = call.device, opening.note_end
        self._keeps_saved_rates = call.keeps_saved_rates
        # Each model with the train/eval modes and requires_grad flags that were loaded from the snapshot.
        self._modes: list[Any] = []
        # The names of the frozen weights whose values no longer match their checksums in the snapshot.
        self._differing: list[str] = []
        self._offered = -1
        self._is_loaded = self._has_begun = False
        self.is_active = True

    def _read_values(self, snapshot: Snapshot, opening: Opening, call: Call) -> Any:
        """Returns the snapshot's small values. If any rank may not load its values, all fail and keep the snapshot."""
        values, refusal = {}, None
        try:
            self._converted = opening.converted(snapshot, call)
            owner = own_rank() if own_rank() < snapshot.world_size else 0
            values = self._converted.values if self._converted else self._reader.own_values(snapshot, owner)
            for data in call.pickles_in(values):
                self.permits.check("the trainer's state", Inspection(data))
        except Refused as error:
            refusal = str(error)
        agree_on_fit(self._snapshots, refusal)
        return values

    def values_of(self, rank: int) -> Any:
        """Returns the small state that `rank` has saved in the snapshot. Call this before mark_loaded()."""
        snapshot = self._snapshot
        return self._reader.own_values(snapshot, rank) if snapshot and snapshot.has_pieces else self.values

    def saved_weight(self, key: str) -> torch.Tensor | None:
        """Returns a CPU copy of the model's saved tensor `key`, or None if the snapshot has only its checksum."""
        return self._reader.read_tensor(self._snapshot, "model", key) if self._snapshot else None

    def attach(self, objects: dict[str, Any], owners: list[Any], unsupported: str | None = None) -> bool:
        """Registers the state that snapshots save, and returns whether snapshots are still active.

        `objects` has the models and optimizers by name. `owners` are the objects whose attributes are saved too, such
        as the trainer and its callbacks. A further call replaces `objects`, but keeps the first call's owners.
        """
        if not self.is_active:
            return False
        if earlier := vars(self).pop("_state", None):
            self._until_detached.close()
            # Save all weights in full from now on, since a new optimizer may train weights that were frozen.
            self._saved["checked"] = []
        if not unsupported:
            try:
                if not earlier:
                    found = TrainerOwners(owners, objects, self._saved.get("models"))
                    self._attributes = Attributes(found, lambda names: all_gather(names, ARRIVAL_SECONDS))
                    self._side_models = found.models
                named = {**objects, **self._side_models, self._attributes.name: self._attributes}
                self._state = NamedState(named, self._choose_checked, self.permits)
            except Exception as error:
                unsupported = f"this state: {error if isinstance(error, Unsupported) else repr(error)}"
        if reason := agreed(unsupported):
            vars(self).pop("_state", None)
            self.give_up(reason)
            return False
        self._watch(self._state)
        # Changed learning rates are reported only at the same world size, since a script may scale its rate with the
        # size.
        is_same_size = self.old_world_size == job_size()
        if self._keeps_saved_rates and is_same_size and not earlier:
            check.warn_of_overruled_rates(self._saved.get("rates"), check.configured_rates(self._state.optimizers))
        return True

    def _watch(self, state: NamedState) -> None:
        state.attach(self._snapshots)
        self.check.watch(state, [one for one in state.holders if one.section is Section.TRAINED])
        self._until_detached.callback(self.check.watch, None, [])
        self._until_detached.callback(OptimizerWatch(state.optimizers, state.engines, self.check.on_update).close)
        self._until_detached.callback(state.close)

    def _choose_checked(self, states: list[FlatState]) -> list[str]:
        """Returns the names of the weights of which snapshots hold only a checksum. All ranks call it."""
        names = self._saved.get("checked")
        if names is None and own_rank() == 0:
            names = pretrained.reloaded_weights(states, self._side_models)
        self._checked: list[str] = broadcast(names, 0, ARRIVAL_SECONDS)
        return self._checked

    def give_up(self, reason: str) -> None:
        """Lets the training go on without snapshots, unless decline() fails the job, as it does if one is loading."""
        decline(reason, self.is_required or self._snapshot is not None)
        self.is_active = False
        self.note(is_unsupported=True)  # This note makes a restart load only the checkpoint that the script asks for.

    def load(self) -> None:
        """Loads the snapshot into the attached models and optimizers. It may be called repeatedly until mark_loaded().
        """
        if not self._snapshot:
            return
        if self._converted:
            self._converted.load(self._state)
        else:
            self._differing += self._state.accept_other_frozen_weights(self._snapshot)
            self._state.load(self._snapshot, allows_new=bool(self._order.allows_new_state))
        self._modes = [(model, get_modes(model)) for model in self._state.models]

    def mark_loaded(self) -> None:
        """Reports that the snapshot has loaded. Call this before opening the data, whose errors are not the snapshot's.

        It first loads the models in the owners' attributes once more, since a start hook may have reset one, such as a
        moving average of the weights.
        """
        side_model_count = len(self._saved.get("models", ()))
        if self._snapshot and not self._is_loaded and all_reduce(side_model_count, "max", ARRIVAL_SECONDS):
            self._state.load(self._snapshot, only=self._side_models, allows_new=bool(self._order.allows_new_state))
        self._is_loaded = True
        self._snapshots.mark_loaded()

    def complete_resume(self) -> None:
        """Restores the train/eval modes and the attributes, which the framework's start hooks may have reset.

        A training that starts from scratch must call this too, since it records the attributes' initial values.
        """
        if self._has_begun or not self.is_active:
            return
        self.mark_loaded()
        lost = self._set_attributes()
        if self.checkpoint and self.is_continued and not self.has_snapshot and self._side_models:
            warn(f"the trainer's checkpoint may not bring back {some_names(list(self._side_models))}")
        self._has_begun = True
        self._lifecycle.before_first_step()
        is_checked = self._snapshot and self._order.is_checked
        if is_checked:
            self.check.on_resume(self._saved)
        if self._differing:
            report = self.check.lose if is_checked else warn_once
            report(f"frozen weights have other values than before ({some_names(self._differing)})")
        if lost:
            report = self.check.doubt if is_checked else warn_once
            report(f"the snapshot does not bring back {some_names(lost)}")
        if not self.is_finished:  # A finished call keeps the snapshot, because end() loads it again.
            self._snapshot, self._converted, self._modes = None, None, []

    def _set_attributes(self) -> list[str]:
        """Restores the modes and attributes, and returns the names of the attributes that could not be restored."""
        for model, modes in self._modes:
            set_modes(model, *modes)
        is_resized = self.old_world_size != job_size()
        closed = self._saved.get("closable", ()) if self.is_finished else ()
        return self._attributes.begin(is_resized, self.is_finished or bool(self.stop), closed)

    def undo_repeated_hooks(self) -> None:
        """Restores the plain attributes again, in case hooks have updated counters since complete_resume().

        Call this at the point of the loop at which the snapshot was taken.
        """
        if self.is_active:
            self._attributes.set_plain_data_again()

    def between_steps(self, has_saved: bool = False) -> None:
        """Does the bookkeeping between two steps. Call this instead of offer() where no snapshot can be taken."""
        self.complete_resume()
        self._state.settle()
        self._folder.on_step(has_saved)
        self.check.between_steps()

    def offer(self, step: int, inputs: Any, collect: Callable[[], dict[str, Any]], force: bool = False,
              delays_stop: bool = False) -> bool:
        """Takes a snapshot if one is due or `force` is set, and returns whether it did.

        Call this before a step, with the step's `inputs` or None, or at the training's end. `collect` returns the small
        state. A forced snapshot is copied before this method returns. With `delays_stop`, a planned stop waits for the
        step's optimizer update. The resume repeats that step, so the framework must not log the step or save the model
        before the update.
        """
        is_new, self._offered = step > self._offered, step
        if not is_new or not self.is_active:
            return False
        self.between_steps(has_saved=force)
        self.check.on_step(step)
        force = force and not self.check.awaits_verdict
        if not (self._state.is_due(step) or (force and self._snapshots.enabled)):
            self.check.observe_inputs(inputs)
            return False
        if delays_stop:
            self.check.delay_stop()
        try:
            self._state.take(step, collect, at_once=force, on_captured=functools.partial(self._own_values, inputs))
        # Under --snapshots, an error here must not end the job: a script that never saves checkpoints may have state or
        # hooks that cannot be saved.
        except Exception as error:
            if self.is_required or isinstance(error, Error):
                raise
            return False  # The C++ library reports this error as the reason for the failed snapshot.
        return True

    def _own_values(self, inputs: Any, states: list[FlatState]) -> dict[str, Any]:
        own = {"rates": check.configured_rates(self._state.optimizers), "checked": self._checked,
               "models": list(self._side_models), "closable": self._attributes.closable,
               **self.check.on_snapshot(states)}
        # Record the step's inputs now, since a planned stop may follow right after the snapshot.
        self.check.observe_inputs(inputs)
        return {"(training)": own}

    def wait(self) -> None:
        if self.is_active:
            self._state.settle()
            self._snapshots.wait()

    def end(self, step: int, collect: Callable[[], dict[str, Any]], loaders: list[Any],
            repeats_hooks: bool = True) -> None:
        """Takes the training's last snapshot. In a call that had finished before, it restores that snapshot instead.

        The last snapshot includes the random state. `repeats_hooks` says whether the framework runs the hooks of the
        training's start and end even in a call that had finished.
        """
        if not self.is_active:
            return
        self._state.settle()
        # End the resume check without comparing the last step, since the trainer may have loaded its best weights.
        self.check.conclude()
        generators = Generators({f"{number}.{path}": part for number, one in enumerate(loaders)
                                 for path, part in Loader(one).parts.items()})
        if self.is_finished and repeats_hooks:
            self.load()
            self._set_attributes()
        if self.is_finished and "random" in self.values:
            random_state.restore(self.values["random"], self._device)
            generators.restore(self.values["generators"])
        if self._lifecycle.wants_last_snapshot():
            if not repeats_hooks:
                self._attributes.keep_what_the_start_has_set()
            last = {"has_ended": True, "random": random_state.capture(self._device), "generators": generators.capture()}
            self.offer(step, None, lambda: {**collect(), **last}, force=True)

    def leave(self, stop: dict[str, Any]) -> None:
        """Records that the program's callback has stopped the training. `stop` says where, and must be JSON data."""
        if self.is_active:
            self._state.settle()
            self.check.conclude()
            self._note_end(stop)
            self._lifecycle.leave()

    def finish(self) -> None:
        if self.is_active:
            self._state.settle()
            self._note_end(None)
            self._snapshots.finish()

    def close(self) -> None:
        """Closes the snapshots, and releases the program's objects, since its next training may need their memory."""
        self._until_detached.close()
        vars(self).pop("_state", None)
        vars(self).pop("_attributes", None)
        vars(self).pop("_side_models", None)
        self.is_active, self._snapshot, self.values = False, None, {}
        self._snapshots.close()
        self._folder.settle()
