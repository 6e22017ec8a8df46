"""Recognizes plain data, computes its fingerprints, and copies saved data back into the program's containers.

Plain data means numbers, strings, tensors and similar values, and containers of them.
"""
from __future__ import annotations

import collections
import contextlib
import datetime
import dis
import enum
import functools
import gc
import inspect
import io
import itertools
import operator
import pathlib
import pickle
import types
import zlib
from collections.abc import Collection, Iterable
from typing import Any

import torch

from ..state.checksums import checksum_or_random, digest_of
from ..state.classes import FRAMEWORKS, is_installed, package_of
from ..state.holder import is_a
from ..state.tensors import has_own_memory, local_of
from ..traits import is_array

# Attributes that the frameworks set on the program's modules: a wrapped `forward`, and two counters of ZeRO-3's hooks.
_ASSIGNED_FROM_OUTSIDE = ("forward", "ds_grads_remaining", "applied_pre_backward_ref_cnt")
MAX_VALUES = 100_000  # The inspection of an attribute stops at this many values. A larger one has no fingerprint.
MUTABLE = (dict, list, set, collections.deque)
CONTAINERS = (*MUTABLE, tuple, frozenset)
_BUILT_IN_ATOMS = {type(None), bool, int, float, complex, str, bytes}
ATOMS = (*_BUILT_IN_ATOMS, range, enum.Enum, torch.dtype, torch.device, pathlib.PurePath, datetime.date,
         datetime.timedelta)


def is_of_a_framework(value: Any) -> bool:
    """Returns whether the value is an object of a training framework, or a dataset, loader or sampler.

    These are not saved as attributes: the frameworks save their own objects, and the adapters save the data position.
    """
    data = torch.utils.data
    is_data = isinstance(value, (data.Dataset, data.DataLoader, data.Sampler))
    return is_data or package_of(type(value)) in FRAMEWORKS


@functools.lru_cache(maxsize=256)
def inherited_names(kind: Any) -> set[str]:
    """Returns the names of the attributes that PyTorch or a framework, not the program, sets on objects of a class."""
    names = {*vars(torch.nn.Module()), *_ASSIGNED_FROM_OUTSIDE} if issubclass(kind, torch.nn.Module) else set()
    for base in kind.__mro__:
        for member in vars(base).values() if package_of(base) in FRAMEWORKS else ():
            names |= assigned_names(member.fset if isinstance(member, property) else member, only_of_self=True)
    return names


def assigned_names(function: Any, only_of_self: bool = False) -> set[str]:
    """Returns the names of the attributes that a function's bytecode assigns, or an empty set for a non-function.

    With `only_of_self`, only those of its first argument count: `self.epoch = 0` does, but `self.state.epoch = 0` not.
    """
    code = getattr(inspect.unwrap(function), "__code__", None) if inspect.isfunction(function) else None
    if code is None:
        return set()
    return {name for name, owner in _assignments_in(code) if not only_of_self or owner in code.co_varnames[:1]}


@functools.lru_cache(maxsize=1024)
def _assignments_in(code: types.CodeType) -> list[tuple[str, str]]:
    """Returns the name of each attribute that `code` assigns, with the variable that owns it, or "" if none does."""
    # Disassembling is slow, so look for the opcode first. Each instruction is an opcode byte and an argument byte.
    if dis.opmap["STORE_ATTR"] not in code.co_code[::2]:
        return []
    found, owner = [], ""
    for one in dis.get_instructions(code):
        if one.opname == "STORE_ATTR":
            found.append((one.argval, owner))
        if "LOAD_FAST" in one.opname or one.opname == "LOAD_DEREF":
            # From Python 3.13 on, one instruction may handle two variables.
            owner = one.argval[-1] if isinstance(one.argval, tuple) else one.argval
        elif one.opname != "EXTENDED_ARG":
            owner = ""
    return found


