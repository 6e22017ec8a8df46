"""Tells by its type whether an attribute holds plain data, and compares and refills such data."""
from __future__ import annotations

import collections
import contextlib
import datetime
import dis
import enum
import functools
import inspect
import io
import operator
import pathlib
import pickle
import struct
import sys
import sysconfig
import types
import zlib
from collections.abc import Collection, Iterable
from typing import Any

import torch

from ..state.checksums import checksum_or_random, digest_of
from ..state.holder import is_a
from ..state.tensors import has_own_memory, local_of
from ..traits import is_array

_FRAMEWORKS = {"transformers", "accelerate", "deepspeed", "datasets", "lightning", "lightning_fabric",
               "pytorch_lightning", "ddlaunch"}
# Attributes that the frameworks set on the program's modules: a wrapped `forward`, and two counters of ZeRO-3's hooks.
_ASSIGNED_FROM_OUTSIDE = ("forward", "ds_grads_remaining", "applied_pre_backward_ref_cnt")
_STANDARD_LIBRARY = sysconfig.get_path("stdlib")
_STORE_ATTR = dis.opmap["STORE_ATTR"]
MAX_VALUES = 100_000  # data with more values than this is not saved, and is read no further
MUTABLE = (dict, list, set, collections.deque)
_CONTAINERS = (*MUTABLE, tuple, frozenset)
_BUILT_IN_ATOMS = {type(None), bool, int, float, complex, str, bytes}
_ATOMS = (*_BUILT_IN_ATOMS, range, enum.Enum, torch.dtype, torch.device, pathlib.PurePath, datetime.date,
          datetime.timedelta)


def package_of(kind: type) -> str:
    return str(kind.__module__).partition(".")[0]


def is_of_a_framework(value: Any) -> bool:
    """The frameworks save their own objects, and the adapters keep the position in the data."""
    data = torch.utils.data
    is_data = isinstance(value, (data.Dataset, data.DataLoader, data.Sampler))
    return is_data or package_of(type(value)) in _FRAMEWORKS


@functools.lru_cache(maxsize=256)
def inherited_names(kind: Any) -> set[str]:
    """The attributes that PyTorch and the frameworks assign, in a class's bases or from outside."""
    names = {*vars(torch.nn.Module()), *_ASSIGNED_FROM_OUTSIDE} if issubclass(kind, torch.nn.Module) else set()
    for base in kind.__mro__:
        for member in vars(base).values() if package_of(base) in _FRAMEWORKS else ():
            names |= assigned_names(member.fset if isinstance(member, property) else member)
    return names


def assigned_names(function: Any) -> set[str]:
    """The attributes that a function assigns. Empty for any other value."""
    code = getattr(inspect.unwrap(function), "__code__", None) if inspect.isfunction(function) else None
    if code is None:
        return set()
    # Each instruction is an operation and one byte of its argument. dis.get_instructions() is far slower.
    names, argument = set(), 0
    for operation, byte in struct.iter_unpack("BB", code.co_code):
        if operation == _STORE_ATTR:
            names.add(code.co_names[argument | byte])
        argument = (argument | byte) << 8 if operation == dis.EXTENDED_ARG else 0
    return names


@functools.lru_cache(maxsize=256)
def chooses_its_state(kind: Any) -> bool:
    """Whether the program has given a callback or a data module a method that tells its framework what to save."""
    is_exportable = any(base.__name__ == "ExportableState" for base in kind.__mro__)
    own = [vars(base) for base in kind.__mro__ if package_of(base) not in {*_FRAMEWORKS, "torch"}]
    has_method = any(("state" if is_exportable else "state_dict") in members for members in own)
    return has_method and not issubclass(kind, torch.nn.Module)


def shape_of(array: Any) -> Any:
    """Returns None if the array has no shape, as with a nested tensor or a lazy one that is not initialized."""
    with contextlib.suppress(Exception):
        return array.shape
    return None


