"""Finds the modules, optimizers, schedulers and loss scalers that a loop uses but has not passed to its Training.

These "unnamed" objects are missing from snapshots. They are found through the garbage collector after the first step,
since a global optimizer hook would make compiled steps recompile. An object is reported if it changes in a later step.
That shows that it carries state between steps, unlike an object that each step creates anew.
"""
from __future__ import annotations

import contextlib
import inspect
import itertools
import os
import sys
import traceback
import weakref
from collections.abc import Iterable
from typing import Any

import torch
from torch.optim import Optimizer, lr_scheduler

from ..._library import Error
from ..._lines import warn_once
from ..._world import World
from ..check import ResumeCheck
from ..data.instances import instances_of
from ..fields import Fields
from ..state import NamedState
from ..state.copy_errors import warn_on_this_rank
from ..state.discovery import core_of
from ..state.live import values_in
from ..state.model import wrappers_of
from .module_watch import ModuleWatch

_BASE_SCHEDULER = getattr(lr_scheduler, "LRScheduler", None) or lr_scheduler._LRScheduler
# In early releases of PyTorch 2, ReduceLROnPlateau does not derive from the schedulers' base class.
_SCHEDULERS = (_BASE_SCHEDULER, lr_scheduler.ReduceLROnPlateau)
_SCALER = getattr(torch.amp, "GradScaler", None) or torch.cuda.amp.GradScaler
_KINDS = {"module": torch.nn.Module, "optimiser": Optimizer, "scheduler": _SCHEDULERS, "loss scaler": _SCALER}
_STORE_TIMEOUT_S = 2
# Optimizers, schedulers and scalers are checked after each of this many first steps, and later only at snapshots.
_EARLY_STEPS = 16
_MAX_DEPTH = 8
# The search visits at most this many objects at each depth, since a saved loader may lead to a whole data set.
_MAX_OBJECTS = 1 << 15


class UnnamedObjects:
    """Warns once about each stateful object that snapshots lack, and tells the resume check if it has changed.

    `doubts` has one message for each changed object. Snapshots store these messages, since the object may not change
    during the few steps that the resume check repeats.
    """

    def __init__(self, state: NamedState, check: ResumeCheck) -> None:
        self.doubts: list[str] = []
        self._state, self._check, self._steps = state, check, 0
        self._held_ids: set[int] = set()
        # Each unsaved object that has not changed yet, with the result of _mark_of() from when it was found.
        self._first_marks: list[tuple[weakref.ref[Any], Any]] = []
        self._modules = ModuleWatch(state.models, lambda: _held_by(state))

    def between_steps(self) -> None:
        """Looks for unsaved objects and for changes in them. Call this before the first step, and after each step."""
        if self._steps == 1:
            with contextlib.suppress(Exception):  # Any object in the process may raise when it is inspected.
                self._search()
        elif self._steps <= _EARLY_STEPS:
            self._compare_marks()
        for module in self._modules.after_step(self._steps):
            self._report(module)
        self._steps += 1

    def note_changes(self) -> None:
        """Reports the unsaved objects that have changed. Call this before a snapshot. It may wait for the GPU."""
        self._compare_marks()
        for module in self._modules.find_changed():
            self._report(module)

    def _compare_marks(self) -> None:
        unchanged = []
        for reference, mark in self._first_marks:
            if (one := reference()) is None:
                continue
            if self._mark_of(one) == mark:
                unchanged.append((reference, mark))
            else:
                self._report(one)
        self._first_marks = unchanged

    def _report(self, one: Any) -> None:
        if (clause := _clause_for(one)) not in self.doubts:
            self.doubts.append(clause)
            self._check.doubt(clause)
            is_module = isinstance(one, torch.nn.Module)
            _warn_of(clause, ", or make it anew for each use if it is only a scratch copy" if is_module else "")

    def _search(self) -> None:
        found = [one for one in instances_of(Optimizer, _SCALER, *_SCHEDULERS) if core_of(one) is one]
        if set(map(id, found)) <= {id(core_of(holder.value)) for holder in self._state.holders}:
            return
        self._held_ids = set(_held_by(self._state))
        child_ids = {id(child) for one in found for child in vars(one).get("_schedulers", ())}
        found = [one for one in found if id(one) not in child_ids]
        self._first_marks = [(weakref.ref(one), self._mark_of(one)) for one in found if id(one) not in self._held_ids]
        self._warn_of_waiting([one for one in found if isinstance(one, _SCHEDULERS)])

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
                _warn_of(_clause_for(scheduler))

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


def _clause_for(one: Any) -> str:
    kind = next(name for name, classes in _KINDS.items() if issubclass(type(one), classes))
    return f"the {kind} {_name_of(one)} is not named"


def _name_of(one: Any) -> str:
    """Returns the shortest path from a variable of the program, such as `average.model`, or else the class's name."""
    wrappers = wrappers_of(one)
    with contextlib.suppress(Exception):  # Inspecting the program's objects may raise any exception.
        for frame, _ in traceback.walk_stack(sys._getframe()):
            is_ours = frame.f_globals.get("__name__", "").startswith("ddlaunch.")
            for path, value in () if is_ours else values_in("", {**frame.f_globals, **frame.f_locals}):
                if any(value is wrapper for wrapper in wrappers):
                    return f"`{path[1:]}`"
    return type(wrappers[-1]).__name__


def _warn_of(clause: str, other_remedy: str = "") -> None:
    """Warns of an unsaved object. The first rank to find the object prints the line, since rank 0 may not have it."""
    line = f"{clause}, so a resume loses its state; pass it along with the model{other_remedy}"
    if os.environ.get("WORLD_SIZE", "1") != "1":
        with contextlib.suppress(Error):
            store = World.from_environment().connect_store(_STORE_TIMEOUT_S)
            if store.add(f"ddlaunch/unnamed/{clause}", 1, _STORE_TIMEOUT_S) == 1:
                warn_on_this_rank(line)
            return
    warn_once(line)


def _held_by(state: NamedState) -> dict[int, Any]:
    """Returns the named objects and all that their state may contain, by id."""
    named = [core_of(holder.value) for holder in state.holders]
    named += [part for engine in state.engines for part in (engine.optimizer, engine.lr_scheduler)]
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
    if isinstance(value, (dict, list, tuple)):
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
