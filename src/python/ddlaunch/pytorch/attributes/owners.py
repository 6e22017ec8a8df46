"""Finds the attributes of objects, such as a trainer and its callbacks, and the models among them."""
from __future__ import annotations

import collections
import contextlib
import os
import re
import types
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

import torch

from ..state.classes import package_of
from ..state.discovery import core_of, find_holders
from ..state.holder import Unsupported, is_a
from ..state.model import has_flat_parameters
from ..state.nesting import MAX_DEPTH, items_of
from ..state.objects import has_state
from . import values

# This matches the attributes that DeepSpeed ZeRO-3's hooks set on each layer.
DEEPSPEED_ATTRIBUTE = re.compile(r"ds_|applied_pre_backward|id$")
_MAX_WATCHED_ELEMENTS = 1 << 20
_MAX_MEMBERS = 64  # A trainer's container with more members than this is saved as a whole or not at all.


class Place(NamedTuple):
    """Identifies an attribute of an object, or a member of a container."""

    parent: str  # The path of the object or container that has the attribute, such as "Average.meters".
    key: Any

    def __str__(self) -> str:
        return f"{self.parent}.{self.key}" if self.parent else str(self.key)


class Opened(NamedTuple):
    """Describes an object or a container whose members are saved one by one, without keeping it alive."""

    kind: type
    identity: int
    keys: frozenset[Any]  # The keys of a container. It is empty for another object.

    @staticmethod
    def of(value: Any) -> Opened:
        keys = (key for key, _ in items_of(value)) if type(value) in (dict, list, tuple) else ()
        return Opened(type(value), id(value), frozenset(keys))


class Owners:
    """Walks the attributes of the objects in `roots`, and of the objects nested in them. A subclass says how far.

    `held` has the objects that the snapshot saves in another way, by id.
    """

    max_depth = MAX_DEPTH
    trainer_name: str | None = None

    def __init__(self, roots: dict[str, Any], held: dict[int, Any], packages: Collection[str]) -> None:
        self._roots, self._held = roots, held
        self.inspector = values.Inspector(held, packages)
        self.parents: dict[str, Any] = {}  # The objects whose members the last walk() has visited, by path.
        self.places: dict[int, Place] = {}  # The place of each of those objects by its id, except for the roots.
        self.visited: set[Place] = set()  # All places that the last walk() has come across.
        # The model layers whose plain data is saved and restored, by path. watched() fills this dict.
        self.layers: dict[str, Any] = {}
        # The further models that were found in attributes, by path. The caller must save these too.
        self.models: dict[str, Any] = {}

    def walk(self, opened: dict[str, Opened] | None = None) -> Iterator[tuple[Place, Any]]:
        """Yields each attribute of the owners with its value, and descends into nested objects.

        `opened` may describe each object that an earlier walk descended into, by its path. This walk then descends into
        only those.
        """
        self.parents, self.places, self.visited = dict(self._roots), {}, set()
        for name, owner in self._roots.items():
            yield from self._walk(name, owner, opened, self.max_depth)

    def watched(self) -> Iterator[tuple[Place, dict[str, Any]]]:
        """Yields the values that are only watched for changes, each as its place and the dict that holds it."""
        return iter(())

    def parent_of(self, place: Place) -> Any:
        return self.parents.get(place.parent, self.layers.get(place.parent))

    def value_at(self, place: Place) -> Any:
        parent = self.parent_of(place)
        if isinstance(parent, (dict, list, tuple)):
            return dict(items_of(parent)).get(place.key)
        return getattr(parent, place.key, None)

    def assign(self, place: Place, value: Any) -> None:
        parent = self.parent_of(place)
        if isinstance(parent, list) and place.key == len(parent):
            parent.append(value)
        elif isinstance(parent, (dict, list)):
            parent[place.key] = value
        else:
            setattr(parent, place.key, value)

    def is_held_elsewhere(self, value: Any) -> bool:
        is_walked = id(value) in self.places or any(value is one for one in self._roots.values())
        return is_walked or id(value) in self._held or self._is_foreign(value)

    def _hold(self, value: Any) -> None:
        """Notes that the snapshot has this object and its parts already, so that no attribute saves them again."""
        if isinstance(value, (tuple, list)):
            for member in value:
                self._hold(member)
        elif isinstance(value, torch.nn.Module):
            self._held.update({id(one): one for one in (*value.modules(), *value.parameters(), *value.buffers())})
        elif value is not None:
            parameters = [one for group in getattr(value, "param_groups", ()) for one in group["params"]]
            self._held.update({id(one): one for one in (value, core_of(value), *parameters)})
        # A DeepSpeed engine or a framework's optimizer wrapper contains the real optimizer.
        if values.is_of_a_framework(value):
            self._hold(getattr(value, "optimizer", None))

    def _walk(self, path: str, parent: Any, opened: dict[str, Opened] | None,
              depth: int) -> Iterator[tuple[Place, Any]]:
        self.parents[path] = parent
        for key, value in self._members_of(parent).items():
            place = Place(path, key)
            self.visited.add(place)
            if opened is None:
                is_opened = depth > 0 and self._has_members(value)
            else:
                is_opened = str(place) not in self._roots and self._stays_open(opened.get(str(place)), value)
            if is_opened and not self.is_held_elsewhere(value):
                self.places[id(value)] = place
                yield from self._walk(str(place), value, opened, depth - 1)
            else:
                yield place, value

    def _stays_open(self, first: Opened | None, value: Any) -> bool:
        """Returns whether the members of `value` are still to be loaded one by one into the object that `first` was.

        Once the program has replaced that object or changed its keys, the value is saved as a whole if it is plain. The
        first object may serve elsewhere, and must then keep its own members.
        """
        if first is None or first.kind is not type(value):
            return False
        present = Opened.of(value)
        if present == first:
            return True
        is_saved_whole = self.inspector.is_plain(value) and self.inspector.trial_pickle(value)
        return first.keys <= present.keys and not is_saved_whole

    def _members_of(self, parent: Any) -> dict[Any, Any]:
        if type(parent) in (dict, list, tuple):
            return dict(items_of(parent))
        kind: Any = type(parent)
        inherited = values.inherited_names(kind)
        members = {name: one for name, one in getattr(parent, "__dict__", {}).items() if name not in inherited}
        members.update({name: getattr(parent, name) for name in slots_of(kind) if hasattr(parent, name)})
        if isinstance(parent, torch.nn.Module) and id(parent) not in self._held:
            members.update({**parent._modules, **parent._parameters, **parent._buffers})
        return members

    def _has_members(self, value: Any) -> bool:
        """Returns whether the value is not saved as a whole, but may have members that can be saved one by one."""
        raise NotImplementedError

    def _is_foreign(self, value: Any) -> bool:
        """Returns whether the value belongs to a framework, which takes care of its state."""
        raise NotImplementedError


