"""Lists the current tensors of the named objects, so that the resume check can compare them with the original run.

This module never calls an object's state_dict(), which may be slow, change the object, or wait for other ranks. Numbers
and strings are left out, since they may hold a timestamp that differs in each run. Non-persistent buffers are left out
too, since they are often caches.
"""
from __future__ import annotations

import collections
import itertools
import operator
import types
from collections.abc import Collection, Iterable, Iterator
from typing import Any

import torch

from .deepspeed_engine import Engine
from .flattening import FlatState, memory_of
from .holder import Holder, Section
from .model import FlatModel, Model
from .objects import BareTensor, Container, Stateful
from .optimizer import Optimizer, unwrapped
from .tensors import ADDRESSABLE, PLAIN_TYPES, as_dense, as_plain, await_work, is_addressable, is_dtensor, local_of

_MAX_DEPTH = 5
_MAX_MEMBERS = 1024  # At most this many members of one container are searched for tensors.
_MAX_VALUES = 8192  # The search of one named object stops after about this many values.
_SAMPLE_SIZE = 1024  # About this many elements are sampled from a tensor on a device that the library cannot read.
_ATOMS = {type(None), bool, int, float, str, bytes}
_NEVER_SEARCHED = (type, types.ModuleType, torch.utils.data.DataLoader)
# PyTorch 1.13 has no untyped_storage(), so storage() is used there.
_storage_of = getattr(torch.Tensor, "untyped_storage", torch.Tensor.storage)


def live_tensors(holders: list[Holder], attributes: Collection[str]) -> Iterator[tuple[str, dict[str, torch.Tensor]]]:
    """Yields each object's name with a dict of its tensors, in a dense form that the library can read.

    `attributes` holds the names that saved_attributes() has returned.
    """
    names: dict[int, str] = {}  # Maps the id of each model tensor to its name, which also names its optimizer state.
    for holder in holders:
        values = _values_of(holder, names, attributes)
        if isinstance(holder, Model):
            names.update({id(one): name for name, one in values.items()})
        yield holder.name, values if _are_readable(values.values()) else dict(readable(values.items()))


def saved_attributes(state: FlatState) -> list[str] | None:
    """Returns the names of the tensors in an object's attributes that its state_dict() also contains.

    Tensors in other attributes may be caches, and are not checked. Returns None if the state_dict() has floating-point
    tensors that may be weights, but none of its tensors is found among the attributes.
    """
    if not (isinstance(state.holder, Stateful) and state.holder.section is not Section.VARYING and state.leaves):
        return []
    saved = [leaf.local for leaf in state.leaves.values()]
    addresses, names = {one.data_ptr() for one in saved}, []
    for name, value in values_in(state.holder.name, state.holder.value):
        memory = memory_of(value)
        if memory is not None and (name in state.leaves or memory.data_ptr() in addresses):
            names.append(name)
    return None if not names and any(one.is_floating_point() and one.numel() > 1 for one in saved) else names


