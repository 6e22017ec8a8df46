"""Finds the optimizers, schedulers and loss scalers that a loop uses, but has not named.

The garbage collector lists them once, after the first step. A hook on all optimizers would make compiled steps compile
again. One that changes in a later step carries state between steps, unlike one that each step makes anew.
"""
from __future__ import annotations

import contextlib
import inspect
import itertools
import sys
import weakref
from collections.abc import Iterable
from typing import Any

import torch
from torch.optim import Optimizer, lr_scheduler

from ..._lines import warn_once
from ..check import ResumeCheck
from ..data.persistent import instances_of
from ..fields import Fields
from ..state import NamedState
from ..state.discovery import core_of

_BASE_SCHEDULER = getattr(lr_scheduler, "LRScheduler", None) or lr_scheduler._LRScheduler
_SCHEDULERS = (_BASE_SCHEDULER, lr_scheduler.ReduceLROnPlateau)  # unrelated in early releases of PyTorch 2
_SCALER = getattr(torch.amp, "GradScaler", None) or torch.cuda.amp.GradScaler
_EARLY_STEPS = 16  # after these, only snapshots look for changes
_MAX_DEPTH = 8
_MAX_OBJECTS = 1 << 15  # at each depth, since a named loader may lead to a whole data set


class UnnamedObjects:
    """Warns once of each, and gives the check a doubt for each that has changed.

    Snapshots keep the `doubts`, since the object may not change in the steps that a resume repeats."""

    def __init__(self, state: NamedState, check: ResumeCheck) -> None:
        self.doubts: list[str] = []
        self.found_ids: set[int] = set()  # of the named ones too
        self._state, self._check, self._steps = state, check, 0
        self._held_ids: set[int] = set()
        self._first_marks: list[tuple[weakref.ref[Any], Any]] = []  # of those that have not changed yet

    def between_steps(self) -> None:
        """Call it before the first step, and after each."""
        if self._steps == 1:
            with contextlib.suppress(Exception):  # any object of the process may raise when it is looked at
                self._search()
        elif self._steps <= _EARLY_STEPS:
            self.note_changes()
        self._steps += 1

    def note_changes(self) -> None:
        unchanged = []
        for reference, mark in self._first_marks:
            if (one := reference()) is None:
                continue
            if self._mark_of(one) == mark:
                unchanged.append((reference, mark))
            elif (clause := _clause_for(one)) not in self.doubts:
                self.doubts.append(clause)
                self._check.doubt(clause)
                _warn_of(one)
        self._first_marks = unchanged

    def _search(self) -> None:
        found = [one for one in instances_of(Optimizer, _SCALER, *_SCHEDULERS) if core_of(one) is one]
        self.found_ids = set(map(id, found))
        named = [core_of(holder.value) for holder in self._state.holders]
        if self.found_ids <= set(map(id, named)):
            return
        named += [part for engine in self._state.engines for part in (engine.optimizer, engine.lr_scheduler)]
        self._held_ids = _ids_inside(named)
        child_ids = {id(child) for one in found for child in vars(one).get("_schedulers", ())}
        found = [one for one in found if id(one) not in child_ids]
        self._first_marks = [(weakref.ref(one), self._mark_of(one)) for one in found if id(one) not in self._held_ids]
        self._warn_of_waiting([one for one in found if isinstance(one, _SCHEDULERS)])

    def _warn_of_waiting(self, schedulers: list[Any]) -> None:
        """A named optimizer's only scheduler gets its warning at once, since its first step may be an epoch away."""
        by_optimizer: dict[int, list[Any]] = {}
        for one in schedulers:
            by_optimizer.setdefault(id(core_of(getattr(one, "optimizer", one))), []).append(one)
        for optimizer_id, (scheduler, *others) in by_optimizer.items():
            is_only_one = optimizer_id in self._held_ids and not others
            if is_only_one and id(scheduler) not in self._held_ids and getattr(scheduler, "last_epoch", 0) == 0:
                _warn_of(scheduler)

    def _mark_of(self, one: Any) -> Any:
        """Returns a value that changes with whatever a resume would lose of the object. It reads no tensor."""
        with contextlib.suppress(Exception):  # a subclass need not have its base's attributes
            if isinstance(one, _SCHEDULERS):
                return [getattr(part, "last_epoch", 0) for part in (one, *vars(one).get("_schedulers", ()))]
            values = self._unheld_values(one) if isinstance(one, Optimizer) else [one._scale]
            versions = [(id(value), value._version) for value in values if isinstance(value, torch.Tensor)]
            return versions, [str(value) for value in values if isinstance(value, (int, float))]
        return None

    def _unheld_values(self, optimizer: Any) -> list[Any]:
        """Plain SGD on named parameters has only its rate to lose."""
        values = []
        for group in optimizer.param_groups:
            if id(group) not in self._held_ids:
                values.append(group.get("lr"))
                values += [one for one in group["params"] if id(one) not in self._held_ids]
        for state in () if id(optimizer.state) in self._held_ids else optimizer.state.values():
            values += state.values() if isinstance(state, dict) else [state]
        return values


def _clause_for(one: Any) -> str:
    kind = "optimiser" if isinstance(one, Optimizer) else "scheduler" if isinstance(one, _SCHEDULERS) else "loss scaler"
    variables = (f"`{name}`" for name, value in vars(sys.modules["__main__"]).copy().items() if value is one)
    return f"the {kind} {next(variables, type(one).__name__)} is not named"


def _warn_of(one: Any) -> None:
    warn_once(f"{_clause_for(one)}, so a resume loses its state; pass it along with the model")


def _ids_inside(objects: list[Any]) -> set[int]:
    seen = {id(one): one for one in objects}
    for _ in range(_MAX_DEPTH):
        share = max(_MAX_OBJECTS // max(len(objects), 1), 64)
        members: list[Any] = []
        for one in objects[:_MAX_OBJECTS]:
            with contextlib.suppress(Exception):  # the program's objects may raise anything
                members += itertools.islice(_objects_in(one), None if isinstance(one, torch.nn.Module) else share)
        new = {id(one): one for one in members if id(one) not in seen}
        seen.update(new)
        objects = list(new.values())
    return set(seen)


def _objects_in(value: Any) -> Iterable[Any]:
    """What the object's state may contain. That of a scheduler or a plain module never contains an optimizer."""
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
            return value.parameters()
        members += value.parameters()
    with contextlib.suppress(AttributeError, TypeError, ValueError):
        variables = inspect.getclosurevars(inspect.getattr_static(value, "state_dict"))
        members += [*variables.nonlocals.values(), *variables.globals.values()]
    return members
