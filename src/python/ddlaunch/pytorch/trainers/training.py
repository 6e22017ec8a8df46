"""One call of a trainer, as both adapters use it. All ranks make the same calls, in this order:

    training.values or training.checkpoint    before the framework wraps the model
    training.attach(objects, owners)          after that
    training.load()
    training.mark_loaded()
    training.complete_resume()                after the hooks of the training's and the epoch's start
    training.offer(step, inputs, collect)     before each step
    training.end(step, collect, loaders)      after the hooks of the training's end
    training.finish()

If the program's own callback has stopped the training, leave() replaces the last two.
"""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any

import torch

from ..._collectives import all_reduce, broadcast
from ..._library import Error
from ..._lines import some_names, warn, warn_once
from ..._report import do_not_retry
from ..._snapshots import Snapshot
from .. import check
from ..data import random_state
from ..data.loader import Generators, Loader
from ..fresh_state import of_trainer
from ..state import NamedState
from ..state.flattening import FlatState
from ..state.holder import Section, Unsupported
from ..state.tensors import get_modes, set_modes
from ..training.optimizer_watch import OptimizerWatch
from . import pretrained
from .attributes import Attributes
from .owners import Owners
from .start import ARRIVAL_SECONDS, Call, Opening, job_size, own_rank


@contextlib.contextmanager
def replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    """Overrides a method for one object, or changes an attribute."""
    before = {name: vars(owner)[name]} if name in vars(owner) else {}
    vars(owner)[name] = value
    try:
        yield
    finally:
        del vars(owner)[name]
        vars(owner).update(before)


