"""The holders of everything that is no model, optimizer or engine."""
from __future__ import annotations

from typing import Any

import torch

from ..._lines import warn_once
from ..data import random_state
from .dummy_steps import DummySteps
from .flattening import FlatState
from .holder import LAYOUT, Holder, InPlace, Section
from .nesting import items_of, nested_in, refill_nested

_MAX_ENTRIES = 100  # a larger dict is one entry, since each costs time


def has_state(value: Any) -> bool:
    # Accelerate's wrapper has the methods even if they cannot work. Batches only forwards this attribute.
    value = getattr(value, "__dict__", {}).get("base_dataloader", value)
    has_methods = all(callable(getattr(value, name, None)) for name in ("state_dict", "load_state_dict"))
    return random_state.is_generator(value) or (has_methods and not isinstance(value, type))


def get_state(value: Any) -> Any:
    with DummySteps().undone():
        return random_state.get_state(value) if random_state.is_generator(value) else value.state_dict()


def set_state(value: Any, state: Any) -> None:
    if random_state.is_generator(value):
        random_state.set_state(value, state)
    else:
        value.load_state_dict(state)


class Stateful(Holder):
    """An object with state_dict() and load_state_dict()."""

    def __init__(self, name: str, value: Any) -> None:
        super().__init__(name, value)
        self.fixed_size_cause = getattr(value, "fixed_size_cause", None)
        self.resizes_itself = hasattr(value, "load_resized")
        self.permits.allows_anything = getattr(value, "unpickles_anything", False) is True
        is_loader = isinstance(value, torch.utils.data.DataLoader)  # its state_dict() may start its workers
        if is_loader and not self.resizes_itself:
            self.fixed_size_cause = f"the position of the loader `{name}`"
        if is_loader or self.resizes_itself:
            self.section, self.is_inspected = Section.VARYING, False

    def capture(self) -> dict[str, Any]:
        return {"": self.value.state_dict()}

    def capture_before_training(self) -> dict[str, Any]:
        try:
            return super().capture_before_training()
        except Exception:  # some objects have no state before their first use
            return {}

    def load(self, entries: dict[str, Any]) -> None:
        self.value.load_state_dict(entries[""])

    def load_resized(self, entries: dict[str, Any]) -> None:
        self.value.load_resized(entries[""])

    def may_be_weight(self, dtype: str, dimensions: int, is_trainable: bool) -> bool:
        """A state_dict() detaches the weights, so that they look like any other array of floats."""
        return is_trainable or ("float" in dtype and dimensions > 0 and not self.resizes_itself)


class Generator(Holder):
    """A random generator of PyTorch, NumPy or Python."""

    kind = "a random generator"

    def capture(self) -> dict[str, Any]:
        return {"": get_state(self.value)}

    def load(self, entries: dict[str, Any]) -> None:
        set_state(self.value, entries[""])

    def branch(self, step: int, rank: int) -> None:
        """Turns the present stream into one that no other rank has."""
        random_state.branch_generator(self.value, step, rank)


class BareTensor(Holder):
    """A tensor or an array that the program changes in place."""

    kind = "a tensor"

    def capture(self) -> dict[str, Any]:
        return {"": self.value}

    def in_place(self, _key: str) -> InPlace:
        return InPlace.ALWAYS

    def load(self, entries: dict[str, Any]) -> None:
        if entries[""] is self.value:
            return
        if isinstance(self.value, torch.Tensor):
            self.value.detach().copy_(entries[""])
        elif self.value.flags.writeable:
            self.value[...] = entries[""]


class Container(Holder):
    """The base of the holders of several values. The members in `skipped`, such as a model, have holders of their own.

    The layout has the paths of the nested containers that the program has replaced. The others are loaded in place."""

    def __init__(self, name: str, value: Any, skipped: dict[Any, Any]) -> None:
        super().__init__(name, value)
        self._skipped = skipped
        self._first_ids = {path: id(one) for path, one in nested_in(self.plain_members())}

    def follow_replacements(self, holders: list[Holder]) -> None:
        """Points a member's holder to the object that has taken the member's place, or warns if that cannot be done."""
        members = dict(items_of(self._members())) if self._skipped else {}
        for key, known in self._skipped.items():
            name, present = f"{self.name}.{key}", members.get(key)
            if present is known:
                continue
            holder = next((one for one in holders if one.name == name), None)
            if isinstance(holder, (Stateful, Generator)) and type(present) is type(known):
                holder.value = self._skipped[key] = present
            else:
                self.loss = f"`{name}` was replaced, but snapshots still hold the earlier object"
                warn_once(f"{self.loss}; change it in place")

    def capture(self) -> dict[str, Any]:
        members = self.plain_members()
        nested = nested_in(members) if self._first_ids else ()
        replaced = [path for path, one in nested if self._first_ids.get(path, id(one)) != id(one)]
        return {**self._entries_of(members), LAYOUT: replaced}

    def load(self, entries: dict[str, Any]) -> None:
        members = entries.get("", {key: one for key, one in entries.items() if key != LAYOUT})
        refill_nested(self.plain_members(), members, set(entries.get(LAYOUT, ())))
        self._assign(members)

    def may_be_weight(self, _dtype: str, _dimensions: int, is_trainable: bool) -> bool:
        return is_trainable

    def _members(self) -> Any:
        return self.value

    def plain_members(self) -> Any:
        return {key: one for key, one in self._members().items() if key not in self._skipped}

    def _entries_of(self, members: Any) -> dict[str, Any]:
        return {"": members}

    def _assign(self, members: Any) -> None:
        raise NotImplementedError


class NamedList(Container):
    kind = "a list"

    def plain_members(self) -> Any:
        return [None if number in self._skipped else one for number, one in enumerate(self.value)]

    def _assign(self, members: Any) -> None:
        self.value[:] = [self._skipped.get(number, one) for number, one in enumerate(members)]


class NamedDict(Container):
    kind = "a dict"

    def _entries_of(self, members: Any) -> dict[str, Any]:
        has_names = all(type(key) is str and key.isidentifier() for key in members)
        return members if has_names and len(members) <= _MAX_ENTRIES else {"": members}

    def _assign(self, members: Any) -> None:
        for key in self.value.keys() - members.keys() - set(self._skipped):
            del self.value[key]
        for key, member in members.items():
            self.value[key] = self._skipped.get(key, member)


class NamedFields(Container):
    def _members(self) -> Any:
        return self.value.state_dict()

    def _assign(self, members: Any) -> None:
        self.value.load_state_dict(members)


def names_with_state(states: list[FlatState]) -> list[str]:
    """Leaves out each name for which the program has passed None, as it does where only other ranks have the object."""
    return [state.holder.name for state in states
            if not (isinstance(state.holder, NamedFields) and _is_none(state.holder.name, state.entries[""]))]


def _is_none(name: str, members: dict[str, Any]) -> bool:
    return members.keys() == {name} and members[name] is None


class Attribute(Holder):
    """One attribute of another package's object."""

    def __init__(self, name: str, value: Any, attribute: str) -> None:
        super().__init__(f"{name}.{attribute}", value)
        self._attribute = attribute

    def capture(self) -> dict[str, Any]:
        return {"": getattr(self.value, self._attribute)}

    def load(self, entries: dict[str, Any]) -> None:
        setattr(self.value, self._attribute, entries[""])


class CallerValues(Holder):
    """The values that are passed to NamedState.take(). They are handed back, and not loaded into anything."""

    section = Section.VARYING

    def __init__(self, unpickles_anything: bool) -> None:
        super().__init__(".own", None)
        self.permits.allows_anything = unpickles_anything
