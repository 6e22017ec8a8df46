"""Computes a training's traits, which are texts that describe its settings, data and initial tensors.

The library uses the traits to tell apart several trainings that one launch runs. A text must be the same after each
restart, so values that may vary are left out. Data sets are inspected only through their attributes, since fetching an
item could draw random numbers or advance a reader. Large values are sampled, and unreadable values are skipped.
"""
from __future__ import annotations

import argparse
import dataclasses
import enum
import functools
import hashlib
import itertools
import numbers
import os
import re
import types
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import torch
from torch.utils.data import DataLoader, Dataset, IterableDataset

from .data.loader import Loader, is_a, length_of
from .state.discovery import core_of
from .state.optimizer import unwrapped
from .state.tensors import as_plain, has_own_memory, local_of

_MAX_DEPTH = 8
_MAX_MEMBERS = 32  # At most this many tensors, rows or other objects are sampled from one collection.
# At most this many numbers are sampled from one data set. The budget is divided among the data set's members.
_MAX_ELEMENTS = 1 << 16
_MAX_READS = 256  # At most this many elements are sampled from a weight, or from an array that may be on disk.
_MAX_SETTINGS = 512
_MAX_TEXT = 256


def _has_word(words: str) -> Callable[[str], Any]:
    return re.compile(rf"(^|[\W_])({words.replace(' ', '|')})s?($|[\W_])", re.IGNORECASE).search


_is_of_the_launch = _has_word("run job id uuid pid name dir folder path file output log timestamp date host addr port "
                              "url world node gpu device worker resume ckpt checkpoint version ^rank local_rank "
                              "global_rank differentiable foreach fused capturable")
_is_hyperparameter = _has_word("^lr$ ^learning_rate$ weight_decay dropout drop_prob drop_rate smoothing fold")
_selects_data = _has_word("fold seed split subset task lang language ^train$")
_names_a_file = _has_word("path file filename")
_is_filled_by_use = _has_word("cache cached memo buffer seen log history count order perm permutation state epoch")
_VARYING_TEXT = re.compile(r"/|\d{5}|\d\d[-:_]\d\d")  # Matches strings that look like a path, an id or a time.
_TIMES = (1e9, 1e10)  # A float in this range is taken for a result of time.time().


def of_settings(*objects: Any) -> str:
    """Returns a text that describes the hyperparameters in `objects`.

    The objects may be optimizers, schedulers, models, loaders, plain values, and mappings, namespaces and dataclasses
    of those. For a loader only the batch size is included, which a script may adapt to the world size.
    """
    seen = [one if isinstance(one, str) else _settings(one, _MAX_DEPTH) for one in objects]
    return ascii([one for one in seen if one is not None])


def members_of(*containers: Any) -> list[Any]:
    """Returns the values of the given dicts as one list. An argument that is not a dict is included as it is.

    Passing these values to of_settings() keeps it from dropping those with keys such as "name" or "path".
    """
    return [member for one in containers for member in _direct_members(one)]


def of_data(*sources: Any) -> str | None:
    """Returns a text that describes the given data sets and loaders, or None if nothing can be read from them."""
    seen = [_source(one) for one in sources if one is not None]
    return ascii(seen) if any(seen) else None


def of_tensors(tensors: Iterable[Any]) -> str:
    """Returns a text with digests of a sample of the tensors or arrays. For a DTensor it reads this rank's shard."""
    return ascii([_elements(one, _MAX_READS) for one in _sample(list(tensors), _MAX_MEMBERS)])


def of_each_tensor(tensors: Iterable[Any]) -> str:
    """Like of_tensors(), but it leaves out no tensor, and reads fewer elements of each."""
    return ascii([_elements(one, _MAX_MEMBERS) for one in tensors])


def _direct_members(container: Any) -> list[Any]:
    if not isinstance(container, dict):
        return [container]
    return [container[key] for key in sorted(itertools.islice(container, _MAX_SETTINGS), key=str)]