@functools.lru_cache(maxsize=256)
def chooses_its_state(kind: Any) -> bool:
    """Whether the program has given a callback or a data module a method that tells its framework what to save."""
    is_exportable = any(base.__name__ == "ExportableState" for base in kind.__mro__)
    own = [vars(base) for base in kind.__mro__ if package_of(base) not in {*FRAMEWORKS, "torch"}]
    has_method = any(("state" if is_exportable else "load_state_dict") in members for members in own)
    return has_method and not issubclass(kind, torch.nn.Module)


def loads_by_itself(owner: Any, name: str) -> bool:
    """Returns whether the load_state_dict() of a callback or a data module deals with its attribute `name`."""
    if not chooses_its_state(owner.__class__):
        return False
    loaded, saved = (_names_in(type(owner), method) for method in ("load_state_dict", "state_dict"))
    # A method such as `vars(self).update(state)` loads whatever state_dict() has read.
    return name in loaded or (name in saved and not loaded.isdisjoint(("vars", "__dict__", "setattr")))


def _names_in(kind: type, method: str) -> set[str]:
    functions = filter(inspect.isfunction, (vars(base).get(method) for base in kind.__mro__))
    return {name for one in functions for name in one.__code__.co_names}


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
    if isinstance(array, torch.Tensor):
        return checksum_or_random(local_of(array))
    # An array that cannot be written may be a view of a huge file, so only its beginning is read.
    return zlib.crc32((array.ravel() if array.flags.writeable else array.flat[:MAX_VALUES]).data)


def identities_of(arrays: list[Any]) -> list[Any]:
    """Returns values that change if an array is replaced. Its id() would not do, since a new view may reuse that."""
    return [(id(one), local_of(one).data_ptr() if isinstance(one, torch.Tensor) else one.ctypes.data) for one in arrays]


def is_our_iterator(value: Any) -> bool:
    """Returns whether the value is an iterator that Batches has made, and whose position Batches restores."""
    if type(value) is itertools.chain:  # It refers to an iterator over the tuple of its parts.
        return any(map(is_our_iterator, gc.get_referents(*gc.get_referents(*gc.get_referents(value)))))
    frame = value.gi_frame if type(value) is types.GeneratorType else None
    return bool(frame and frame.f_globals.get("__name__", "").startswith("ddlaunch."))


def without_lambdas(value: Any) -> Any:
    """Returns `value` with the factory removed from each defaultdict whose factory cannot be pickled.

    The original is not changed. On a resume, Refill puts the data into the program's defaultdict, which has a factory.
    """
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
    """Updates the dict `saved`, so that the keys that the training has not changed get the new launch's values.

    `first` is the dict as it was when the saved training began, and `present` is the dict in this process.
    """
    if not all(isinstance(one, dict) for one in (saved, first, present)):
        return
    for key, value in present.items():
        if key not in first:
            saved.setdefault(key, value)
        elif isinstance(first[key], dict):
            keep_settings(saved.get(key), first[key], value)
        # A list that is still empty keeps its saved object, since other saved data may refer to that same list.
        elif key in saved and repr(saved[key]) == repr(first[key]) != "[]":
            saved[key] = value