def arrays_in(parts: list[Any]) -> list[Any]:
    return [one for one in parts if type(one) not in _BUILT_IN_ATOMS and is_array(one)]


def are_scalars(parts: list[Any]) -> bool:
    return all(size == 1 for one in arrays_in(parts) for size in one.shape)


def fingerprint(parts: list[Any]) -> int:
    return digest_of([_checksum(one) if type(one) not in _BUILT_IN_ATOMS and is_array(one) else one for one in parts])


def _checksum(array: Any) -> int:
    return checksum_or_random(local_of(array)) if isinstance(array, torch.Tensor) else zlib.crc32(array.ravel().data)


def without_lambdas(value: Any) -> Any:
    """Drops each defaultdict's factory that cannot be pickled. refill() uses the restarted program's factory."""
    has_lambda = "<" in getattr(getattr(value, "default_factory", None), "__qualname__", "")
    if not has_lambda and type(value) is not dict:
        return value
    members = {key: without_lambdas(one) for key, one in value.items()}
    if has_lambda:
        return collections.defaultdict(None, members)
    return value if _are_identical(members.values(), value.values()) else members


def _are_identical(some: Iterable[Any], others: Iterable[Any]) -> bool:
    return all(map(operator.is_, some, others))


def keep_settings(saved: Any, first: Any, present: Any) -> None:
    """Puts into the dict `saved` what the program now has under the keys that the training has not touched.

    `first` is that dict as the saved training began with it."""
    if not all(isinstance(one, dict) for one in (saved, first, present)):
        return
    for key, value in present.items():
        if key not in first:
            saved.setdefault(key, value)
        elif isinstance(first[key], dict):
            keep_settings(saved.get(key), first[key], value)
        elif key in saved and repr(saved[key]) == repr(first[key]) != "[]":  # other data may refer to a new empty list
            saved[key] = value


class Refill:
    """Puts saved data into the program's containers. What was one object in the saved data stays one object."""

    def __init__(self) -> None:
        self._targets: dict[int, tuple[Any, Any]] = {}  # each saved container and the one that gets its data, by id
        self._taken: set[int] = set()  # the ids of the latter

    def target_of(self, present: Any, saved: Any) -> Any:
        """Returns the container that gets the saved one's data. The first call for `saved` decides that."""
        if id(saved) not in self._targets:
            fits = type(present) is type(saved) and id(present) not in self._taken
            target = present if fits else saved
            self._targets[id(saved)] = saved, target
            self._taken.add(id(target))
        return self._targets[id(saved)][1]

    def fill(self, present: Any, saved: Any, with_tensors: bool) -> Any:
        """Returns `present` with the data of `saved`, or `saved` if that does not fit into it."""
        if type(saved) is tuple:
            members = self._members(present, saved, with_tensors)
            return next((one for one in (present, saved) if _is_tuple_of(one, members)), tuple(members))
        if isinstance(saved, MUTABLE):
            return self._fill_container(self.target_of(present, saved), saved, with_tensors)
        is_alike = with_tensors and is_array(saved) and type(present) is type(saved)
        if not is_alike or (present.shape, present.dtype) != (saved.shape, saved.dtype):
            return saved
        with torch.no_grad():
            local_of(present)[...] = local_of(saved)
        return present

    def _fill_container(self, target: Any, saved: Any, with_tensors: bool) -> Any:
        if target is saved and getattr(saved, "default_factory", dict) is None:
            raise TypeError("the program has no defaultdict here")
        earlier = {} if target is saved else target
        members: Any
        if isinstance(saved, dict):
            find = earlier.__getitem__ if getattr(earlier, "default_factory", None) else earlier.get
            members = {key: self.fill(find(key), one, with_tensors) for key, one in saved.items()}
            is_done = target is saved and _are_identical(members.values(), saved.values())
        else:
            members = self._members(earlier, saved, with_tensors)
            is_done = target is saved and _are_identical(members, saved)
        if not is_done:
            target.clear()
            (target.update if isinstance(saved, (dict, set)) else target.extend)(members)
        return target

    def _members(self, present: Any, saved: Any, with_tensors: bool) -> list[Any]:
        earlier = dict(enumerate(present)) if isinstance(present, (list, tuple)) else {}
        return [self.fill(earlier.get(number), one, with_tensors) for number, one in enumerate(saved)]


