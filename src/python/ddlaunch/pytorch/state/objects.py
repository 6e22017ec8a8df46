"""Defines the holders that save and load all objects other than models, optimizers and DeepSpeed engines."""
from __future__ import annotations

from typing import Any

import torch

from ..._lines import warn_once
from ..data import random_state
from ..data.bare import state_owner
from .dummy_steps import DummySteps
from .flattening import FlatState
from .holder import LAYOUT, Holder, InPlace, Section
from .nesting import items_of, nested_in, refill_nested

# A dict with more items is saved as a single entry, since each separate entry makes a snapshot slower.
_MAX_ENTRIES = 100


def has_state(value: Any) -> bool:
    # Accelerate's loader wrapper has both methods even if the loader inside does not, so the inner loader is tested.
    # The lookup uses __dict__, because ddlaunch.Batches would forward `base_dataloader` to the loader that it wraps.
    try:
        value = getattr(value, "__dict__", {}).get("base_dataloader", value)
        has_methods = all(callable(getattr(value, name, None)) for name in ("state_dict", "load_state_dict"))
    except Exception:  # A class that looks up its attributes in a dict may raise KeyError.
        return False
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
    """Saves and loads any object that has state_dict() and load_state_dict()."""

    def __init__(self, name: str, value: Any) -> None:
        super().__init__(name, value)
        self.fixed_size_cause = getattr(value, "fixed_size_cause", None)
        self.resizes_itself = hasattr(value, "load_resized")
        self.permits.allows_anything = getattr(value, "unpickles_anything", False) is True
        # A loader's state_dict() may start its worker processes, so it is not called before the training.
        is_loader = isinstance(value, torch.utils.data.DataLoader)
        if is_loader and not self.resizes_itself:
            self.fixed_size_cause = f"the position of the loader `{name}`"
        if is_loader or self.resizes_itself:
            self.section, self.is_inspected = Section.VARYING, False

    def capture(self) -> dict[str, Any]:
        return {"": state_owner(self.value).state_dict()}

    def capture_before_training(self) -> dict[str, Any]:
        try:
            return super().capture_before_training()
        except Exception:  # some objects have no state before their first use
            return {}

    def follow(self, value: Any) -> bool:
        # The position of a loader would not fit the loader that it has replaced.
        fits = type(value) is type(self.value) and self.is_inspected
        self.value = value if fits else self.value
        return fits

    def load(self, entries: dict[str, Any]) -> None:
        state_owner(self.value).load_state_dict(entries[""])

    def load_resized(self, entries: dict[str, Any]) -> None:
        self.value.load_resized(entries[""])

    def may_be_weight(self, dtype: str, dimensions: int, is_trainable: bool) -> bool:
        """Treats any floating-point array as a possible weight, unless the object has its own load_resized().

        A state_dict() detaches its weights, so they cannot be told apart from other arrays.
        """
        return is_trainable or ("float" in dtype and dimensions > 0 and not self.resizes_itself)


class Generator(Holder):
    """Saves and loads a random generator of PyTorch, NumPy or Python."""

    kind = "a random generator"

    def capture(self) -> dict[str, Any]:
        return {"": get_state(self.value)}

    def load(self, entries: dict[str, Any]) -> None:
        set_state(self.value, entries[""])


class BareTensor(Holder):
    """Saves and loads a single tensor or NumPy array, which the program changes in place."""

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
    """The base class of the holders of lists, dicts and Fields.

    The members in `skipped`, such as a model, are not saved here, because they have holders of their own. The LAYOUT
    entry lists the paths of the nested containers that the program has replaced since the start. All other nested
    containers are loaded in place.
    """

    def __init__(self, name: str, value: Any, skipped: dict[Any, Any]) -> None:
        super().__init__(name, value)
        self._skipped = skipped
        self._first_ids = {path: id(one) for path, one in nested_in(self.plain_members())}

    def follow_replacements(self, holders: list[Holder]) -> None:
        """Handles members with their own holders that the program has replaced with other objects.

        The member's holder is pointed to the new object if possible. Otherwise a warning is printed.
        """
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


class AssignedValues(NamedDict):
    """Holds the values that the program has assigned in place of named tensors, arrays, containers and generators.

    They are loaded as new objects. The objects that they have replaced keep their own holders, and their own values.
    """

    is_inspected, is_optional = False, True

    def __init__(self) -> None:
        super().__init__(".assigned", {}, {})


def names_with_state(states: list[FlatState]) -> list[str]:
    """Returns the names of the objects that this rank has.

    A name is left out if the program has passed None for it, which means that only other ranks have that object.
    """
    return [state.holder.name for state in states
            if not (isinstance(state.holder, NamedFields) and _is_none(state.holder.name, state.entries[""]))]


def _is_none(name: str, members: dict[str, Any]) -> bool:
    return members.keys() == {name} and members[name] is None


class Attribute(Holder):
    """Saves and loads a single attribute of an object from another package, such as Accelerator.step."""

    def __init__(self, name: str, value: Any, attribute: str) -> None:
        super().__init__(f"{name}.{attribute}", value)
        self._attribute = attribute

    def capture(self) -> dict[str, Any]:
        return {"": getattr(self.value, self._attribute)}

    def load(self, entries: dict[str, Any]) -> None:
        setattr(self.value, self._attribute, entries[""])


class CallerValues(Holder):
    """The holder for the extra values that a caller passes to NamedState.take().

    They are not loaded into any object. NamedState.own_values() returns them to the caller.
    """

    section = Section.VARYING

    def __init__(self) -> None:
        super().__init__(".own", None)

    @property
    def title(self) -> str:
        return "the training's counters, logs and position in the data"
