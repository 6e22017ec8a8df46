"""Finds the modules, optimizers, schedulers, loss scalers and generators that a loop uses but has not named.

These "unnamed" objects are missing from snapshots. They are found through the garbage collector after the first step,
since a global optimizer hook would make compiled steps recompile. An object is reported if it changes in a later step.
That shows that it carries state between steps, unlike an object that each step creates anew.
"""
from __future__ import annotations

import collections
import contextlib
import inspect
import itertools
import os
import weakref
from collections.abc import Iterable
from typing import Any

import torch
from torch.optim import Optimizer, lr_scheduler

from ..._library import Error
from ..._world import World
from ..attributes.named import NamedObject
from ..check import ResumeCheck
from ..data.bare import state_owner
from ..data.batches import Batches
from ..data.instances import instances_of
from ..data.loader import Loader
from ..fields import Fields
from ..refusal import refuse_or_warn
from ..state import NamedState
from ..state.copy_errors import warn_on_this_rank
from ..state.discovery import core_of
from ..state.live import values_in
from ..state.model import wrappers_of
from . import certainty
from .generator_watch import GeneratorWatch, variables_of_frames
from .module_watch import ModuleWatch

_BASE_SCHEDULER = getattr(lr_scheduler, "LRScheduler", None) or lr_scheduler._LRScheduler
# In early releases of PyTorch 2, ReduceLROnPlateau does not derive from the schedulers' base class.
_SCHEDULERS = (_BASE_SCHEDULER, lr_scheduler.ReduceLROnPlateau)
_SCALER = getattr(torch.amp, "GradScaler", None) or torch.cuda.amp.GradScaler
_KINDS = {"module": torch.nn.Module, "optimiser": Optimizer, "scheduler": _SCHEDULERS, "loss scaler": _SCALER}
_REMEDY = "pass it along with the model"
_STORE_TIMEOUT_S = 2
# Optimizers, schedulers and scalers are checked after each of this many first steps, and later only at snapshots.
_EARLY_STEPS = 16
_MAX_DEPTH = 8
# The search visits at most this many objects at each depth, since a saved loader may lead to a whole data set.
_MAX_OBJECTS = 1 << 15