class Refill:
    """Copies saved data into the program's existing containers. Containers shared in the saved data stay shared."""

    def __init__(self) -> None:
        # This maps the id() of a saved container to that container and to its target, which receives its data.
        self._targets: dict[int, tuple[Any, Any]] = {}
        self._taken: set[int] = set()  # The ids of the containers that are already targets.

    def target_of(self, present: Any, saved: Any) -> Any:
        """Returns the container that is to receive the data of `saved`: `present` if it fits, or else `saved` itself.

        Later calls with the same `saved` return the same container.
        """
        if id(saved) not in self._targets:
            fits = type(present) is type(saved) and id(present) not in self._taken
            target = present if fits else saved
            self._targets[id(saved)] = saved, target
            self._taken.add(id(target))
        return self._targets[id(saved)][1]

    def fill(self, present: Any, saved: Any, with_tensors: bool) -> Any:
        """Copies `saved` into `present` and returns `present`. If the two do not match, it returns the saved data.

        Tensors are overwritten in place only with `with_tensors`, and are otherwise replaced.
        """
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
    """Examines values to find out whether they are plain data and can be pickled.

    `held` has the objects that a snapshot already saves in another way, by id. Classes from `packages` count as the
    program's own, even if the package is installed.
    """

    def __init__(self, held: dict[int, Any], packages: Collection[str]) -> None:
        self.held, self._packages = held, set(packages) - FRAMEWORKS

    def is_user_object(self, value: Any) -> bool:
        """Returns whether the value is an instance of one of the program's classes, and has attributes to examine."""
        kind = type(value)
        if not kind.__dictoffset__ or isinstance(value, (type, *ATOMS, *CONTAINERS)) or is_array(value):
            return False
        return self.is_user_class(kind)

    def is_user_class(self, kind: type) -> bool:
        return not is_installed(kind) or package_of(kind) in self._packages or kind is types.SimpleNamespace

    def parts_of(self, value: Any) -> list[Any] | None:
        """Returns a flat list of the numbers, strings and tensors in a value, or None if it is too large or not plain.
        """
        parts: list[Any] = []
        try:
            self._add_parts(value, parts)
        # _add_parts() raises TypeError or OverflowError, but a cycle or an unusual object may raise anything.
        except Exception:
            return None
        return parts

    def is_plain(self, value: Any) -> bool:
        return self.parts_of(value) is not None or self.is_too_large(value)

    def is_too_large(self, value: Any) -> bool:
        try:
            self._add_parts(value, [])
        except Exception as error:
            return isinstance(error, OverflowError)
        return False

    def _add_parts(self, value: Any, parts: list[Any]) -> None:
        # Reject an object that is saved elsewhere, and also its id(), which would be meaningless in another process.
        if id(value) in self.held or (type(value) is int and value in self.held):
            raise TypeError
        if isinstance(value, CONTAINERS):
            if len(parts) + len(value) > MAX_VALUES:
                raise OverflowError
            parts.append(len(value))
            members = value.items() if isinstance(value, dict) else value
            if _BUILT_IN_ATOMS.issuperset(map(type, members)) and self.held.keys().isdisjoint(members):
                parts += members  # Adding all members at once is far quicker than recursion for a long list of numbers.
                return
            for member in members:
                self._add_parts(member, parts)
        elif isinstance(value, ATOMS) or is_a(value, "numpy", "generic") or _is_readable_array(value):
            parts.append(value)
        elif isinstance(value, torch.nn.Module):
            raise TypeError
        elif isinstance(value, collections.UserDict) or (self.is_user_object(value) and not is_of_a_framework(value)):
            self._add_parts(vars(value), parts)
        else:
            raise TypeError

    def trial_pickle(self, value: Any, with_checksums: bool = False) -> bytes:
        """Returns the value's pickle, which has a number in place of each tensor: its checksum, or else 0.

        Returns b"" if the value cannot be pickled, or refers to an object that the snapshot saves elsewhere.
        """
        file = io.BytesIO()
        try:
            _TrialPickler(file, self.held, with_checksums).dump(value)
        except Exception:
            return b""
        return file.getvalue()


def _is_readable_array(value: Any) -> bool:
    if isinstance(value, torch.Tensor):
        local = local_of(value)
        if not has_own_memory(local) or hasattr(value, "ds_id"):
            return False
        # FSDP frees the storage of its tensors while they keep their shapes. Such a tensor cannot be read.
        return bool(local.untyped_storage().size() or not local.numel())
    return is_array(value) and type(value).__name__ == "ndarray" and value.dtype.kind in "biufc"


class _TrialPickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, held: dict[int, Any], with_checksums: bool) -> None:
        super().__init__(file, protocol=4)
        self.held, self._with_checksums = held, with_checksums

    def reducer_override(self, value: Any) -> Any:
        if id(value) in self.held:
            raise TypeError
        if not is_array(value):
            return NotImplemented
        if not self._with_checksums:
            return int, ()
        if is_a(value, "numpy", "memmap"):  # Its values are in a file, which may be huge.
            return str, (f"{value.filename} {value.shape} {value.ctypes.data}",)
        return (int, (_checksum(value),)) if _is_readable_array(value) else NotImplemented
