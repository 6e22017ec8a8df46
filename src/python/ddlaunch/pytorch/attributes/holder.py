"""Saves and restores the attributes that a training changes in objects such as its trainer and callbacks.

Models, objects with state_dict(), tensors and plain data (numbers, strings and containers of them) are restored.
Attributes that cannot be restored are reported by name. Clock readings keep the values of the new process.

A boolean may record that the old process has done some set-up or was asked to stop, which is not true of the new
process. So a boolean is restored only in an object that also holds tensors or state. If the train() or fit() call had
already ended, all its plain data is restored, since the program may read its results from there.
"""
from __future__ import annotations

import contextlib
import copy
import dataclasses
import enum
import pickle
from collections.abc import Callable, Collection
from typing import Any

import torch

from ..._lines import MAX_NAMES
from ..state.holder import Holder, Section
from ..state.model import has_flat_parameters
from ..state.objects import get_state, has_state, set_state
from ..state.permits import Permits
from ..stored_formats import attribute_records
from . import process, values
from .changes import has_changed, outline
from .layers import Layer
from .owners import Opened, Owners, Place

# Tensors up to this size are saved even if unchanged, since a restart may give them other random initial values.
_MAX_CONSTANT_BYTES = 16 << 20
# Unchanged tensors are not saved if an attribute has more than this many, since each costs time.
_MAX_CONSTANT_ARRAYS = 10_000
# In a dict that starts with at most this many values, the keys that the training has not changed keep the new launch's
# values. A larger dict is restored as a whole.
_MAX_SETTINGS = 1000


class Form(enum.IntEnum):
    """How a snapshot holds an attribute. Snapshots store these numbers, so they must not change."""

    VALUE = 0  # The saved data replaces the attribute.
    MEMBERS = 1  # The saved data refills the existing container, to which the program may have other references.
    CONTENT = 2  # The saved data refills the existing container, and also overwrites the existing tensors in place.
    # The snapshot holds the object's state_dict(). If the training has created the object and it can be pickled, the
    # snapshot holds the object too.
    STATE = 3
    # The attribute is unchanged. The snapshot holds its fingerprint, and also its data if that has small tensors.
    CONSTANT = 4
    LOST = 5  # The attribute has changed but cannot be saved, so the snapshot holds no data for it.
    REFERENCE = 6  # The attribute now refers to an object whose members are saved under the path in the data.
    DELETED = 7  # The training has deleted the attribute.


@dataclasses.dataclass
class First:
    """Describes an attribute's value before the first step, so that later changes can be detected.

    It holds no reference to the program's objects, so that they can be freed.
    """

    identity: int = id(None)
    # The identity of each tensor and array in the value, or None if the value is not plain data.
    arrays: list[Any] | None = None
    summary: Any = None  # The value's fingerprint if it is plain data, and otherwise the result of outline().
    settings: Any = None  # A copy of the value, if it is a small dict without tensors.


@dataclasses.dataclass
class Saved:
    """The record of one attribute in a snapshot.

    Snapshots store the fields in this order. Records written by ddlaunch 0.5 and earlier end after `data`.
    """

    form: Form
    data: Any = None
    is_independent: bool = False  # Whether the attribute is restored even if its object holds no tensors or state.
    is_too_large: bool = False  # Releases up to 0.6 left out large attributes, and marked them with this.
    clock: str = ""  # If the data is a clock reading, this is the clock's key in process.CLOCKS.
    # The attribute's First.summary and First.settings in the process that took the snapshot.
    first_summary: Any = None
    first_settings: Any = None
    size: int = 0  # Only releases up to 0.6 have used this field.
    lead: Any = None  # If the data is a deadline, this is the time that was left until it.