class UnnamedObjects:
    """Reports each stateful object that snapshots lack, and tells the resume check if it has changed.

    `doubts` has one message for each changed object, and `losses` has those of them whose state is certainly lost.
    Snapshots store these messages, since the object may not change during the few steps that the resume check repeats.
    A certain loss ends the job if it shows in the launch's first steps. A scheduler is judged only after a resume, by
    its count of steps, since the program may move it to the right step by itself.
    """

    def __init__(self, state: NamedState, check: ResumeCheck) -> None:
        self.doubts: list[str] = []
        self.losses: list[str] = []
        self._state, self._check, self._steps = state, check, 0
        self._held_ids: set[int] = set()
        # Each unsaved object that has not changed yet, with the result of _mark_of() from when it was found.
        self._first_marks: list[tuple[weakref.ref[Any], Any]] = []
        # The state tensors that those optimizers had then, by id. A new tensor may get the id of one that is gone.
        self._first_tensors: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        # The unsaved schedulers whose rates depend on their count of steps, and those of them that have made a step.
        self._schedulers: weakref.WeakSet[Any] = weakref.WeakSet()
        self._stepping: weakref.WeakSet[Any] = weakref.WeakSet()
        self._saved_counts: dict[str, list[int]] = {}
        self._modules = ModuleWatch(state.models, lambda: _held_by(state))
        self._generators = GeneratorWatch(lambda: _held_by(state))

    def between_steps(self) -> None:
        """Looks for unsaved objects and for changes in them. Call this before the first step, and after each step."""
        if self._steps == 1:
            with contextlib.suppress(Exception):  # Any object in the process may raise when it is inspected.
                self._search()
                self._compare_counts()
        elif self._steps <= _EARLY_STEPS:
            self._compare_marks()
        self._report_all(self._modules.after_step(self._steps), self._generators.after_step(self._steps))
        self._steps += 1

    def note_changes(self) -> None:
        """Reports the unsaved objects that have changed. Call this before a snapshot. It may wait for the GPU."""
        self._compare_marks()
        self._report_all(self._modules.find_changed(), self._generators.find_changed())

    def scheduler_counts(self, step: int) -> dict[str, list[int]]:
        """Returns the counts that the unsaved schedulers must have at least, one step after a resume from `step`."""
        self._compare_marks()
        if step == 1:  # No change can have been seen yet, but a count of 1 shows that a scheduler follows the steps.
            return _counts_by_class([one for one in self._schedulers if _count_of(one) == 1], further_steps=1)
        return _counts_by_class(self._stepping)

    def on_loaded(self, scheduler_counts: dict[str, list[int]]) -> None:
        self._saved_counts = scheduler_counts

    def report(self, clause: str, remedy: str, is_certain: bool = False) -> None:
        """Reports once that a resume loses the state of the object that `clause` speaks of."""
        if clause not in self.doubts:
            self.doubts.append(clause)
            self.losses += [clause] if is_certain else []
            self._check.doubt(clause)
            _tell(clause, remedy, is_certain)

    def _report_all(self, modules: list[tuple[Any, bool]], generators: list[str]) -> None:
        for module, is_certain in modules:
            self._report_object(module, is_certain)
        for path in generators:
            self.report(f"the generator `{path}` is not named", _REMEDY)

    def _report_object(self, one: Any, is_certain: bool) -> None:
        may_be_copy = isinstance(one, torch.nn.Module) and not is_certain
        other_remedy = ", or make it anew for each use if it is only a scratch copy" if may_be_copy else ""
        self.report(_clause_for(one), _REMEDY + other_remedy, is_certain)

    def _compare_marks(self) -> None:
        marks, self._first_marks = self._first_marks, []
        for reference, mark in marks:
            if (one := reference()) is None:
                continue
            if self._mark_of(one) == mark:
                self._first_marks.append((reference, mark))
                continue
            if isinstance(one, _SCHEDULERS) and one in self._schedulers:
                self._stepping.add(one)
            self._report_object(one, self._has_built_on(one, mark))

    def _compare_counts(self) -> None:
        """Reports a loss if a scheduler is behind the count that the loaded snapshot has noted for its class."""
        counts = _counts_by_class(self._schedulers)
        for kind, saved_counts in self._saved_counts.items():
            for count, saved in zip(counts.get(kind, ()), saved_counts):  # noqa: B905 (Python 3.8)
                if count < saved:
                    self._check.lose(f"the scheduler {kind} is not named, and has gone back to its step {count}")

    def _has_built_on(self, one: Any, mark: Any) -> bool:
        """Returns whether an optimizer has gone on from the state that `mark` describes, rather than begun anew."""
        if not isinstance(one, Optimizer) or not mark:
            return False
        versions, held = dict(mark[0]), _held_by(self._state)
        tensors = [value for key, value in self._first_tensors.items() if key in versions and key not in held]
        # An update writes to a tensor once or twice. More writes may mean that the program zeroes it in each step.
        writes = [value._version - versions[id(value)] for value in tensors]
        return 0 < max(writes, default=0) <= 2 and not all(
            certainty.has_named_copy(value, held.values()) for value in tensors)

    def _search(self) -> None:
        found = [one for one in instances_of(Optimizer, _SCALER, *_SCHEDULERS) if core_of(one) is one]
        if set(map(id, found)) <= {id(core_of(holder.value)) for holder in self._state.holders}:
            return
        self._held_ids = set(_held_by(self._state))
        child_ids = {id(child) for one in found for child in vars(one).get("_schedulers", ())}
        found = [one for one in found if id(one) not in child_ids]
        self._first_marks = [(weakref.ref(one), self._mark_of(one)) for one in found if id(one) not in self._held_ids]
        for optimizer in (one for one in found if isinstance(one, Optimizer) and id(one) not in self._held_ids):
            values = [one for state in optimizer.state.values() if isinstance(state, dict) for one in state.values()]
            self._first_tensors.update({id(value): value for value in values if isinstance(value, torch.Tensor)})
        schedulers = [one for one in found if isinstance(one, _SCHEDULERS)]
        unsaved = [one for one in schedulers if id(one) not in self._held_ids]
        self._schedulers.update(filter(certainty.depends_on_its_count, unsaved))
        self._warn_of_waiting(schedulers)

    def _warn_of_waiting(self, schedulers: list[Any]) -> None:
        """Warns of an unsaved scheduler that has not stepped yet, if it is the only scheduler of a saved optimizer.

        Waiting for a change, as for other objects, could delay the warning by a whole epoch.
        """
        by_optimizer: dict[int, list[Any]] = {}
        for one in schedulers:
            by_optimizer.setdefault(id(core_of(getattr(one, "optimizer", one))), []).append(one)
        for optimizer_id, (scheduler, *others) in by_optimizer.items():
            is_only_one = optimizer_id in self._held_ids and not others
            if is_only_one and id(scheduler) not in self._held_ids and getattr(scheduler, "last_epoch", 0) == 0:
                _tell(_clause_for(scheduler), _REMEDY, is_certain=False)

    def _mark_of(self, one: Any) -> Any:
        """Returns a value that changes whenever the object's unsaved state does. It reads no tensor's data."""
        with contextlib.suppress(Exception):  # A subclass may lack the attributes of its base class.
            if isinstance(one, _SCHEDULERS):
                return [getattr(part, "last_epoch", 0) for part in (one, *vars(one).get("_schedulers", ()))]
            values = self._unheld_values(one) if isinstance(one, Optimizer) else [one._scale]
            versions = [(id(value), value._version) for value in values if isinstance(value, torch.Tensor)]
            return versions, [str(value) for value in values if isinstance(value, (int, float))]
        return None

    def _unheld_values(self, optimizer: Any) -> list[Any]:
        """Returns the optimizer's learning rates, parameters and state values that snapshots do not save.

        For plain SGD on saved parameters, that is only the learning rate.
        """
        values = []
        for group in optimizer.param_groups:
            if id(group) not in self._held_ids:
                values.append(group.get("lr"))
                values += [one for one in group["params"] if id(one) not in self._held_ids]
        for state in () if id(optimizer.state) in self._held_ids else optimizer.state.values():
            values += state.values() if isinstance(state, dict) else [state]
        return values


