"""Keeps what a training changes in the attributes of its trainer and callbacks, and names what it cannot keep.

An attribute is compared with its value before the first step, and is kept once it differs. So a resume leaves settings
alone, and whatever the hooks of a start have opened. docs/reference/trainers.md has the rules.
"""
from __future__ import annotations

import dataclasses
import enum
import time
from typing import Any

import torch

from ..._collectives import all_gather
from ..._lines import quoted_names, say, warn
from ..state.changes import has_changed, outline
from ..state.holder import Holder, Section
from ..state.model import has_flat_parameters
from ..state.objects import get_state, has_state, set_state
from . import values
from .owners import Owners, Place
from .start import ARRIVAL_SECONDS

_MAX_CONSTANT_BYTES = 16 << 20  # tensors up to this size are kept even if unchanged, since a start may draw them anew
_MAX_ARRAYS = 10_000  # each one is a piece, which costs time
MAX_NAMES = 8


def some_names(names: list[str]) -> str:
    more = f" and {len(names) - MAX_NAMES} more" if len(names) > MAX_NAMES else ""
    return quoted_names(names[:MAX_NAMES]) + more


class Form(enum.IntEnum):
    """What a snapshot has of an attribute. It stores the number."""

    VALUE = 0  # data that replaces the attribute
    MEMBERS = 1  # data for the attribute's own container, which the program may know by other names too
    CONTENT = 2  # data for the attribute's own container and tensors
    STATE = 3  # a state_dict(), and the object itself if the training has made it and it can be pickled
    CONSTANT = 4  # a fingerprint of what the training has not changed, and its data if that has small tensors
    CLOCK = 5  # the name of the clock that the attribute was read from
    DURATION = 6  # a number that is used only if the new process has none
    LOST = 7  # nothing


@dataclasses.dataclass
class _First:
    """An attribute before the first step. It refers to no object, so that the program can free them."""

    identity: int = id(None)
    arrays: list[int] | None = None  # the ids of its tensors and arrays
    summary: Any = None  # a fingerprint of plain data, or else an outline


@dataclasses.dataclass
class _Saved:
    form: Form
    data: Any = None