class Attributes(Holder):
    """Adds the attributes of the trainer and its callbacks (the owners) to snapshots.

    load() only stores the saved values. begin() assigns them. `gather` takes this rank's list of names, and returns the
    lists of all ranks that must restore the same attributes.
    """

    kind = "attributes"
    # The framework's small state is in this section too, so a tensor that occurs in both is copied only once.
    section = Section.VARYING
    is_inspected = False
    has_long_containers = True

    def __init__(self, owners: Owners, gather: Callable[[list[str]], list[list[str]]]) -> None:
        super().__init__("attributes", None)
        self._owners, self._inspector, self._gather = owners, owners.inspector, gather
        self._first: dict[Place, First] = {}
        # The objects whose members are saved one by one, by their paths.
        self._opened: dict[str, Opened] = {}
        # Each place and dict that Owners.watched() yields, with a summary of the value before the first step.
        self._watched: list[tuple[Place, dict[str, Any], Any]] = []
        # The names of the attributes that held a file, a thread pool or another closable object before the first step.
        self.closable: list[str] = []
        self._layers: list[Layer] = []
        self._buffer_shapes: dict[str, Any] = {}  # the result of _buffer_shapes() for each opened object
        self._times = process.Times()
        self._changed: set[Place] = set()
        # A copy of the plain data that begin() has restored. set_plain_data_again() restores it a second time.
        self._repeatable: dict[Place, Saved] = {}
        self._loaded: dict[Place, Saved] | None = None
        first = dict(owners.walk())
        self._before_start = {place: id(value) for place, value in first.items()}
        self.permits = Permits.of_program((), filter(self._may_be_saved, first.values()))

    def _may_be_saved(self, value: Any) -> bool:
        if self._owners.is_held_elsewhere(value):
            return False
        is_candidate = has_state(value) or self._inspector.parts_of(value) is not None
        return is_candidate and bool(self._inspector.trial_pickle(value))

    def keep_what_the_start_has_set(self) -> None:
        """Marks the plain data that the framework's start hooks have assigned as changed, so that it is saved.

        Call this before the last snapshot if the framework skips those hooks when a finished call is repeated.
        """
        for place, first in self._first.items():
            is_set = first.arrays is not None and first.identity != self._before_start.get(place)
            if is_set and place.parent not in self._owners.layers:
                self._changed.add(place)

    def follows_rank_0(self, _key: str) -> bool:
        return True

    def load(self, entries: dict[str, Any]) -> None:
        records = attribute_records(entries)
        self._loaded = {Place(parent, key): Saved(Form(form), *fields) for parent, key, form, *fields in records}

    def begin(self, is_resized: bool, had_ended: bool, closed: Collection[str]) -> list[str]:
        """Records each attribute's initial value, then assigns the values loaded from the snapshot, if any.

        Returns the names of the attributes that could not be restored. All ranks must call this method.

        `closed` names the attributes that the saved training may have closed or set to None at its end. They are not
        reported as lost, and keep this process's objects, since on_train_end may run again and need them.
        """
        live = self._note_first_values()
        loaded, self._loaded = self._loaded, None
        if loaded is None:
            return []
        for place, saved in list(loaded.items()):
            if saved.data is None and (str(place) in closed or (saved.form is Form.LOST and self._is_own_state(place))):
                del loaded[place]
        return self._restore(loaded, live, is_resized, had_ended)

    def _note_first_values(self) -> dict[Place, Any]:
        """Records the attributes before the first step, and returns their values."""
        live = dict(self._owners.walk())
        self._opened = {path: Opened.of(one) for path, one in self._owners.parents.items()}
        self._watched = [(place, members, self._summarize(members[place.key]))
                         for place, members in self._owners.watched()]
        self.closable = [str(place) for place, one in live.items() if _is_closable(one)]
        self.closable += [path for path, one in self._owners.parents.items() if _is_closable(one)]
        self._buffer_shapes = {path: _buffer_shapes(one) for path, one in self._owners.parents.items()}
        self._layers = [Layer(path, one, self._inspector) for path, one in self._owners.layers.items()]
        for layer in self._layers:
            live.update(layer.plain_data())
        self._first = {place: self._first_of(value) for place, value in live.items()}
        for identity, place in self._owners.places.items():
            self._first[place], live[place] = First(identity), self._owners.parents[str(place)]
        return live

    def _is_own_state(self, place: Place) -> bool:
        """Returns whether the attribute comes back through the load_state_dict() of its callback or data module."""
        root, name, *_ = f"{place}.".split(".")
        return values.loads_by_itself(self._owners.parents.get(root), name)

    def set_plain_data_again(self) -> None:
        """Restores the plain data that begin() has restored once more.

        Hooks that ran before the snapshot run again on a resume. This undoes their second update of any counter.
        """
        repeated, self._repeatable = self._repeatable, {}
        live = {place: self._owners.value_at(place) for place in repeated}
        self._put_all_back(repeated, live)

    def capture(self) -> dict[str, Any]:
        """Returns all attributes in one entry, so that a list shared by two attributes is still shared after a load."""
        self._repeatable = {}
        return self._entries_of(self._capture_all())

    def _entries_of(self, found: dict[Place, Saved]) -> dict[str, Any]:
        return {"": {str(place): (*place, int(saved.form), *list(vars(saved).values())[1:])
                     for place, saved in found.items()}}

    def _capture_all(self) -> dict[Place, Saved]:
        found = {place: Saved(Form.LOST) for place, members, first in self._watched
                 if self._summarize(members.get(place.key)) != first}
        with_cache = {place.parent for place in found if values.is_array(self._owners.value_at(place))}
        found.update(self._save_all(dict(self._owners.walk(self._opened))))
        for layer in self._layers:
            plain, has_cache = layer.changes()
            for place, saved in self._save_all(plain).items():
                # A layer's plain data may describe a tensor cache (its length, say). Such a cache is not saved, so the
                # plain data of a layer whose cache has changed is marked as lost.
                if saved.form is not Form.CONSTANT:
                    found[place] = Saved(Form.LOST) if has_cache or place.parent in with_cache else saved
        self._times.on_snapshot()
        signalled = process.signalled_names()
        for place, saved in list(found.items()):
            if place.key in signalled and isinstance(saved.data, (int, float, str)):
                del found[place]
        return found

    def _save_all(self, live: dict[Place, Any]) -> dict[Place, Saved]:
        found = {}
        for place, value in live.items():
            try:
                saved = self._save(place, value, self._first.get(place, First()))
            except Exception:  # An object that raises when it is inspected must not make the snapshot fail.
                saved = Saved(Form.LOST)
            if saved:
                found[place] = saved
        return found

    def _summarize(self, value: Any) -> Any:
        if isinstance(value, torch.Tensor):
            return values.fingerprint(self._inspector.parts_of(value.detach()) or [])
        return repr(value)

    def _first_of(self, value: Any) -> First:
        if self._owners.is_held_elsewhere(value):
            return First(id(value))
        parts = self._inspector.parts_of(value)
        if parts is None:
            return First(id(value), None, self._outline(value))
        first = First(id(value), values.identities_of(values.arrays_in(parts)), values.fingerprint(parts))
        if isinstance(value, dict) and not first.arrays and len(parts) <= _MAX_SETTINGS:
            with contextlib.suppress(Exception):
                first.settings = pickle.loads(pickle.dumps(values.without_lambdas(value)))
        return first

    def _outline(self, value: Any) -> Any:
        """Returns a summary of a value that has no fingerprint."""
        return outline(value, self._inspector.held)

    def _save(self, place: Place, value: Any, first: First) -> Saved | None:
        if self._owners.is_held_elsewhere(value):
            return None if first.identity == id(value) else self._save_reference(value, first)
        if has_state(value):
            return self._save_state(value, is_replaced=first.identity != id(value))
        parts = self._inspector.parts_of(value)
        return self._save_other(place, value, first) if parts is None else self._save_data(place, value, parts, first)

    def _save_reference(self, value: Any, first: First) -> Saved | None:
        """Returns the record of an attribute that the training has pointed to an object that is saved elsewhere."""
        if id(value) in self._owners.places:
            return Saved(Form.REFERENCE, str(self._owners.places[id(value)]), is_independent=True)
        return Saved(Form.LOST) if first.identity == id(None) else None

    def _save_other(self, place: Place, value: Any, first: First) -> Saved | None:
        """Returns the record of a value that is too large for a fingerprint, or is not plain data."""
        is_new = first.identity == id(None)
        if not (is_new or place in self._changed or has_changed(first.summary, self._outline(value))):
            return None
        data = value if is_new else values.without_lambdas(value)
        if not self._can_save_other(data):
            return Saved(Form.LOST)
        self._changed.add(place)
        form = Form.VALUE if first.identity != id(value) and data is value else Form.MEMBERS
        return Saved(form, data, is_independent=self._is_independent(place, value))

    def _can_save_other(self, value: Any) -> bool:
        return self._inspector.is_too_large(value) and bool(self._inspector.trial_pickle(value))

    def _save_data(self, place: Place, value: Any, parts: list[Any], first: First) -> Saved | None:
        arrays, parent = values.arrays_in(parts), self._owners.parent_of(place)
        is_replaced, is_timed = first.identity != id(value), place.key in process.timed_names(parent.__class__)
        clock, lead = self._times.clock_of(place, value, is_timed)
        # A new container is saved even if its content is unchanged, since other attributes may refer to it.
        if is_replaced and not arrays and isinstance(value, values.MUTABLE):
            self._changed.add(place)
        if place not in self._changed and values.fingerprint(parts) == first.summary:
            is_small = 0 < sum(one.nbytes for one in arrays) <= _MAX_CONSTANT_BYTES
            is_kept = is_small and len(arrays) <= _MAX_CONSTANT_ARRAYS and self._inspector.trial_pickle(value)
            is_compared = arrays or (type(value) is float and not clock and not is_timed)
            return Saved(Form.CONSTANT, (first.summary, value if is_kept else None)) if is_compared else None
        data = value if first.identity == id(None) else values.without_lambdas(value)
        if not self._inspector.trial_pickle(data):
            return Saved(Form.LOST)
        self._changed.add(place)
        form = Form.CONTENT if first.arrays == values.identities_of(arrays) else Form.MEMBERS
        if is_replaced and data is value:
            form = Form.VALUE
        is_independent = values.are_scalars(arrays) and self._is_independent(place, value)
        return Saved(form, data, is_independent=is_independent, clock=clock, lead=lead,
                      first_summary=first.summary, first_settings=None if arrays else first.settings)

    def _is_independent(self, place: Place, value: Any) -> bool:
        """Returns whether the attribute may be restored even if its object holds no tensors or state.

        That excludes booleans, counters that may decide when a hook is installed, and objects that define their own
        saved state. It also excludes a number in a module that has resized a non-persistent buffer: the number may be
        the length of that buffer, which is not restored.
        """
        parent = self._owners.parent_of(place)
        root: Any = self._owners.parents.get(place.parent.partition(".")[0])
        has_cache = place.parent in self._opened and self._buffer_shapes[place.parent] != _buffer_shapes(parent)
        may_guard_a_hook = type(value) is int and place.key in process.names_beside_hooks(parent.__class__)
        if type(value) is bool or may_guard_a_hook or values.chooses_its_state(root.__class__):
            return False
        return isinstance(value, values.MUTABLE) or not has_cache

    def _save_state(self, value: Any, is_replaced: bool) -> Saved:
        if isinstance(value, torch.nn.Module):
            is_partitioned = has_flat_parameters(value) or any(hasattr(one, "ds_id") for one in value.parameters())
            if is_partitioned:
                return Saved(Form.LOST)
        state = get_state(value)
        if not self._inspector.trial_pickle(state):
            return Saved(Form.LOST)
        return Saved(Form.STATE, (state, value if is_replaced and self._inspector.trial_pickle(value) else None))

    def _restore(self, loaded: dict[Place, Saved], live: dict[Place, Any], is_resized: bool,
                 had_ended: bool) -> list[str]:
        parents, blocked = self._parents_to_restore(loaded, live, had_ended)
        # The trainer may hold batches that were split for the old world size, so its plain data is not restored.
        if is_resized and self._owners.trainer_name in parents:
            blocked.add(self._owners.trainer_name)
            parents.discard(self._owners.trainer_name)
        lost, chosen = [], {}
        for place, saved in loaded.items():
            present = live.get(place)
            # At another world size, an attribute whose initial value differs from that in the saved training may hold a
            # per-rank share of something, so the saved value may not fit this rank.
            fits = not is_resized or saved.first_summary == self._first.get(place, First()).summary
            is_free = (saved.is_independent or had_ended) and fits and place.parent not in blocked
            if saved.form is Form.LOST:
                lost.append(place)
            elif saved.form is Form.CONSTANT:
                # In a call that had ended, a float that differs is not reported: it may just be the start time.
                is_result = not (had_ended and type(present) is float)
                if not self._restore_constant(place, saved, present, is_resized) and is_result:
                    lost.append(place)
            elif saved.clock and not had_ended:
                # A clock reading is not restored. But an unset timer is set from the present time, because the restored
                # counters may make the program skip the code that starts the timer.
                if not present and (is_free or place.parent in parents):
                    now = process.CLOCKS[saved.clock]()
                    chosen[place] = Saved(Form.VALUE, now + saved.lead if saved.lead else now)
            elif is_free or place.parent in parents:
                values.keep_settings(saved.data, None if had_ended else saved.first_settings, present)
                chosen[place] = saved
            elif not self._is_own_state(place) and not self._are_equal(saved.data, present):
                # If the two values were equal, the framework would already have restored the attribute.
                lost.append(place)
        self._remember_for_repeat(chosen)
        lost += self._put_all_back(chosen, live)
        return self._on_any_rank(list(map(str, lost[:4 * MAX_NAMES])))

    def _are_equal(self, one: Any, other: Any) -> bool:
        return bool(self._first_of(one).summary == self._first_of(other).summary)

    def _remember_for_repeat(self, chosen: dict[Place, Saved]) -> None:
        with contextlib.suppress(Exception):
            self._repeatable = copy.deepcopy({place: one for place, one in chosen.items() if one.is_independent})

    def _restore_constant(self, place: Place, saved: Saved, present: Any, is_resized: bool) -> bool:
        """Restores an attribute that the training had not changed, and returns whether it now has its saved value.

        At another world size the attribute is only compared and never assigned, since it may be a shard.
        """
        summary, data = saved.data
        if self._first.get(place, First()).summary == summary:
            return True
        constant = Saved(Form.CONTENT, data)
        if data is None or is_resized or not self._put_back(place, constant, present, values.Refill()):
            return False
        self._first.setdefault(place, First()).summary = summary
        self._changed.discard(place)
        return True

    def _parents_to_restore(self, loaded: dict[Place, Saved], live: dict[Place, Any],
                            had_ended: bool) -> tuple[set[str], set[str]]:
        """Returns two sets of object paths, which are the same on all ranks.

        The first set has the objects that hold tensors or state. Their plain data is restored too.

        The second set has the objects whose plain data must not be restored on its own. Either the training has given
        the object something that cannot be restored, such as an open file, which it might never open again with its
        counters restored. Or an earlier release has left out a large attribute, into which a counter may be an index.
        """
        with_state, lacking = list(self._owners.models), []
        existing = {str(place) for place, _, _ in self._watched} | self._opened.keys()
        for place, saved in loaded.items():
            present = live.get(place)
            is_empty = present is None or (type(present) in (list, dict) and not present)
            cannot_be_made = saved.form is Form.LOST or (saved.form is Form.STATE and saved.data[1] is None)
            if place.parent in self._owners.layers:
                continue
            parts = self._inspector.parts_of(saved.data) if saved.form < Form.STATE else None
            if cannot_be_made and is_empty and str(place) not in existing:
                lacking.append(place.parent)
            elif had_ended or saved.form is Form.STATE or values.arrays_in(parts or []):
                with_state.append(place.parent)
        lacking = self._on_any_rank(lacking)
        large = self._on_any_rank([place.parent for place, saved in loaded.items() if saved.is_too_large])
        inside = {place.parent for place in loaded if any(f"{place.parent}.".startswith(f"{one}.") for one in large)}
        parents = self._with_outer(self._on_any_rank(with_state)) - set(lacking)
        return parents, self._with_outer(lacking + large) | inside

    def _with_outer(self, inner: list[str]) -> set[str]:
        return {path for path in self._opened if any(f"{one}.".startswith(f"{path}.") for one in inner)}

    def _on_any_rank(self, names: list[str]) -> list[str]:
        return sorted({name for some in self._gather(list(set(names))) for name in some})

    def _put_all_back(self, chosen: dict[Place, Saved], live: dict[Place, Any]) -> list[Place]:
        """Assigns the chosen saved values, and returns the attributes that could not be set."""
        refill = values.Refill()
        for place, saved in chosen.items():
            if saved.form in (Form.MEMBERS, Form.CONTENT) and isinstance(saved.data, values.MUTABLE):
                refill.target_of(live.get(place), saved.data)
        return [place for place, saved in chosen.items() if not self._put_back(place, saved, live.get(place), refill)]

    def _put_back(self, place: Place, saved: Saved, present: Any, refill: values.Refill) -> bool:
        try:
            if saved.form is Form.DELETED:
                delattr(self._owners.parent_of(place), place.key)
                return True
            if saved.form is Form.STATE:
                state, made = saved.data
                value = present if made is None else made
                set_state(value, state)
            elif saved.form is Form.REFERENCE:
                value = self._owners.parents[saved.data]
            else:
                target = None if saved.form is Form.VALUE else present
                value = refill.fill(target, saved.data, with_tensors=saved.form is Form.CONTENT)
            if value is not present or value is None:
                self._owners.assign(place, value)
        except Exception:  # The program may have changed since the snapshot. The caller reports the attribute.
            return False
        self._changed.add(place)
        self._opened.pop(str(place), None)
        return True


def _buffer_shapes(owner: Any) -> list[Any]:
    names = sorted(owner._non_persistent_buffers_set) if isinstance(owner, torch.nn.Module) else []
    return [values.shape_of(owner._buffers.get(name)) for name in names]


def _is_closable(value: Any) -> bool:
    return hasattr(type(value), "close") or hasattr(type(value), "shutdown")
