"""Splits an object's state into tensors with readable names, and pickles of everything else."""
from __future__ import annotations

import contextlib
import dataclasses
import functools
import io
import pickle
import sys
from typing import Any

import torch

from . import rebuilding
from .holder import Holder, Unsupported
from .shards import distribution_of
from .tensors import PLAIN_TYPES, as_plain, has_own_memory, is_dtensor, is_strided, local_of

_ATOMS = {type(None), bool, int, float, str, bytes}
# In the state of a holder with `has_long_containers`, the members of a longer container than this get no names, and
# only those of its arrays that have at least _MIN_LEAF_BYTES become leaves.
_MAX_NAMED_MEMBERS = 1000
_MIN_LEAF_BYTES = 4096


@dataclasses.dataclass
class Leaf:
    """A tensor or an array in the program's state."""

    name: str
    entry: str  # The key of the top-level item of the state that contains this tensor.
    value: Any  # The tensor, DTensor or NumPy array as the program has it.
    local: torch.Tensor  # A plain tensor that shares this rank's memory of `value`.


class FlatState:
    """One object's current state, split into `leaves` (its tensors, by name) and `pickles` (the rest, by entry).

    An entry is a top-level item of the state. If an entry is a single tensor, its pickle is empty.
    """

    def __init__(self, holder: Holder, entries: dict[str, Any]) -> None:
        self.holder, self.entries = holder, entries
        self.leaves: dict[str, Leaf] = {}
        self.pickles: dict[str, bytes] = {}
        # The DTensors whose local shard is a tensor subclass that wraps other tensors, by name.
        self.wrapping_dtensors: dict[str, Any] = {}
        self.with_objects: list[bytes] = []  # The pickles that may refer to classes or functions.
        for key, value in entries.items():
            name = holder.name_of(key)
            self.pickles[key] = b"" if self.add_leaf(name, key, value) else self._pickle(name, key, value)

    @functools.cached_property
    def leaves_by_entry(self) -> dict[str, list[Leaf]]:
        groups: dict[str, list[Leaf]] = {key: [] for key in self.entries}
        for leaf in self.leaves.values():
            groups[leaf.entry].append(leaf)
        return groups

    def add_leaf(self, name: str, entry: str, value: Any) -> str | None:
        """Adds `value` to `leaves`, and returns its name, which is made unique.

        Returns None and adds nothing if the value is not a tensor or an array whose memory can be saved directly.
        """
        local = memory_of(value)
        if local is None:
            return None
        while name in self.leaves:
            name += "_"
        self.leaves[name] = Leaf(name, entry, value, local)
        return name

    def _pickle(self, name: str, entry: str, value: Any) -> bytes:
        file = io.BytesIO()
        pickler = _Pickler(file, self, entry)
        try:
            pickler.name_members(name, value)
            pickler.dump(value)
        except (pickle.PicklingError, AttributeError, TypeError) as error:
            raise Unsupported(f"the state of `{name}` cannot be saved: {error}") from error
        if pickler.has_met_objects:
            self.with_objects.append(file.getvalue())
        return file.getvalue()


def memory_of(value: Any) -> torch.Tensor | None:
    if type(value) in PLAIN_TYPES:
        return value if is_strided(value) else None
    if isinstance(value, torch.Tensor):
        local = local_of(value)
        if type(local) in PLAIN_TYPES:
            return local if is_strided(local) else None
        # A parameter is loaded in place, so it can be saved as a plain tensor without its subclass.
        is_parameter = isinstance(value, torch.nn.Parameter)
        return as_plain(local) if is_parameter and has_own_memory(local) else None
    if type(value) is getattr(sys.modules.get("numpy"), "ndarray", None) and value.flags.writeable:
        # from_numpy() fails if PyTorch does not support the array's dtype, byte order or strides.
        with contextlib.suppress(TypeError, ValueError):
            return torch.from_numpy(value)
    return None