def _is_tuple_of(value: Any, members: list[Any]) -> bool:
    return type(value) is tuple and len(value) == len(members) and _are_identical(value, members)


class Inspector:
    """`held` has the objects that a snapshot holds elsewhere, by id. `packages` count as the program's own."""

    def __init__(self, held: dict[int, Any], packages: Collection[str]) -> None:
        self.held, self._packages = held, set(packages) - _FRAMEWORKS

    def is_user_object(self, value: Any) -> bool:
        """Whether it is an object of one of the program's classes, whose attributes are examined too."""
        kind = type(value)
        if not kind.__dictoffset__ or isinstance(value, (type, *_ATOMS, *_CONTAINERS)) or is_array(value):
            return False
        return self.is_user_class(kind)

    def is_user_class(self, kind: type) -> bool:
        path = getattr(sys.modules.get(kind.__module__), "__file__", None)
        is_installed = not path or "-packages/" in path or path.startswith(_STANDARD_LIBRARY)
        return not is_installed or package_of(kind) in self._packages or kind is types.SimpleNamespace

    def parts_of(self, value: Any) -> list[Any] | None:
        """The numbers, texts and tensors that a value consists of, or None if it is not plain data or too large."""
        parts: list[Any] = []
        try:
            self._add_parts(value, parts)
        except Exception:  # beside the errors below, a cycle or an odd object may raise anything
            return None
        return parts

    def is_too_large(self, value: Any) -> bool:
        try:
            self._add_parts(value, [])
        except Exception as error:
            return isinstance(error, OverflowError)
        return False

    def _add_parts(self, value: Any, parts: list[Any]) -> None:
        if id(value) in self.held or (type(value) is int and value in self.held):  # an id() is valid in one process
            raise TypeError
        if isinstance(value, _CONTAINERS):
            if len(parts) + len(value) > MAX_VALUES:
                raise OverflowError
            parts.append(len(value))
            members = value.items() if isinstance(value, dict) else value
            if _BUILT_IN_ATOMS.issuperset(map(type, members)) and self.held.keys().isdisjoint(members):
                parts += members  # this is far quicker for a long history
                return
            for member in members:
                self._add_parts(member, parts)
        elif isinstance(value, _ATOMS) or is_a(value, "numpy", "generic") or _is_readable_array(value):
            parts.append(value)
        elif isinstance(value, torch.nn.Module):
            raise TypeError
        elif isinstance(value, collections.UserDict) or (self.is_user_object(value) and not is_of_a_framework(value)):
            self._add_parts(vars(value), parts)
        else:
            raise TypeError

    def pickled_size(self, value: Any) -> int:
        """Returns 0 if the value cannot be pickled without an object that is held elsewhere. It reads no tensor."""
        file = io.BytesIO()
        try:
            _TrialPickler(file, self.held).dump(value)
        except Exception:
            return 0
        return file.tell()


def _is_readable_array(value: Any) -> bool:
    if isinstance(value, torch.Tensor):
        local = local_of(value)
        if not has_own_memory(local) or hasattr(value, "ds_id"):
            return False
        return bool(local.untyped_storage().size() or not local.numel())  # FSDP frees the memory under its tensors
    return is_array(value) and type(value).__name__ == "ndarray" and value.dtype.kind in "biufc"


class _TrialPickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, held: dict[int, Any]) -> None:
        super().__init__(file, protocol=4)
        self.held = held

    def reducer_override(self, value: Any) -> Any:
        if id(value) in self.held:
            raise TypeError
        return (int, ()) if is_array(value) else NotImplemented
