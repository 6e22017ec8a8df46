"""Saves and restores the plain objects that a program has named in a Training, such as an environment or an agent.

The program has asked for such an object's whole state. So unlike a trainer's, it is searched through the classes of
installed packages too, its booleans come back, and any member that can be pickled is saved once it has changed.
"""
from __future__ import annotations

import argparse
import collections.abc
import contextlib
import functools
import inspect
import io
import os
import types
import zlib
from typing import Any

import torch

from ..._lines import some_names
from ..data import random_state
from ..data.loader import Loader
from ..state.checksums import digest_of
from ..state.classes import FRAMEWORKS, is_in_standard_library, is_written_in_c, package_of
from ..state.copy_errors import warn_on_this_rank
from ..state.discovery import is_plain_object, members_in, needs_a_holder
from ..state.holder import LAYOUT, Unsupported
from ..state.inspection import Inspection
from ..state.nesting import items_of
from ..state.objects import NamedDict, NamedList, has_state
from ..state.permits import Permits
from . import values
from .changes import has_no_state
from .holder import Attributes, First, Form, Saved
from .owners import Owners, Place, slots_of

_MAX_DEPTH = 32  # An environment may have a dozen wrappers, inside a list of environments that has wrappers too.
_MAX_MEMBERS = 4096  # A container with more members than this is saved as a whole.
_MAX_OPENED = 50_000  # Any objects beyond this many are saved as a whole.
_MAX_INSPECTED_BYTES = 1 << 20  # A larger pickle is not checked in advance for whether a load would allow it.
# The objects of these packages have caches and other internals among their attributes, and are saved as a whole.
_CLOSED_PACKAGES = ("torch", "numpy", "pandas", "scipy")
# These packages of the standard library lead to state that lies outside this Python.
_OUTSIDE_PACKAGES = ("multiprocessing", "subprocess", "ctypes")


def with_plain_objects(objects: dict[str, Any]) -> dict[str, Any]:
    """Returns `objects` in a form that NamedState accepts, in which each plain object has become a NamedObject.

    The models, optimizers, loaders and the like inside a plain object are added under paths such as "agent.critic".
    """
    members = dict(members_in(objects))
    plain = {name: one for name, one in members.items() if is_plain_object(one)}
    plain.update({name: one.value for name, one in members.items() if _has_objects_beyond_pickle(one)})
    held = {id(one): one for one in plain.values()}
    others = [one for one in members.values() if needs_a_holder(one)]
    for name, value in plain.items():
        owners = _NamedOwners(name, value, held, others)
        members.update({name: NamedObject(name, owners), **owners.models})
        # What several objects share is saved with the first of them.
        held.update({id(one): one for one in owners.parents.values() if one is not value})
        others += owners.models.values()
    return members


def _has_objects_beyond_pickle(holder: Any) -> bool:
    """Returns whether a named list or dict has objects whose state only their attributes show.

    Such a container is treated as a plain object. Others are pickled, which also follows a population that changes.
    """
    if not isinstance(holder, (NamedList, NamedDict)):
        return False
    objects = [one for _, one in items_of(holder.plain_members()) if _is_open_class(type(one))]
    pickled = values.Inspector({}, ()).trial_pickle(objects)
    # The pickles of Gymnasium's class EzPickle have only the arguments of the constructor.
    return not pickled or b"ezpickle" in pickled


class _NamedOwners(Owners):
    """Walks one named object. Its root is the dict {name: object}, so that the object itself can be replaced too."""

    max_depth = _MAX_DEPTH

    def __init__(self, name: str, value: Any, held: dict[int, Any], others: list[Any]) -> None:
        self.root = {name: value}
        super().__init__({"": self.root}, dict(held), [package_of(type(value))])
        self._hold_with_data(others)
        del self._held[id(value)]
        if not (self.inspector.is_plain(value) or isinstance(value, values.MUTABLE) or self._has_members(value)):
            raise Unsupported(f"`{name}` is a {type(value).__name__}, whose state does not show in attributes; pass an "
                              "object with state_dict() and load_state_dict() in its place")
        found = {str(place): one for place, one in self.walk() if _is_named_by_itself(one)}
        self.models = {path: one for path, one in found.items() if id(one) not in self._held}
        self._hold_with_data(list(self.models.values()))

    def _hold_with_data(self, objects: list[Any]) -> None:
        """Holds the objects, and the data sets and samplers of the loaders among them, which those loaders restore."""
        self._hold(objects)
        for one in objects:
            loader = getattr(one, "loader", None) if package_of(type(one)) == "ddlaunch" else one
            if isinstance(loader, torch.utils.data.DataLoader):
                self._held.update({id(part): part for part in Loader(loader).parts.values()})

    def _has_members(self, value: Any) -> bool:
        kind = type(value)
        if len(self.parents) > _MAX_OPENED:
            return False
        if kind in (dict, list, tuple):
            if len(value) > _MAX_MEMBERS or not all(type(key) in (str, int) for key, _ in items_of(value)):
                return False
            return not self.inspector.is_plain(value) or any(_is_open_class(type(one)) for _, one in items_of(value))
        return _is_open_class(kind) and not has_state(value) and not has_no_state(value)

    def _is_foreign(self, value: Any) -> bool:
        if isinstance(value, (dict, collections.UserDict)) or has_state(value):
            return False
        return isinstance(value, torch.utils.data.DataLoader) or package_of(type(value)) in FRAMEWORKS