class _Pickler(pickle.Pickler):
    """Pickles one entry of a state. Each tensor is added to the state's leaves, and only its name is pickled."""

    def __init__(self, file: io.BytesIO, state: FlatState, entry: str) -> None:
        super().__init__(file, protocol=4)
        self._state, self._entry = state, entry
        # Maps the id of each value that name_members() has visited to its dotted path.
        self._paths: dict[int, str] = {}
        self._leaves: dict[int, str] = {}  # Maps the id of each value that became a leaf to the leaf's name.
        self._unnamed = 0
        self.has_met_objects = False

    def name_members(self, path: str, value: Any) -> None:
        """Adds each tensor in nested dicts, lists and tuples as a leaf, named by the keys that lead to it."""
        if not isinstance(value, (dict, list, tuple)):
            if name := self._state.add_leaf(path, self._entry, value):
                self._leaves.setdefault(id(value), name)
            else:
                self._paths.setdefault(id(value), path)
            return
        if id(value) in self._paths or (self._state.holder.has_long_containers and len(value) > _MAX_NAMED_MEMBERS):
            return
        self._paths[id(value)] = path
        if isinstance(value, dict):
            for number, (key, member) in enumerate(dict.items(value)):
                if type(member) not in _ATOMS:
                    is_readable = key.isprintable() if isinstance(key, str) else isinstance(key, int)
                    self.name_members(f"{path}.{key if is_readable else number}", member)
        elif not _ATOMS.issuperset(map(type, value)):
            for number, member in enumerate(value):
                self.name_members(f"{path}.{number}", member)

    def reducer_override(self, value: Any) -> Any:
        if name := self._leaves.get(id(value)):
            return rebuilding.tensor, (name,)
        if isinstance(value, torch.Tensor):
            return self._reduce_tensor(value)
        is_array = type(value) is getattr(sys.modules.get("numpy"), "ndarray", None)
        is_large = is_array and self._state.holder.has_long_containers and value.nbytes >= _MIN_LEAF_BYTES
        if is_large and (name := self._state.add_leaf(self._path_of(value), self._entry, value)):
            return rebuilding.tensor, (name,)
        if isinstance(value, rebuilding.CONSTANTS):
            return rebuilding.torch_constant, (str(value).rpartition(".")[2],)
        if value is not rebuilding.tensor:
            self.has_met_objects = True
        return _reduce_numpy(value)

    def _path_of(self, value: Any) -> str:
        self._unnamed += 1
        return self._paths.get(id(value)) or f"{self._state.holder.name_of(self._entry)}.{self._unnamed}"

    def _reduce_tensor(self, tensor: Any) -> Any:
        """Pickles a tensor that name_members() did not make a leaf, such as an attribute or a sparse tensor."""
        path = self._path_of(tensor)
        if name := self._state.add_leaf(path, self._entry, tensor):
            return rebuilding.tensor, (name,)
        if is_dtensor(tensor):
            self._state.wrapping_dtensors[path] = tensor
            self._paths[id(local_of(tensor))] = path
            return rebuilding.distributed, (path, local_of(tensor), distribution_of(tensor))
        if hasattr(tensor, "__tensor_flatten__") and not tensor.is_nested:
            names, context = tensor.__tensor_flatten__()
            inner = {one: getattr(tensor, one) for one in names}
            self.name_members(path, inner)
            return rebuilding.wrapper, (type(tensor), inner, context, tensor.shape, tensor.stride())
        if has_own_memory(tensor):
            plain = as_plain(tensor)
            self.name_members(path, plain)
            return rebuilding.subclass, (type(tensor), plain, vars(tensor))
        if type(tensor) not in PLAIN_TYPES:
            self.has_met_objects = True
            return NotImplemented
        file = io.BytesIO()
        torch.save(tensor, file)
        return rebuilding.serialized, (file.getvalue(),)


def _reduce_numpy(value: Any) -> Any:
    """Pickles a NumPy value as a call of a function in rebuilding.py. Returns NotImplemented for other values.

    NumPy's own pickles set an array's internals through __setstate__, which a snapshot file must not be allowed to do.
    """
    numpy = sys.modules.get("numpy")
    if numpy is None:
        return NotImplemented
    if isinstance(value, numpy.dtype):
        return rebuilding.numpy_dtype, (numpy.lib.format.dtype_to_descr(value),)
    if type(value) in (numpy.ndarray, numpy.memmap):
        data = value.reshape(-1).tolist() if value.dtype.hasobject else value.tobytes()
        return rebuilding.numpy_array, (value.dtype, value.shape, data)
    if isinstance(value, numpy.generic) and not value.dtype.hasobject:
        return rebuilding.numpy_scalar, (value.dtype, value.tobytes() if value.dtype.itemsize else b"")
    return NotImplemented
