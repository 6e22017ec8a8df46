"""Keeps what a training changes in the attributes of its trainer and callbacks, and names what it cannot keep.

Models, objects with state_dict() and tensors come back, and with them the changed plain data of the object that has
them. Any other change is only named, since it may belong to the process, as a timer does. A call that had ended
gets back all its plain data, since the program may read its results there.
"""
from __future__ import annotations

import dataclasses
import enum
from collections.abc import Collection
from typing import Any

import torch

from ..._collectives import all_gather
from ..._lines import MAX_NAMES
from ..state.changes import has_changed, outline
from ..state.holder import Holder, Section
from ..state.model import has_flat_parameters
from ..state.objects import get_state, has_state, set_state
from . import values
from .owners import Owners, Place
from .start import ARRIVAL_SECONDS

_MAX_CONSTANT_BYTES = 16 << 20  # tensors up to this size are kept even if unchanged, since a start may draw them anew
_MAX_ARRAYS = 10_000  # each array becomes a piece of the snapshot, which costs time


class Form(enum.IntEnum):
    """How a snapshot holds an attribute. Snapshots store these numbers, so they must not change."""

    VALUE = 0  # data that replaces the attribute
    MEMBERS = 1  # data that refills the existing container, to which the program may have other references
    CONTENT = 2  # like MEMBERS, and the existing tensors are overwritten in place too
    STATE = 3  # a state_dict(), and the object itself if the training has made it and it can be pickled
    CONSTANT = 4  # a fingerprint of what the training has not changed, and its data if that has small tensors
    LOST = 5  # no data: the attribute has changed, but cannot be saved


@dataclasses.dataclass
class _First:
    """An attribute before the first step. It holds only ids, so that the program can free the objects."""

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
        self._opened: dict[str, type] = {}  # the objects whose members are saved one by one, by path
        self._watched: list[tuple[Place, dict[str, Any], Any]] = []  # Owners.watched(), with the first summaries
        self.closable: list[str] = []  # the attributes that began as a file, a thread pool or the like
        self._changed: set[Place] = set()
        self._loaded: dict[Place, _Saved] | None = None
        self._before_start = {place: id(value) for place, value in owners.walk()}

    def keep_what_the_start_has_set(self) -> None:
        """Call it before the last snapshot, if a finished call will not run the hooks of the start."""
        for place, first in self._first.items():
            if first.arrays is not None and first.identity != self._before_start.get(place):
                self._changed.add(place)

    def follows_rank_0(self, _key: str) -> bool:
        return True

    def load(self, entries: dict[str, Any]) -> None:
        self._loaded = {Place(parent, key): _Saved(Form(form), data) for parent, key, form, data in entries.values()}

    def begin(self, is_resized: bool, had_ended: bool, closed: Collection[str]) -> list[str]:
        """Notes the first values, and sets the loaded ones. Returns the names of what has not come back.

        All ranks call it. `closed` names what the end of the saved training may have closed or set to None. That is no
        loss, and this process keeps its own object, since on_train_end may run again."""
        live = dict(self._owners.walk())
        self._first = {place: self._first_of(value) for place, value in live.items()}
        self._opened = {path: type(one) for path, one in self._owners.parents.items()}
        self._watched = [(place, members, self._summarize(members[place.key]))
                         for place, members in self._owners.watched()]
        self.closable = [str(place) for place, one in live.items() if _is_closable(one)]
        self.closable += [path for path, one in self._owners.parents.items() if _is_closable(one)]
        loaded, self._loaded = self._loaded, None
        if loaded is None:
            return []
        for place, saved in list(loaded.items()):
            if str(place) in closed and saved.data is None:
                del loaded[place]
        return self._restore(loaded, live, is_resized, had_ended)

    def capture(self) -> dict[str, Any]:
        found = {place: _Saved(Form.LOST) for place, members, first in self._watched
                 if self._summarize(members.get(place.key)) != first}
        for place, value in self._owners.walk(self._opened):
            try:
                saved = self._save(place, value, self._first.get(place, _First()))
            except Exception:  # an odd object must not cost the snapshot
                saved = _Saved(Form.LOST)
            if saved:
                found[place] = saved
        return {str(place): (*place, int(saved.form), saved.data) for place, saved in found.items()}

    def _summarize(self, value: Any) -> Any:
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
        if not self._can_keep(value, arrays):
            return _Saved(Form.LOST)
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

    def _restore(self, loaded: dict[Place, _Saved], live: dict[Place, Any], is_resized: bool,
                 had_ended: bool) -> list[str]:
        lost, parents = [], self._parents_to_restore(loaded, live, had_ended)
        if is_resized:  # a trainer may hold batches that were cut for the old ranks
            parents.discard(self._owners.trainer_name)
        for place, saved in loaded.items():
            present = live.get(place)
            if saved.form is Form.LOST:
                is_back = False
            elif saved.form is Form.CONSTANT:
                is_back = self._restore_constant(place, saved, present, is_resized)
                is_back |= had_ended and type(present) is float  # no result, but a value such as the start's time
            elif place.parent in parents:
                is_back = self._put_back(place, saved, present)
            else:  # the framework may have restored it
                is_back = self._first_of(saved.data).summary == self._first_of(present).summary
            if not is_back:
                lost.append(str(place))
        return _on_any_rank(lost[:4 * MAX_NAMES])

    def _restore_constant(self, place: Place, saved: _Saved, present: Any, is_resized: bool) -> bool:
        """Returns whether it has its saved value now. At another world size it is not set, since it may be a shard."""
        summary, data = saved.data
        if self._first.get(place, _First()).summary == summary:
            return True
        if data is None or is_resized or not self._put_back(place, _Saved(Form.CONTENT, data), present):
            return False
        self._first.setdefault(place, _First()).summary = summary
        self._changed.discard(place)
        return True

    def _parents_to_restore(self, loaded: dict[Place, _Saved], live: dict[Place, Any], had_ended: bool) -> set[str]:
        """Returns the paths of the objects that hold tensors or state on any rank. All ranks restore the same ones.

        An object is left out if the training gave it something that cannot be restored, such as a file. With its
        counters restored, it might never open that file again."""
        with_state, lacking = list(self._owners.models), []
        existing = {str(place) for place, _, _ in self._watched} | self._opened.keys()
        for place, saved in loaded.items():
            present = live.get(place)
            is_empty = present is None or (type(present) in (list, dict) and not present)
            cannot_be_made = saved.form is Form.LOST or (saved.form is Form.STATE and saved.data[1] is None)
            parts = self._inspector.parts_of(saved.data) if saved.form < Form.STATE else None
            if cannot_be_made and is_empty and str(place) not in existing:
                lacking.append(place.parent)
            elif had_ended or saved.form is Form.STATE or any(map(values.is_array, parts or ())):
                with_state.append(place.parent)
        inner = _on_any_rank(with_state)
        outer = {path for path in self._opened if any(f"{one}.".startswith(f"{path}.") for one in inner)}
        return outer - set(_on_any_rank(lacking))

    def _put_back(self, place: Place, saved: _Saved, present: Any) -> bool:
        try:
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


def _is_closable(value: Any) -> bool:
    return hasattr(type(value), "close") or hasattr(type(value), "shutdown")


def _on_any_rank(names: list[str]) -> list[str]:
    return sorted({name for some in all_gather(list(set(names)), ARRIVAL_SECONDS) for name in some})