class TrainerOwners(Owners):
    """Walks the attributes of the owners: the trainer, which must come first, and objects such as its callbacks.

    `objects` is the state that the caller already saves. On a resume, `saved_models` has the paths of the further
    models in the snapshot, and only those are taken. Otherwise it is None.
    """

    def __init__(self, owners: list[Any], objects: dict[str, Any], saved_models: Collection[str] | None) -> None:
        held = {id(one): one for one in owners if one is not None}
        roots: dict[str, Any] = {}
        for owner in held.values():
            name = type(owner).__name__
            while name in roots:
                name += "'"
            if not values.is_of_a_framework(owner) or is_a(owner, "transformers.trainer", "Trainer"):
                roots[name] = owner
        super().__init__(roots, held, [package_of(type(one)) for one in roots.values()])
        self._hold(tuple(objects.values()))
        self._trained, self._trainer, self.trainer_name = objects.get("model"), owners[0], type(owners[0]).__name__
        for place, value in self.walk():
            if self.is_separate_model(value) and (saved_models is None or str(place) in saved_models):
                with contextlib.suppress(Unsupported):
                    find_holders({str(place): value}, int(os.environ.get("WORLD_SIZE", "1")))
                    self.models[str(place)] = value
                    self._hold(value)
        self._roots.update({path: one for path, one in self.models.items() if self.inspector.is_user_object(one)})

    def watched(self) -> Iterator[tuple[Place, dict[str, Any]]]:
        """Yields the trainer's numeric arguments, and the layers' numbers and tensors outside state_dict().

        Those often belong to a cache. A resume reports the ones that had changed and are not restored.
        """
        arguments = getattr(getattr(self._trainer, "args", None), "__dict__", {})
        yield from ((Place("args", key), arguments) for key, one in arguments.items() if type(one) in (int, float))
        trained = {} if self._trained is None else {"model": self._trained}
        for name, model in {**trained, **self.models}.items():
            # With flat parameters, tensors are not watched: FSDP puts views into the layers and converts their buffers.
            has_views = has_flat_parameters(model)
            for path, layer in core_of(model).named_modules(prefix=name):
                if package_of(type(layer)) == "deepspeed" or is_a(layer, "torchmetrics", "Metric"):
                    continue
                is_walked = any(layer is one for one in self.parents.values())
                is_own = any(map(self.inspector.is_user_class, type(layer).__mro__))
                if not is_walked and (is_own or type(layer).__module__.startswith("torch.nn.modules.")):
                    self.layers[path] = layer
                tables = dict.fromkeys(() if is_walked else vars(layer), vars(layer))
                tables.update(dict.fromkeys(layer._non_persistent_buffers_set, layer._buffers))
                for key, table in tables.items():
                    value: Any = None if DEEPSPEED_ATTRIBUTE.match(key) else table.get(key)
                    is_tensor = type(value) is torch.Tensor and not value.requires_grad and not has_views
                    if type(value) in (int, float) or (is_tensor and value.numel() <= _MAX_WATCHED_ELEMENTS):
                        yield Place(path, key), table

    def is_separate_model(self, value: Any) -> bool:
        if not isinstance(value, torch.nn.Module) or id(value) in self._held:
            return False
        tensors = [*value.parameters(), *value.buffers()]
        return bool(tensors) and self._held.keys().isdisjoint(map(id, tensors))

    def _has_members(self, value: Any) -> bool:
        if isinstance(value, torch.nn.Module):
            return not self.is_separate_model(value)
        if type(value) in (dict, list, tuple):
            is_small = len(value) <= _MAX_MEMBERS and all(type(key) in (str, int) for key, _ in items_of(value))
            return is_small and self.inspector.parts_of(value) is None
        return self.inspector.is_user_object(value) and not has_state(value)

    def _is_foreign(self, value: Any) -> bool:
        return values.is_of_a_framework(value) and not isinstance(value, (torch.nn.Module, collections.UserDict))


def slots_of(kind: type) -> list[str]:
    declaring = [vars(base) for base in kind.__mro__ if "__slots__" in vars(base)]
    return [name for members in declaring for name, one in members.items() if type(one) is types.MemberDescriptorType]
