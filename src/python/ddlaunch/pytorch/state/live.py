"""Lists the tensors that the named objects have right now, for the check of a resume.

It never calls an object's state_dict(), which may be slow, change the object, or wait for other ranks. Plain values are
left out, since a time among them differs in each run. So are non-persistent buffers, which are often caches.
"""
from __future__ import annotations

import collections
import itertools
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
from .tensors import PLAIN_TYPES, as_dense, as_plain, is_addressable, is_dtensor, local_of

_MAX_DEPTH = 5
_MAX_MEMBERS = 1024  # further members of a container are not looked at
_MAX_VALUES = 8192  # further values inside a named object are not looked at
_SAMPLE_SIZE = 1024  # this many elements are copied from a device that the library cannot read
_ATOMS = {type(None), bool, int, float, str, bytes}
_NEVER_SEARCHED = (type, types.ModuleType, torch.utils.data.DataLoader)


def live_tensors(holders: list[Holder], attributes: Collection[str]) -> Iterator[tuple[str, str, torch.Tensor]]:
    """Yields each tensor's object, name and dense memory. `attributes` is the result of saved_attributes()."""
    names: dict[int, str] = {}  # the models' tensors, by id
    for holder in holders:
        values = dict(_values_of(holder, names, attributes))
        if isinstance(holder, Model):
            names.update({id(one): name for name, one in values.items()})
        for name, tensor in readable(values.items()):
            yield holder.name, name, tensor


def saved_attributes(state: FlatState) -> list[str] | None:
    """Names the tensors in an object's attributes that its state_dict() has too. The others may be caches.

    Returns None if the state has weights or the like, but no attribute shows any of them."""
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
    """Yields the value and those inside it, the nearest first. Numbers and texts inside it are left out."""
    waiting, budget = collections.deque([(name, value, 0)]), _MAX_VALUES
    while waiting:
        path, one, depth = waiting.popleft()
        yield path, one
        for key, member in _members_of(one) if depth < _MAX_DEPTH and budget > 0 else ():
            budget -= 1
            if type(member) not in _ATOMS:
                waiting.append((f"{path}.{key}", member, depth + 1))


def readable(values: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, torch.Tensor]]:
    """Yields this rank's memory of each tensor or array, or a copy if the library cannot read that."""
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
        if not (tensor.numel() and tensor.untyped_storage().size()):  # FSDP frees the memory under its tensors
            continue
        if is_addressable(tensor):
            yield name, tensor if tensor.is_contiguous() else as_dense(tensor)
        elif tensor.is_xla:
            raise NotImplementedError("XLA would compile a graph for it")
        else:
            yield name, as_dense(tensor.detach().reshape(-1)[::(tensor.numel() // _SAMPLE_SIZE) | 1])


def _values_of(holder: Holder, names: dict[int, str], attributes: Collection[str]) -> Iterable[tuple[str, Any]]:
    if isinstance(holder, Container):
        return values_in(holder.name, holder.plain_members())
    if isinstance(holder, Stateful) and any(one.startswith(f"{holder.name}.") for one in attributes):
        return (named for named in values_in(holder.name, holder.value) if named[0] in attributes)
    if isinstance(holder, Engine):
        values = {**holder.trained_tensors(), **_of_module(holder.value, with_parameters=False)}
    elif isinstance(holder, Model):
        # A sharded model's layers may hold gathered weights in place of the shards.
        is_sharded = isinstance(holder, FlatModel) or any(map(is_dtensor, holder.parameters.values()))
        values = {**(holder.steady_tensors() if is_sharded else {}), **_of_module(holder.value, not is_sharded)}
    elif isinstance(holder, Optimizer):
        values = {**holder.loose, **_of_optimizer(holder.value, names)}
    else:
        values = {"": holder.value} if isinstance(holder, BareTensor) else {}
    return ((holder.name_of(key), one) for key, one in values.items())


def _of_module(model: Any, with_parameters: bool = True) -> dict[str, Any]:
    values = {}
    for path, layer in model.named_modules():
        prefix = f"{path}." if path else ""
        for key, parameter in layer._parameters.items() if with_parameters else ():
            values[prefix + key] = parameter
        for key, buffer in layer._buffers.items():
            if key not in layer._non_persistent_buffers_set:
                values[prefix + key] = buffer
    return values


def _of_optimizer(optimizer: Any, names: dict[int, str]) -> dict[str, Any]:
    values = {}
    for level in dict.fromkeys([optimizer, unwrapped(optimizer, "optimizer", "optim")]):
        states = getattr(level, "state", {})
        for number, parameter in enumerate(one for group in level.param_groups for one in group["params"]):
            name, state = names.get(id(parameter), number), states.get(parameter)
            for key, value in state.items() if isinstance(state, dict) else ():
                values[f"state.{name}.{key}"] = value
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
