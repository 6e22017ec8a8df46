"""Computes a training's traits, which are texts that describe its opening state: the optimizers, data and weights.

The library compares the traits to decide which training a call continues. A text must be the same after each restart.
So values are chosen by their type and length, and never by their names. Data sets are inspected only through their
attributes, since fetching an item could draw random numbers or advance a reader. Large values are sampled, and
unreadable values are skipped.
"""
from __future__ import annotations

import functools
import hashlib
import itertools
import math
import numbers
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch
from torch.utils.data import DataLoader, Dataset, IterableDataset

from .data.loader import Loader, is_a, length_of
from .state.optimizer import unwrapped
from .state.tensors import as_plain, has_own_memory, local_of

_MAX_DEPTH = 8
_MAX_MEMBERS = 32  # At most this many tensors, rows or other objects are sampled from one collection.
# At most this many numbers are sampled from one data set. The budget is divided among the data set's members.
_MAX_ELEMENTS = 1 << 16
# At most this many elements are sampled from a weight, from an array that may be on disk, or from a list of strings.
_MAX_READS = 256
_MAX_TEXT = 256


def _none_on_error(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def guarded(*args: Any) -> Any:
        try:
            return function(*args)
        except Exception:  # the program's objects may raise anything
            return None

    return guarded


@_none_on_error
def of_optimizers(optimizers: Sequence[Any]) -> str:
    """Returns the optimizers' classes, defaults and group sizes, which neither a scheduler nor a load changes."""
    seen = []
    for outer in optimizers:
        inner = unwrapped(outer, "optimizer", "optim")
        sizes = [len(group["params"]) for group in outer.param_groups]
        seen.append((type(inner).__name__, _settings(getattr(inner, "defaults", {})), sizes))
    return ascii(seen)


@_none_on_error
def of_groups(optimizers: Sequence[Any]) -> str | None:
    """Returns the values of each parameter group, or None if they may have changed since the optimizers were built."""
    if _count_states(optimizers):
        return None
    groups = [group for one in optimizers for group in one.param_groups]
    return ascii([(_settings(group), float(group.get("lr") or 0)) for group in groups])  # The rate may be a tensor.


def of_weights(tensors: Sequence[Any], optimizers: Sequence[Any], named: Any = None) -> dict[str, str | None]:
    """Returns the traits `weights`, `numbers` and `writes`. For a DTensor it reads this rank's shard.

    The integers in the nested mapping `named`, such as a fold's number, tell apart trainings that are otherwise alike.
    """
    # Sample the trainable tensors separately, since a sample of all tensors could miss a small adapter.
    trainable = [one for one in tensors if getattr(one, "requires_grad", False)]
    sample = [_elements(one, _MAX_READS) for some in (tensors, trainable) for one in _sample(some, _MAX_MEMBERS)]
    states = _count_states(optimizers)
    return {"weights": None if states else _digest(sample), "numbers": ascii(values_of_type(int, named)),
            "writes": _digest([list(map(_count_writes, tensors)), states])}


def of_data(*sources: Any) -> dict[str, str | None]:
    """Returns the traits `data` and `length` of the given data sets and loaders."""
    present = [one for one in sources if one is not None]
    seen, length = list(map(_source, present)), sum(_length(one) or 0 for one in present)
    return {"data": ascii(seen) if any(seen) else None, "length": str(length) if length else None}


def values_of_type(kind: type, value: Any, depth: int = _MAX_DEPTH) -> Any:
    """Returns the values of exactly the type `kind` in nested mappings, with their keys, or None if there are none."""
    if not depth or not isinstance(value, Mapping):
        return value if type(value) is kind else None
    found = {str(key): _member_of_type(kind, value, key, depth) for key in itertools.islice(value, _MAX_READS)}
    return sorted(pair for pair in found.items() if pair[1] is not None) or None


@_none_on_error
def _member_of_type(kind: type, mapping: Mapping[Any, Any], key: Any, depth: int) -> Any:
    return values_of_type(kind, mapping[key], depth - 1)  # A configuration may raise for a value that is not yet set.


def _settings(group: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Returns the numbers and flags of a parameter group, or of an optimizer's defaults.

    A flag that is off counts as absent, because load_state_dict() adds such flags. A tensor is left out, because a
    scheduler changes it in place.
    """
    def is_number(value: Any) -> bool:
        if isinstance(value, (list, tuple)):
            return bool(value) and all(isinstance(one, numbers.Number) for one in value)
        return isinstance(value, numbers.Number) and value is not False

    return sorted((name, str(value)) for name, value in group.items() if is_number(value))


@_none_on_error
def _count_states(optimizers: Sequence[Any]) -> int:
    """Returns how many parameters have state in the optimizers, as they have after a step or a load."""
    return sum(bool(state) for one in optimizers for state in unwrapped(one, "optimizer", "optim").state.values())


@_none_on_error
def _count_writes(tensor: Any) -> int:
    return int(tensor._version)


@_none_on_error
def _source(source: Any) -> Any:
    return _data(source if isinstance(source, Dataset) else Loader(source).base, _MAX_ELEMENTS, _MAX_DEPTH)


@_none_on_error
def _length(source: Any) -> int | None:
    """Returns the length of a data set, or of a loader's. That of a stream may depend on the world size."""
    base = source if isinstance(source, Dataset) else Loader(source).base
    data = base.dataset if isinstance(base, DataLoader) else base
    return length_of(data) if is_indexed(data) else None


@_none_on_error
def _data(value: Any, budget: int, depth: int) -> Any:
    """Returns a summary of a data set or of a value inside it. It reads about `budget` elements at most."""
    if isinstance(value, (numbers.Number, range, str, bytes, os.PathLike)):
        return _plain(value)
    if not depth or not budget:
        return None
    if is_array(value):
        return _elements(value, budget)
    if is_a(value, "pandas", "DataFrame") or is_a(value, "pandas", "Series"):
        rows = value.iloc[_sample(range(len(value)), _MAX_MEMBERS)].to_numpy().tolist()
        return _members([value.index[:budget].to_numpy(), rows], budget, depth)
    if is_a(value, "datasets", "Dataset"):
        return len(value), _members(_arrow_rows(value), budget, depth)
    if isinstance(value, dict) or is_a(value, "collections", "UserDict"):
        keys = sorted(itertools.islice(value, _MAX_ELEMENTS), key=str)
        return _members([value[key] for key in _sample(keys, _MAX_MEMBERS)], budget, depth)
    if isinstance(value, (list, tuple)):
        return _members(value, budget, depth)
    if isinstance(value, DataLoader):
        return _of_loader(Loader(value), budget // 2, depth - 1)
    if is_a(value, "accelerate.data_loader", "IterableDatasetShard"):
        return _data(value.dataset, budget, depth)
    return _of_attributes(value, budget, depth)


def _plain(value: Any) -> str:
    """Returns a number, string or path as text.

    Only the name of an existing file is kept, without its folder, since each job may copy its data to another one.
    """
    text = str(value[:_MAX_TEXT] if isinstance(value, (str, bytes)) else value)
    return os.path.basename(text) if os.path.isabs(text) and os.path.exists(text) else text


def _members(members: Sequence[Any], budget: int, depth: int) -> Any:
    """Returns the length of a sequence and a digest of a sample of its members.

    Numbers and strings are sorted first, since programs shuffle lists of indices and file names in place.
    """
    sample = _sample(members, budget)
    if all(isinstance(one, (int, float, numbers.Number)) for one in sample):
        return len(members), _digest(sorted(map(str, sample)))
    if all(isinstance(one, (str, os.PathLike)) for one in sample):
        return len(members), _digest(list(map(_plain, _sample(sorted(sample, key=str), _MAX_READS))))
    sample = _sample(sample, _MAX_MEMBERS)
    return len(members), _digest([_data(one, budget // len(sample), depth - 1) for one in sample])


def _of_loader(loader: Loader, budget: int, depth: int) -> Any:
    """Summarizes a loader's data set, and any lists of indices that its samplers were given.

    The samplers' classes and lengths are left out, because they depend on the world size.
    """
    given = {}
    for path, part in loader.parts.items():
        if path.endswith("sampler"):
            indices = getattr(part, "__dict__", {}).get("indices", part)
            if is_array(indices) or isinstance(indices, (list, tuple, range)):
                given[id(indices)] = indices
    return list(filter(None, (_data(one, budget, depth) for one in (loader.dataset, *given.values()))))


def _of_attributes(data: Any, budget: int, depth: int) -> Any:
    """Summarizes a data set of an unknown class from its attributes.

    Single numbers and strings are left out, since they may be counters, times or temporary paths. So are the arrays of
    an iterable data set, which may only hold the items that it has read last.
    """
    has_items = is_indexed(data)
    length = length_of(data) if has_items else None
    contents = []
    for value in getattr(data, "__dict__", {}).values():
        if isinstance(value, Dataset) or (has_items and _may_hold_items(value, length)):
            contents.append(value)
    return (length, _members(contents, budget, depth)) if length or contents else None


def _may_hold_items(value: Any, length: int | None) -> bool:
    """Whether an attribute's `value` may hold the samples of a data set that has `length` samples.

    It must have at least one element for each sample, or be a list of shards. A shorter value, or a dict with integer
    keys, is often a cache, a counter or a log of what has been read.
    """
    if isinstance(value, dict):
        return bool(value) and all(isinstance(key, str) and _is_column(one, length)
                                   for key, one in itertools.islice(value.items(), _MAX_MEMBERS))
    if isinstance(value, (list, tuple)):
        return _is_column(value, length) or (bool(value) and is_indexed(value[0]))
    if is_array(value):
        return bool(math.prod(value.shape) >= (length or 1))
    return is_indexed(value) and _is_column(value, length) and not isinstance(value, torch.nn.Module)


def _is_column(value: Any, length: int | None) -> bool:
    return (length_of(value) or 0) >= (length or 1)


def is_indexed(value: Any) -> bool:
    """Whether `value` gives items by their index or key, and is no string."""
    return hasattr(type(value), "__getitem__") and not isinstance(value, (IterableDataset, str, bytes, numbers.Number))


def is_array(value: Any) -> bool:
    return isinstance(value, torch.Tensor) or is_a(value, "numpy", "ndarray")


def _arrow_rows(dataset: Any) -> list[Any]:
    """Returns the index mapping and a sample of the rows of a Hugging Face Dataset.

    It reads the Arrow table directly, so no transform runs. The data set's fingerprint is not used: it can be random.
    """
    rows = _sample(range(len(dataset)), _MAX_MEMBERS)
    indices = []
    if dataset._indices is not None:
        column = dataset._indices.column(0)
        rows, indices = [column[row].as_py() for row in rows], column[:_MAX_ELEMENTS].to_pylist()
    return [indices, [dataset.data.fast_slice(row, 1).to_pydict() for row in rows]]


@_none_on_error
def _elements(array: Any, count: int) -> Any:
    if not isinstance(array, torch.Tensor):
        count = min(count, _MAX_READS) if is_a(array, "numpy", "memmap") else count
        sample = array.flat[_sample(range(array.size), count)].tolist()
        return array.shape, _members(sample, count, 2) if array.dtype.kind in "OU" else _digest(sample)
    tensor = local_of(array)
    if not has_own_memory(tensor) or tensor.device.type == "xla":
        return None
    tensor = as_plain(tensor)
    flat = tensor.view(-1) if tensor.is_contiguous() else _thinned(tensor, count).reshape(-1)
    # The stride is odd, so that the sample does not fall into a single column of a matrix with an even width.
    stride = 1 if len(flat) <= count else (len(flat) // count) | 1
    return tuple(array.shape), _digest(flat[::stride].contiguous().tolist())


def _thinned(tensor: torch.Tensor, count: int) -> torch.Tensor:
    """Returns a strided view of the tensor that has at most `count` elements."""
    while tensor.numel() > count:
        tensor = tensor.transpose(0, tensor.shape.index(max(tensor.shape)))[::2]
    return tensor


def _sample(members: Sequence[Any], count: int) -> list[Any]:
    """Returns at most `count` evenly spaced members, from the first to the last."""
    if len(members) <= count:
        return list(members)
    return [members[number * (len(members) - 1) // max(count - 1, 1)] for number in range(count)]


def _digest(values: list[Any]) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]