class Attributes(Holder):
    """The holder of the owners' attributes. A load takes effect in begin()."""

    kind = "attributes"
    section = Section.VARYING  # the framework's small state is there too, so a tensor in both is copied once
    is_inspected = False

    def __init__(self, owners: Owners) -> None:
        super().__init__("attributes", None)
        self._owners, self._inspector = owners, owners.inspector
        self._first: dict[Place, _First] = {}
        self._changed: set[Place] = set()
        self._lost: set[Place] = set()
        self._loaded: dict[Place, _Saved] | None = None

    def follows_rank_0(self, _key: str) -> bool:
        return True

    def load(self, entries: dict[str, Any]) -> None:
        self._loaded = {Place(parent, key): _Saved(Form(form), data) for parent, key, form, data in entries.values()}

    def begin(self, is_resized: bool) -> list[str]:
        """Notes the first values, and sets the loaded ones. Returns the names of what has not come back.

        All ranks call it."""
        live = dict(self._owners.walk())
        self._first = {place: self._first_of(value) for place, value in live.items()}
        self._opened = {path: type(one) for path, one in self._owners.parents.items()}
        self._watched = [(place, members, self._reading(members[place.key]))
                         for place, members in self._owners.watched()]
        loaded, self._loaded = self._loaded, None
        return [] if loaded is None else self._restore(loaded, live, is_resized)

    def capture(self) -> dict[str, Any]:
        found = {place: _Saved(Form.LOST) for place, members, first in self._watched
                 if self._reading(members.get(place.key)) != first}
        for place, value in self._owners.walk(self._opened):
            try:
                saved = self._save(place, value, self._first.get(place, _First()))
            except Exception:  # an odd object must not cost the snapshot
                saved = _Saved(Form.LOST)
            if saved:
                found[place] = saved
        if lost := {place for place, saved in found.items() if saved.form is Form.LOST} - self._lost:
            self._lost |= lost
            say(f"the training changes {some_names(sorted(map(str, lost)))}, which a snapshot does not bring back")
        return {str(place): (*place, int(saved.form), saved.data) for place, saved in found.items()}

    def _reading(self, value: Any) -> Any:
        if isinstance(value, torch.Tensor):
            return values.fingerprint(self._inspector.parts_of(value.detach()) or [])
        return repr(value)

    def _first_of(self, value: Any) -> _First:
        if self._owners.is_held_elsewhere(value):
            return _First(id(value))
        parts = self._inspector.parts_of(value)
        if parts is None:
            return _First(id(value), None, outline(value, self._inspector.held))
        return _First(id(value), [id(one) for one in parts if values.is_array(one)], values.fingerprint(parts))

    def _save(self, place: Place, value: Any, first: _First) -> _Saved | None:
        is_new = first.identity == id(None)
        if self._owners.is_held_elsewhere(value):
            return _Saved(Form.LOST) if is_new else None
        if has_state(value):
            return self._save_state(value, is_replaced=first.identity != id(value))
        if place not in self._changed and (clock := values.clock_of(value)):
            return _Saved(Form.CLOCK, clock)
        if values.is_duration(place.key, value):
            return _Saved(Form.DURATION, value)
        parts = self._inspector.parts_of(value)
        if parts is None:
            is_changed = is_new or has_changed(first.summary, outline(value, self._inspector.held))
            return _Saved(Form.LOST) if is_changed else None
        return self._save_data(place, value, parts, first)

    def _save_data(self, place: Place, value: Any, parts: list[Any], first: _First) -> _Saved | None:
        arrays = list(filter(values.is_array, parts))
        if place not in self._changed and values.fingerprint(parts) == first.summary:
            is_kept = 0 < sum(one.nbytes for one in arrays) <= _MAX_CONSTANT_BYTES and self._can_keep(value, arrays)
            is_compared = arrays or type(value) is float
            return _Saved(Form.CONSTANT, (first.summary, value if is_kept else None)) if is_compared else None
        is_replaced = first.identity != id(value)
        value = value if is_replaced else values.without_lambdas(value)
        if values.is_of_the_process(place.key, value) or not self._can_keep(value, arrays):
            return _Saved(Form.LOST)
        if value is not None:  # it may be a clock's reading at other times
            self._changed.add(place)
        if is_replaced:
            return _Saved(Form.VALUE, value)
        return _Saved(Form.CONTENT if first.arrays == list(map(id, arrays)) else Form.MEMBERS, value)

    def _can_keep(self, value: Any, arrays: list[Any]) -> bool:
        return len(arrays) <= _MAX_ARRAYS and self._inspector.can_pickle(value)

    def _save_state(self, value: Any, is_replaced: bool) -> _Saved:
        if isinstance(value, torch.nn.Module):
            is_partitioned = has_flat_parameters(value) or any(hasattr(one, "ds_id") for one in value.parameters())
            if is_partitioned:
                return _Saved(Form.LOST)
        state = get_state(value)
        if not self._inspector.can_pickle(state):
            return _Saved(Form.LOST)
        return _Saved(Form.STATE, (state, value if is_replaced and self._inspector.can_pickle(value) else None))

    def _restore(self, loaded: dict[Place, _Saved], live: dict[Place, Any], is_resized: bool) -> list[str]:
        lost, timers = [], []
        left_alone = _on_any_rank(self._incomplete_parents(loaded, live))
        if is_resized:  # a trainer may hold batches that were cut for the old ranks
            left_alone.append(self._owners.trainer_name)
        for place, saved in loaded.items():
            if saved.form is Form.CONSTANT:
                is_back = self._restore_constant(place, saved, live.get(place), is_resized)
            elif saved.form is Form.LOST or place.parent in left_alone:
                is_back = False
            else:
                is_back = self._put_back(place, saved, live.get(place))
            if saved.form in (Form.CLOCK, Form.DURATION):
                timers += [] if repr(saved.data) == repr(live.get(place)) else [str(place)]
            elif not is_back and not (type(saved.data) is bool and saved.data is live.get(place)):
                lost.append(str(place))
        if timers:
            say(f"taken for timers, which begin anew: {some_names(timers)}")
        if lost := _on_any_rank(lost[:4 * MAX_NAMES]):
            warn(f"the resume does not bring back {some_names(lost)}")
        return lost

    def _restore_constant(self, place: Place, saved: _Saved, present: Any, is_resized: bool) -> bool:
        """At another world size it stays as it is, since it may be this rank's share of something."""
        summary, data = saved.data
        if self._first.get(place, _First()).summary == summary:
            return True
        if data is None or is_resized or not self._put_back(place, _Saved(Form.CONTENT, data), present):
            return False
        self._first.setdefault(place, _First()).summary = summary
        self._changed.discard(place)
        return True

    def _incomplete_parents(self, loaded: dict[Place, _Saved], live: dict[Place, Any]) -> list[str]:
        """The objects that get nothing back, since they would then skip a set-up that this process has not had.

        Such an object lacks something that it had made, or has changed only flags, which may stand for hooks."""
        lacking: set[str] = set()
        with_flags: set[str] = set()
        with_data: set[str] = set()
        watched = {place for place, _, _ in self._watched}
        for place, saved in loaded.items():
            cannot_be_made = saved.form is Form.LOST or (saved.form is Form.STATE and saved.data[1] is None)
            present = live.get(place)
            is_empty = present is None or (type(present) in (list, dict) and not present)
            if cannot_be_made and is_empty and place not in watched and str(place) not in self._opened:
                lacking.add(place.parent)
            elif saved.form <= Form.STATE:
                (with_flags if type(saved.data) is bool else with_data).add(place.parent)
        return sorted((lacking | (with_flags - with_data)) & self._opened.keys())

    def _put_back(self, place: Place, saved: _Saved, present: Any) -> bool:
        try:
            if saved.form in (Form.CLOCK, Form.DURATION):
                if not present:
                    self._owners.assign(place, getattr(time, saved.data)() if saved.form is Form.CLOCK else saved.data)
                return True
            if saved.form is Form.STATE:
                state, made = saved.data
                value = present if made is None else made
                set_state(value, state)
            elif saved.form is Form.VALUE:
                value = saved.data
            else:
                value = values.refill(present, saved.data, with_tensors=saved.form is Form.CONTENT)
            if value is not present or value is None:
                self._owners.assign(place, value)
        except Exception:  # the program may have changed; the caller names the attribute
            return False
        self._changed.add(place)
        self._opened.pop(str(place), None)
        return True


def _on_any_rank(names: list[str]) -> list[str]:
    return sorted({name for some in all_gather(names, ARRIVAL_SECONDS) for name in some})