def _none_on_error(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def guarded(*args: Any) -> Any:
        try:
            return function(*args)
        except Exception:  # the program's objects may raise anything
            return None

    return guarded


@_none_on_error
def _settings(value: Any, depth: int) -> Any:
    if isinstance(value, enum.Enum):
        return value.name
    if isinstance(value, str):
        return None if _VARYING_TEXT.search(value) else value[:_MAX_TEXT]
    if isinstance(value, numbers.Number):
        return None if isinstance(value, float) and _TIMES[0] < value < _TIMES[1] else str(value)
    if not depth:
        return None
    if isinstance(value, Mapping):
        keys = [key for key in itertools.islice(value, _MAX_SETTINGS) if isinstance(key, (str, int))]
        found = {str(key): _settings(value[key], depth - 1) for key in keys if not _is_of_the_launch(str(key))}
        return sorted(pair for pair in found.items() if pair[1] is not None)
    if isinstance(value, Sequence):
        return [_settings(one, depth // 2) for one in _sample(value, _MAX_MEMBERS)]
    return _settings_of_object(core_of(value), depth - 1)


def _settings_of_object(value: Any, depth: int) -> Any:
    if isinstance(value, torch.nn.Module):
        return list(filter(None, map(_settings_of_layer, value.modules())))
    # Use the optimizer's defaults, because schedulers and loaded checkpoints change its param_groups.
    if isinstance(value, torch.optim.Optimizer):
        inner = unwrapped(value, "optimizer", "optim")
        return type(inner).__name__, _settings(inner.defaults, depth)
    # A scheduler's step counts are left out, because they often depend on the world size.
    if type(value).__module__ == "torch.optim.lr_scheduler":
        return type(value).__name__, _settings([vars(value).get(name) for name in ("gamma", "factor")], depth)
    if dataclasses.is_dataclass(value):
        return _settings({one.name: getattr(value, one.name, None) for one in dataclasses.fields(value)}, depth)
    if isinstance(value, (argparse.Namespace, types.SimpleNamespace)):
        return _settings(vars(value), depth)
    sizes = [getattr(part, "__dict__", {}).get("batch_size") for part in Loader(value).parts.values()]
    return next((one for one in sizes if isinstance(one, int)), None)


def _settings_of_layer(layer: torch.nn.Module) -> Any:
    """Returns the hyperparameters of one layer, such as its dropout rate.

    The class name is included only for activation, dropout, loss and pooling layers. The classes of other layers can
    change when a model is wrapped for several ranks.
    """
    found = {name: one for name, one in vars(layer).items() if type(one) in (int, float) and _is_hyperparameter(name)}
    if type(layer).__module__ in (f"torch.nn.modules.{kind}" for kind in ("activation", "dropout", "loss", "pooling")):
        return type(layer).__name__, layer.extra_repr(), sorted(found.items())
    return sorted(found.items())


@_none_on_error
def _source(source: Any) -> Any:
    return _data(source if isinstance(source, Dataset) else Loader(source).base, _MAX_ELEMENTS, _MAX_DEPTH)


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

    Only the last component of an absolute path is kept, since each job may copy its data to another folder.
    """
    text = str(value[:_MAX_TEXT] if isinstance(value, (str, bytes)) else value)
    return os.path.basename(text) if text.startswith("/") else text


def _members(members: Sequence[Any], budget: int, depth: int) -> Any:
    """Returns the length of a sequence and a digest of a sample of its members.

    Numbers and strings are sorted first, since programs shuffle lists of indices and file names in place.
    """
    sample = _sample(members, budget)
    if all(isinstance(one, (int, float, str, numbers.Number)) for one in sample):
        return len(members), _digest(sorted(map(_plain, sample)))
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

    The arrays of an iterable data set are left out, since they may only hold the items that it has read last.
    """
    is_indexed = _is_indexed(data)
    length = length_of(data) if is_indexed else None
    choices, contents = [], []
    for name, value in sorted(getattr(data, "__dict__", {}).items()):
        if _is_filled_by_use(name):
            continue
        if isinstance(value, (numbers.Number, str, os.PathLike)):
            if _names_a_file(name):
                if is_indexed and os.path.isfile(str(value)):
                    choices.append(str(os.path.getsize(str(value))))
            elif _selects_data(name):
                choices.append(_plain(value))
        elif isinstance(value, Dataset) or (is_indexed and _may_hold_items(value, length)):
            contents.append(value)
    return (length, choices, _members(contents, budget, depth)) if length or choices or contents else None


def _may_hold_items(value: Any, length: int | None) -> bool:
    """Whether an attribute's `value` may hold the samples of a data set that has `length` samples.

    A shorter list of plain values, or a dict with integer keys, is more likely a cache or a log of what has been read.
    """
    if isinstance(value, dict):
        return bool(value) and all(isinstance(key, str) and _is_column(one, length)
                                   for key, one in itertools.islice(value.items(), _MAX_MEMBERS))
    if isinstance(value, list):
        return _is_column(value, length) or (bool(value) and _is_indexed(value[0]))
    return _is_indexed(value) and not isinstance(value, torch.nn.Module)


def _is_column(value: Any, length: int | None) -> bool:
    return (length_of(value) or 0) >= (length or 1)


def _is_indexed(value: Any) -> bool:
    return hasattr(type(value), "__getitem__") and not isinstance(value, IterableDataset)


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