def _counts_by_class(schedulers: Iterable[Any], further_steps: int = 0) -> dict[str, list[int]]:
    """Returns the schedulers' counts of steps in descending order, by the name of their class."""
    counts: dict[str, list[int]] = {}
    for one in schedulers:
        counts.setdefault(type(one).__name__, []).append(_count_of(one) + further_steps)
    return {kind: sorted(values, reverse=True) for kind, values in counts.items()}


def _count_of(scheduler: Any) -> int:
    return int(getattr(scheduler, "last_epoch", 0))


def _clause_for(one: Any) -> str:
    kind = next(name for name, classes in _KINDS.items() if issubclass(type(one), classes))
    name = f"`{path}`" if (path := _path_of(one)) else type(wrappers_of(one)[-1]).__name__
    return f"the {kind} {name} is not named"


def _path_of(one: Any) -> str:
    """Returns the shortest path from a variable of the program, such as "average.model", or "" if it finds none."""
    wrappers = wrappers_of(one)
    with contextlib.suppress(Exception):  # Inspecting the program's objects may raise any exception.
        for variables in variables_of_frames():
            for path, value in values_in("", variables):
                if any(value is wrapper for wrapper in wrappers):
                    return path[1:]
    return ""


def _tell(clause: str, remedy: str, is_certain: bool) -> None:
    """Tells the user of an unsaved object. The first rank to find the object does so, since rank 0 may not have it."""
    if os.environ.get("WORLD_SIZE", "1") != "1":
        with contextlib.suppress(Error):
            store = World.from_environment().connect_store(_STORE_TIMEOUT_S)
            if store.add(f"ddlaunch/unnamed/{is_certain}/{clause}", 1, _STORE_TIMEOUT_S) > 1:
                return
    what = f"{clause}, so a resume loses its state"
    if is_certain:
        refuse_or_warn(what, remedy, on_any_rank=True)
    else:
        warn_on_this_rank(f"{what}; {remedy}")


def _held_by(state: NamedState) -> dict[int, Any]:
    """Returns the named objects and all that their state may contain, by id."""
    named = [core_of(holder.value) for holder in state.holders]
    named += [one for holder in state.holders if isinstance(holder, NamedObject) for one in holder.saved_members()]
    named += [part for engine in state.engines for part in (engine.optimizer, engine.lr_scheduler)]
    loaders = [Loader(one.loader) for one in map(state_owner, named) if isinstance(one, Batches)]
    named += [one for loader in loaders for one in loader.all_generators.by_path.values()]
    groups = [group for optimizer in state.optimizers for group in getattr(optimizer, "param_groups", ())]
    return {**_objects_inside(named), **{id(one): one for group in groups for one in group["params"]}}


def _objects_inside(objects: list[Any]) -> dict[int, Any]:
    seen = {id(one): one for one in objects}
    for _ in range(_MAX_DEPTH):
        share = max(_MAX_OBJECTS // max(len(objects), 1), 64)
        members: list[Any] = []
        for one in objects[:_MAX_OBJECTS]:
            with contextlib.suppress(Exception):  # Inspecting the program's objects may raise any exception.
                members += itertools.islice(_objects_in(one), None if isinstance(one, torch.nn.Module) else share)
        new = {id(one): one for one in members if id(one) not in seen}
        seen.update(new)
        objects = list(new.values())
    return seen


def _objects_in(value: Any) -> Iterable[Any]:
    """Returns the objects that the saved state of `value` may contain.

    An optimizer is never included for a scheduler or a plain module, whose state_dict() does not contain it.
    """
    if isinstance(value, Fields):
        return value.state_dict().values()
    if isinstance(value, (dict, list, tuple, collections.deque)):
        return value.values() if isinstance(value, dict) else value
    if isinstance(value, type) or inspect.ismodule(value):
        return ()
    members = list(getattr(value, "__dict__", {}).values())
    if isinstance(value, _SCHEDULERS):
        return [one for one in members if not isinstance(one, Optimizer)]
    if isinstance(value, torch.nn.Module):
        methods = ("state_dict", "get_extra_state")
        if all(getattr(type(value), name) is getattr(torch.nn.Module, name) for name in methods):
            return [*value.parameters(), *value.buffers()]
        members += [*value.parameters(), *value.buffers()]
    with contextlib.suppress(AttributeError, TypeError, ValueError):
        variables = inspect.getclosurevars(inspect.getattr_static(value, "state_dict"))
        members += [*variables.nonlocals.values(), *variables.globals.values()]
    return members