def wrapped(owner: Any, name: str, wrapper: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """The wrapper's first argument is the plain method."""
    return replaced(owner, name, functools.partial(wrapper, getattr(owner, name)))


def agreed(reason: str | None) -> str | None:
    """The reason of the first rank that has one. All ranks call it."""
    first = all_reduce(own_rank() if reason else job_size(), "min", ARRIVAL_SECONDS)
    return broadcast(reason, first) if first < job_size() else None


def decline(what: str, is_required: bool) -> None:
    """Ends the job if it requires snapshots, and otherwise says that this training has none."""
    if is_required:
        line = f"snapshots do not support {what}"
        do_not_retry(line)
        raise Error(line)
    warn_once(f"this training runs without snapshots, which do not support {what}")


class TrainerSession:
    """A training starts from a snapshot, whose small state is in `values`, or else from `checkpoint`, if any.

    `options` are those of train() and fit(), which require snapshots. They are None under --snapshots."""

    def __init__(self, call: Call, options: dict[str, Any] | None) -> None:
        opening = Opening(call, options or {})
        self.directory, self.checkpoint, self.is_continued = opening.directory, opening.checkpoint, opening.is_continued
        self.notes, self.note, self._folder = opening.notes, opening.note, opening.folder
        self._snapshots, self.is_required = opening.snapshots, options is not None
        self.check = check.ResumeCheck(self._snapshots)
        self._until_detached = contextlib.ExitStack()
        self._snapshot = snapshot = opening.resume()  # complete_resume() drops the snapshot
        self.has_snapshot, self._converted = bool(snapshot), opening.converted(snapshot, call.device)
        self.step, self.old_world_size = (snapshot.step, snapshot.world_size) if snapshot else (0, job_size())
        self._reader = NamedState({}, unpickles_anything=True)  # reads small values before the state has been named
        self._reader.device = call.device
        self.values = self._read_values(snapshot) if snapshot else {}
        self._saved = self.values.pop("(training)", {})  # what _own_values() has added to the adapter's values
        self._lifecycle = opening.lifecycle
        self._order = self._lifecycle.start(is_last_snapshot=bool(self.values.get("has_ended")))
        self.is_finished = bool(self._order.is_finished)  # the call only restores what it left the first time
        self.stop = opening.stop or {}  # what leave() was given, if this call is to stop there again
        self._device, self._note_end = call.device, opening.note_end
        self._keeps_saved_rates = call.keeps_saved_rates
        self._modes: list[Any] = []  # each model with its modes, as they were loaded
        self._differing: list[str] = []  # the frozen weights that the snapshot lacks, and that have other values now
        self._offered = -1
        self._is_loaded = self._has_begun = False
        self.is_active = True

    def _read_values(self, snapshot: Snapshot) -> Any:
        if self._converted:
            return self._converted.values
        return self._reader.own_values(snapshot, own_rank() if own_rank() < snapshot.world_size else 0)

    def values_of(self, rank: int) -> Any:
        """Returns the small state that an old rank has saved. Call it before mark_loaded()."""
        snapshot = self._snapshot
        return self._reader.own_values(snapshot, rank) if snapshot and snapshot.has_pieces else self.values

    def saved_weight(self, key: str) -> torch.Tensor | None:
        """A copy on the host of a tensor in the state_dict() of "model", unless the snapshot has only its checksum."""
        return self._reader.read_tensor(self._snapshot, "model", key) if self._snapshot else None

    def on_state_built(self, model: torch.nn.Module, optimizers: list[Any], schedulers: list[Any],
                       loaders: list[Any]) -> None:
        """Call it when the trainer has made its optimizers, and has loaded nothing yet."""
        self._lifecycle.on_state_built(lambda: of_trainer(model, optimizers, schedulers, loaders))

    def attach(self, objects: dict[str, Any], owners: list[Any], unsupported: str | None = None) -> bool:
        """Names the large state, and the objects whose attributes are kept. Returns `is_active`.

        A further call replaces the objects, and keeps the owners."""
        if not self.is_active:
            return False
        if earlier := vars(self).pop("_state", None):
            self._until_detached.close()
            self._saved["checked"] = []  # frozen weights may have been trained by now, so checksums are not enough
        if not unsupported:
            try:
                if not earlier:
                    found = Owners(owners, objects, self._saved.get("models"))
                    self._attributes, self._side_models = Attributes(found), found.models
                named = {**objects, **self._side_models, self._attributes.name: self._attributes}
                self._state = NamedState(named, self._choose_checked, unpickles_anything=True)
            except Exception as error:
                unsupported = f"this state: {error if isinstance(error, Unsupported) else repr(error)}"
        if reason := agreed(unsupported):
            vars(self).pop("_state", None)
            self.give_up(reason)
            return False
        self._watch(self._state)
        is_same_size = self.old_world_size == job_size()  # a script may adapt its rate to the world size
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
        """Goes on without snapshots. That is not possible while the trainer is resuming from one."""
        decline(reason, self.is_required or self._snapshot is not None)
        self.is_active = False
        self.note(is_unsupported=True)  # so that a restart loads only the checkpoint that the script asks for

    def load(self) -> None:
        """Loads the large state into place. It may be repeated until mark_loaded()."""
        if not self._snapshot:
            return
        if self._converted:
            self._converted.load(self._state)
        else:
            self._differing += self._state.accept_other_frozen_weights(self._snapshot)
            self._state.load(self._snapshot, allows_new=bool(self._order.allows_new_state))
        self._modes = [(model, get_modes(model)) for model in self._state.models]

    def mark_loaded(self) -> None:
        """Call it before the data is opened, so that a failure there is not blamed on the snapshot.

        It loads the models in attributes once more, since a hook of the start may have reset an average."""
        side_model_count = len(self._saved.get("models", ()))
        if self._snapshot and not self._is_loaded and all_reduce(side_model_count, "max", ARRIVAL_SECONDS):
            self._state.load(self._snapshot, only=self._side_models, allows_new=bool(self._order.allows_new_state))
        self._is_loaded = True
        self._snapshots.mark_loaded()

    def complete_resume(self) -> None:
        """Sets the modes and attributes that the hooks of a start may have reset. A new training calls it too."""
        if self._has_begun or not self.is_active:
            return
        self.mark_loaded()
        lost = self._set_attributes()
        if self.checkpoint and self.is_continued and not self.has_snapshot and self._side_models:
            warn(f"the trainer's checkpoint may not bring back {some_names(list(self._side_models))}")
        losses = [f"the snapshot does not bring back {some_names(lost)}"] if lost else []
        if large := self._attributes.too_large:
            losses.append(f"the snapshot leaves out {some_names(large)} for being too large")
        if self._differing:
            losses.insert(0, f"frozen weights have other values than before ({some_names(self._differing)})")
        self._has_begun = True
        self._lifecycle.before_first_step()
        is_checked = self._snapshot and self._order.is_checked
        if is_checked:
            self.check.on_resume(self._saved)
        if losses:
            report = self.check.doubt if is_checked else warn_once
            report(", and ".join(losses))
        if not self.is_finished:  # end() loads it again
            self._snapshot, self._converted, self._modes = None, None, []

    def _set_attributes(self) -> list[str]:
        """Returns the names of those that have not come back."""
        for model, modes in self._modes:
            set_modes(model, *modes)
        is_resized = self.old_world_size != job_size()
        closed = self._saved.get("closable", ()) if self.is_finished else ()
        return self._attributes.begin(is_resized, self.is_finished or bool(self.stop), closed)

    def undo_repeated_hooks(self) -> None:
        """Call it where the snapshot was taken, if hooks that count may have run since complete_resume()."""
        if self.is_active:
            self._attributes.set_plain_data_again()

    def between_steps(self, has_saved: bool = False) -> None:
        """Call it in place of offer() where no snapshot can be taken."""
        self.complete_resume()
        self._state.settle()
        self._folder.on_step(has_saved)
        self.check.between_steps()

    def offer(self, step: int, inputs: Any, collect: Callable[[], dict[str, Any]], force: bool = False,
              delays_stop: bool = False) -> bool:
        """Takes the snapshot if it is due, before a step or at the end. `inputs` are the step's, or None.

        `collect` returns the small state. A forced snapshot is copied at once. With `delays_stop`, a planned stop
        waits for the step's update, so nothing may log the step or save the model before that."""
        is_new, self._offered = step > self._offered, step
        if not is_new or not self.is_active:
            return False
        self.between_steps(has_saved=force)
        if not (self._state.is_due(step) or (force and self._snapshots.enabled)):
            self.check.observe_inputs(inputs)
            return False
        if delays_stop:
            self.check.delay_stop()
        try:
            self._state.take(step, collect, at_once=force, on_captured=functools.partial(self._own_values, inputs))
        except Exception as error:  # a script that never saves may have state or hooks that cannot be saved
            if self.is_required or isinstance(error, Error):
                raise
            return False  # the library reports the failed snapshot with this error
        return True

    def _own_values(self, inputs: Any, states: list[FlatState]) -> dict[str, Any]:
        own = {"rates": check.configured_rates(self._state.optimizers), "checked": self._checked,
               "models": list(self._side_models), "closable": self._attributes.closable,
               **self.check.on_snapshot(states)}
        self.check.observe_inputs(inputs)  # a planned stop may follow the snapshot at once
        return {"(training)": own}

    def wait(self) -> None:
        if self.is_active:
            self._state.settle()
            self._snapshots.wait()

    def end(self, step: int, collect: Callable[[], dict[str, Any]], loaders: list[Any],
            repeats_hooks: bool = True) -> None:
        """Takes the last snapshot. A finished call gets back what that has, with the random state.

        `repeats_hooks`: the framework runs the hooks of the training's start and end in a finished call too."""
        if not self.is_active:
            return
        self._state.settle()
        self.check.conclude()  # the trainer may have loaded its best weights, so the last step is not compared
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
        """The program's callback has stopped the training. `stop` says where, and must fit into JSON."""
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
        """Also lets go of the program's objects, since its next training may need their memory."""
        self._until_detached.close()
        vars(self).pop("_state", None)
        vars(self).pop("_attributes", None)
        vars(self).pop("_side_models", None)
        self.is_active, self._snapshot, self.values = False, None, {}
        self._snapshots.close()
        self._folder.settle()