def values_in(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yields (path, value) for `value` and all that is nested in it, breadth first, except numbers and strings."""
    waiting, budget = collections.deque([(name, value, 0)]), _MAX_VALUES
    while waiting:
        path, one, depth = waiting.popleft()
        yield path, one
        for key, member in _members_of(one) if depth < _MAX_DEPTH and budget > 0 else ():
            budget -= 1
            if type(member) not in _ATOMS:
                waiting.append((f"{path}.{key}", member, depth + 1))


def readable(values: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, torch.Tensor]]:
    """Yields (name, tensor) for this rank's part of each tensor or array in `values`.

    The tensor is a copy if the library cannot read the original memory.
    """
    for name, value in values:
        if type(value) not in PLAIN_TYPES:
            value = local_of(value)
            if torch.nn.parameter.is_lazy(value):
                continue
            if isinstance(value, torch.Tensor) and hasattr(value, "__tensor_flatten__"):
                yield from readable((f"{name}.{key}", getattr(value, key)) for key in value.__tensor_flatten__()[0])
                continue
            value = as_plain(value) if isinstance(value, torch.Tensor) else value
        tensor = memory_of(value._values() if type(value) in PLAIN_TYPES and value.is_sparse else value)
        if tensor is None:
            continue
        # FSDP frees the storage of tensors that still exist, so such tensors are skipped.
        if not (tensor.numel() and _storage_of(tensor).size()):
            continue
        if is_addressable(tensor):
            yield name, tensor if tensor.is_contiguous() else as_dense(tensor)
        elif tensor.device.type == "xla":
            raise NotImplementedError("XLA would compile a graph for it")
        else:
            await_work(tensor.device)
            yield name, as_dense(tensor.detach().reshape(-1)[::(tensor.numel() // _SAMPLE_SIZE) | 1])


def _are_readable(values: Collection[Any]) -> bool:
    """Returns True only if readable() would yield every value unchanged.

    This test is faster than readable(), because its loops over the values run in C.
    """
    def each(attribute: str) -> Iterator[Any]:
        return map(operator.attrgetter(attribute), values)

    if not (set(map(type, values)).issubset(PLAIN_TYPES) and set(each("layout")) == {torch.strided}):
        return False
    if any(each("is_nested")) or any(each("is_quantized")) or not all(map(torch.Tensor.numel, values)):
        return False
    if not (all(each("is_cpu")) or all(device.type in ADDRESSABLE for device in set(each("device")))):
        return False
    if any(map(torch.Tensor.is_conj, values)) or any(map(torch.Tensor.is_neg, values)):
        return False
    # A tensor whose storage was freed has the address 0, unless it has a storage offset. For tensors with an offset,
    # the storage's size is tested instead.
    views = itertools.compress(values, map(torch.Tensor.storage_offset, values))
    return (all(map(torch.Tensor.is_contiguous, values)) and all(map(torch.Tensor.data_ptr, values))
            and all(_storage_of(one).size() for one in views))


def _values_of(holder: Holder, names: dict[int, str], attributes: Collection[str]) -> dict[str, Any]:
    def named(values: dict[str, Any]) -> dict[str, Any]:
        return {holder.name_of(key): one for key, one in values.items()}

    prefix = f"{holder.name}."
    if isinstance(holder, Container):
        return dict(values_in(holder.name, holder.plain_members()))
    if isinstance(holder, Stateful) and any(one.startswith(prefix) for one in attributes):
        return {name: one for name, one in values_in(holder.name, holder.value) if name in attributes}
    if isinstance(holder, Engine):
        return named({**holder.trained_tensors(), **_of_module(holder.value, with_parameters=False)})
    if isinstance(holder, Model):
        # A sharded model's layers may currently hold gathered weights, so the shards are taken from the holder.
        one_of_each_type = {type(one): one for one in holder.parameters.values()}.values()
        if isinstance(holder, FlatModel) or any(map(is_dtensor, one_of_each_type)):
            return named({**holder.steady_tensors(), **_of_module(holder.value, with_parameters=False)})
        return _of_module(holder.value, prefix)
    if isinstance(holder, Optimizer):
        return {**named(holder.loose), **_of_optimizer(holder.value, names, prefix)}
    return {holder.name: holder.value} if isinstance(holder, BareTensor) else named(holder.trained_tensors())


def _of_module(model: Any, prefix: str = "", with_parameters: bool = True) -> dict[str, Any]:
    values = {}
    for path, layer in model.named_modules():
        layer_prefix = f"{prefix}{path}." if path else prefix
        for key, parameter in layer._parameters.items() if with_parameters else ():
            if parameter is not None:
                values[layer_prefix + key] = parameter
        for key, buffer in layer._buffers.items():
            if buffer is not None and key not in layer._non_persistent_buffers_set:
                values[layer_prefix + key] = buffer
    return values


def _of_optimizer(optimizer: Any, names: dict[int, str], prefix: str = "") -> dict[str, Any]:
    values = {}
    for level in dict.fromkeys([optimizer, unwrapped(optimizer, "optimizer", "optim")]):
        states = getattr(level, "state", {})
        for number, parameter in enumerate(one for group in level.param_groups for one in group["params"]):
            name, state = names.get(id(parameter), number), states.get(parameter)
            for key, value in state.items() if isinstance(state, dict) else ():
                if type(value) not in _ATOMS:
                    values[f"{prefix}state.{name}.{key}"] = value
    return values


def _members_of(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, torch.nn.Module):
        return _of_module(value).items()
    if isinstance(value, torch.optim.Optimizer):
        return _of_optimizer(value, {}).items()
    if isinstance(value, (list, tuple, collections.deque)):
        return enumerate(itertools.islice(value, _MAX_MEMBERS))
    if isinstance(value, (torch.Tensor, *_NEVER_SEARCHED)):
        return ()
    members = value if isinstance(value, (dict, collections.UserDict)) else getattr(value, "__dict__", {})
    first = enumerate(itertools.islice(members.items(), _MAX_MEMBERS))
    return [(key if isinstance(key, (str, int)) else number, one) for number, (key, one) in first]