class NamedObject(Attributes):
    """The holder of one plain object. Its ranks decide alone, since they may have named different objects."""

    def __init__(self, name: str, owners: _NamedOwners) -> None:
        super().__init__(owners, lambda names: [names])
        self.name, self.root = name, owners.root
        self.permits = Permits.union([self.permits, Permits.of_program(owners.parents.values())])
        self._note_first_values()
        self._first_digest = digest_of([(str(place), one.summary) for place, one in self._first.items()])
        self._unrestored: list[str] = []

    def saved_members(self) -> list[Any]:
        """Returns the values inside the object that snapshots save, apart from those with holders of their own."""
        live = [one for _, one in self._owners.walk(self._opened) if not self._owners.is_held_elsewhere(one)]
        return [one for one in live if has_state(one) or not _is_stateless(one)]

    def capture_before_training(self) -> dict[str, Any]:
        """Returns only a digest, by which the ranks of a grown job find out whether they have built equal objects."""
        return {"": self._first_digest}

    def capture(self) -> dict[str, Any]:
        found = self._capture_all()
        for place in self._first.keys() - self._owners.visited:
            if place.parent in self._owners.parents:
                found[place] = Saved(Form.DELETED)
        unsaved = [str(place) for place, saved in found.items() if saved.form is Form.LOST]
        if unsaved:
            warn_on_this_rank(f"snapshots cannot hold {some_names(unsaved)}; if that has state which the training "
                              f"needs, give `{self.name}` a state_dict() and a load_state_dict()")
        self._note_loss(unsaved)
        return {**self._entries_of(found), LAYOUT: _world_size()}

    def follows_rank_0(self, key: str) -> bool:
        return key == LAYOUT

    def load(self, entries: dict[str, Any]) -> None:
        super().load(entries)
        self._unrestored = self.begin(entries[LAYOUT] != _world_size(), had_ended=False, closed=())
        self._note_loss([])

    def _note_loss(self, unsaved: list[str]) -> None:
        lost = sorted({*self._unrestored, *unsaved})
        self.loss = f"the snapshot does not bring back {some_names(lost)}" if lost else ""

    def _may_be_saved(self, value: Any) -> bool:
        is_ignored = self._owners.is_held_elsewhere(value) or _is_stateless(value)
        return not is_ignored and bool(self._inspector.trial_pickle(value))

    def _outline(self, value: Any) -> Any:
        if _is_stateless(value):  # Only a change to another function counts.
            return inspect.isroutine(value) and getattr(value, "__qualname__", "")
        with contextlib.suppress(Exception):  # An unusual object may raise when it is inspected.
            if pickled := self._inspector.trial_pickle(values.without_lambdas(value), with_checksums=True):
                return (zlib.crc32(pickled),)
        return super()._outline(value)

    def _save_reference(self, value: Any, first: First) -> Saved | None:
        if id(value) in self._owners.places:
            return super()._save_reference(value, first)
        return Saved(Form.LOST) if id(value) in self._inspector.held else None

    def _save_other(self, place: Place, value: Any, first: First) -> Saved | None:
        if _is_stateless(value):
            is_other_function = isinstance(first.summary, str) and first.summary != self._outline(value)
            return Saved(Form.LOST) if is_other_function else None
        if saved := super()._save_other(place, value, first):
            return saved
        return Saved(Form.LOST) if _may_hide_state(value) and not self._inspector.trial_pickle(value) else None

    def _can_save_other(self, value: Any) -> bool:
        pickled = self._inspector.trial_pickle(value)
        if not pickled or len(pickled) > _MAX_INSPECTED_BYTES:
            return bool(pickled)
        return self.permits.refusal(Inspection(pickled), is_saving=True) is None

    def _parents_to_restore(self, *_: Any) -> tuple[set[str], set[str]]:  # type: ignore[override]
        return set(self._opened), set()

    def _remember_for_repeat(self, _chosen: dict[Place, Saved]) -> None:
        """Keeps no copy, since a loop has no hooks that run twice."""


def _is_named_by_itself(value: Any) -> bool:
    """Returns whether an attribute gets the holder that it would get as a keyword of Training, as a model does.

    A generator does not, because objects often replace theirs.
    """
    if isinstance(value, (dict, list, tuple)) or random_state.is_generator(value):
        return False
    return has_state(value) if isinstance(value, torch.utils.data.DataLoader) else needs_a_holder(value)


def _is_open_class(kind: type) -> bool:
    """Returns whether the objects of a class have all their state in attributes."""
    if kind in (types.SimpleNamespace, argparse.Namespace):
        return True
    if issubclass(kind, (type, *values.ATOMS, *values.CONTAINERS)) or package_of(kind) in _CLOSED_PACKAGES:
        return False
    has_attributes = bool(kind.__dictoffset__ or slots_of(kind))
    is_of_python = is_in_standard_library(kind) and kind.__module__ != "__main__"
    return has_attributes and not is_of_python and not is_written_in_c(kind)


def _is_stateless(value: Any) -> bool:
    if isinstance(value, io.IOBase):  # A file that is being read has a position, whereas a log has no state.
        return value.closed or value.writable()
    return isinstance(value, functools.partial) or values.is_our_iterator(value) or has_no_state(value)


def _may_hide_state(value: Any) -> bool:
    """Returns whether a value that cannot be pickled may change unnoticed, as a simulator or an iterator does."""
    kind = type(value)
    if isinstance(value, collections.abc.Iterator) or package_of(kind) in _OUTSIDE_PACKAGES:
        return True
    return not is_in_standard_library(kind) and package_of(kind) != "torch"


def _world_size() -> int:
    return int(os.environ.get("WORLD_SIZE", "1"))
