"""Creates a Holder, which saves and loads one object, for each object that a program has named for its snapshots.

Objects inside named containers and inside Accelerate's objects get holders too.
"""
from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch

from ..data import random_state
from ..fields import Fields
from . import megatron
from .deepspeed_engine import Engine
from .flattening import FlatState
from .holder import Holder, Unsupported, is_a
from .model import FlatModel, Model, has_flat_parameters, wrappers_of
from .nesting import MAX_DEPTH, items_of
from .objects import Attribute, BareTensor, Generator, NamedDict, NamedFields, NamedList, Stateful, has_state
from .optimizer import Optimizer, ZeroOptimizer, unwrapped
from .tensors import local_of

_PREPARED = ("_models", "_optimizers", "_schedulers", "_custom_objects")


def find_holders(objects: dict[str, Any], world_size: int) -> list[Holder]:
    """Returns the holders in the order of capture and load: engines, models, optimizers, and then the rest."""
    named = members_in(objects)
    hidden = [member for name, value in named for member in _hidden_in(name, value)]
    found = _distinct(named + hidden)
    engines = [Engine(name, one, world_size) for name, one in found if is_a(one, "deepspeed", "DeepSpeedEngine")]
    covered = {id(core_of(part)) for engine in engines for part in engine.parts}
    models: list[Model] = []
    optimizers: list[Optimizer] = []
    others: list[Holder] = []
    for name, value in found:
        if id(core_of(value)) in covered:
            continue
        if isinstance(value, torch.nn.Module):
            models.append((FlatModel if has_flat_parameters(value) else Model)(name, value, world_size))
        elif isinstance(value, torch.optim.Optimizer):
            optimizers.append((ZeroOptimizer if ZeroOptimizer.holds(value) else Optimizer)(name, value, models))
        else:
            others.append(_holder_of(name, value))
    return [*engines, *models, *optimizers, *others]


def members_in(objects: dict[str, Any]) -> list[tuple[str, Any]]:
    """Returns each object that gets a holder, with its name. A container is returned as its holder."""
    return [member for name, value in objects.items() for member in _members(name, value)]


def is_plain_object(value: Any) -> bool:
    """Returns whether a result of members_in() has no holder in this layer, as its state is in its attributes."""
    is_array = isinstance(value, torch.Tensor) or is_a(value, "numpy", "ndarray")
    return not (isinstance(value, Holder) or is_array or needs_a_holder(value) or megatron.is_distributed(value))


def mark_trained(holders: list[Holder]) -> None:
    """Sets `is_trained` on the holders of the models and tensors that one of the named optimizers updates.

    If the program has named no optimizer, everything that requires gradients counts as trained. Call this function
    after the holders' capture(), which finds the models' parameters.
    """
    optimized = {id(one) for holder in holders if isinstance(holder, Optimizer) for one in holder.parameters()}
    for holder in holders:
        if isinstance(holder, (Model, BareTensor)):
            tensors = holder.parameters.values() if isinstance(holder, Model) else [holder.value]
            has_gradients = any(getattr(one, "requires_grad", False) for one in tensors)
            holder.is_trained = not optimized.isdisjoint(map(id, tensors)) if optimized else has_gradients


def assign_loose_parameters(states: list[FlatState]) -> None:
    """Finds each optimizer's parameters that no named object saves, and puts them in `loose` of its holder.

    The optimizer's holder then saves those parameters itself.
    """
    holders = [state.holder for state in states]
    covered = {id(one) for holder in holders if isinstance(holder, Model) for one in holder.parameters.values()}
    covered.update(id(one) for holder in holders if isinstance(holder, (FlatModel, Engine))
                   for one in holder.value.parameters())
    memory = {(leaf.local.data_ptr(), tuple(leaf.value.shape)) for state in states for leaf in state.leaves.values()}

    def is_loose(parameter: Any) -> bool:
        if id(parameter) in covered or torch.nn.parameter.is_lazy(parameter):
            return False
        return (local_of(parameter).data_ptr(), tuple(parameter.shape)) not in memory

    for holder in holders:
        if isinstance(holder, Optimizer):
            holder.loose = {f"#{number}": one for number, one in enumerate(holder.parameters()) if is_loose(one)}


def core_of(value: Any) -> Any:
    """Returns the model, optimizer or scheduler inside any wrappers that have no state of their own, such as DDP."""
    if isinstance(value, torch.nn.Module):
        return wrappers_of(value)[-1]
    if is_a(value, "accelerate.scheduler", "AcceleratedScheduler"):
        return value.scheduler
    if is_a(value, "accelerate.utils.deepspeed", "DeepSpeedOptimizerWrapper"):
        return value.optimizer
    return unwrapped(value)


def _holder_of(name: str, value: Any) -> Holder:
    if isinstance(value, Holder):
        return value
    if random_state.is_generator(value):
        return Generator(name, value)
    if isinstance(value, torch.Tensor) or is_a(value, "numpy", "ndarray"):
        return BareTensor(name, value)
    if is_a(value, "accelerate", "Accelerator"):
        return Attribute(name, value, "step")
    if megatron.is_distributed(value):
        return megatron.DistributedOptimizer(name, value)
    if has_state(value):
        return Stateful(name, value)
    remedy = "; wrap it in ddlaunch.Batches" if isinstance(value, torch.utils.data.DataLoader) else ""
    raise Unsupported(f"`{name}` is a {type(value).__name__} and has no state_dict() and load_state_dict(){remedy}")


def _is_container(value: Any) -> bool:
    return isinstance(value, (dict, list, tuple)) and not hasattr(type(value), "load_state_dict")


def needs_a_holder(value: Any, depth: int = MAX_DEPTH) -> bool:
    """Whether a container's member is, or contains, an object that a load must not replace."""
    if _is_container(value):
        return depth > 0 and any(needs_a_holder(one, depth - 1) for _, one in items_of(value))
    is_known = isinstance(value, (torch.nn.Parameter, torch.utils.data.DataLoader))
    return is_known or is_a(value, "accelerate", "Accelerator") or has_state(value)


def _members(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    is_fields = type(value) is Fields
    if is_fields or _is_container(value):
        is_tuple, members = isinstance(value, tuple), value.state_dict() if is_fields else value
        objects = {key: one for key, one in items_of(members) if is_tuple or needs_a_holder(one)}
        for key, member in objects.items():
            yield from _members(f"{name}.{key}", member)
        if is_fields:
            yield name, NamedFields(name, value, objects)
        elif not is_tuple:
            yield name, (NamedList if isinstance(value, list) else NamedDict)(name, value, objects)
    elif value is not None:
        yield name, value


def _hidden_in(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yields the objects inside an Accelerator or its optimizer that Accelerate's save_state() would save."""
    is_accelerator = is_a(value, "accelerate", "Accelerator")
    if is_accelerator or is_a(value, "accelerate.optimizer", "AcceleratedOptimizer"):
        yield from _members(f"{name}.scaler", value.scaler)
    for attribute in _PREPARED if is_accelerator else ():
        yield from _members(f"{name}.{attribute[1:]}", tuple(getattr(value, attribute)))


def _distinct(named: list[tuple[str, Any]]) -> list[tuple[str, Any]]:
    """Removes duplicates from a list of (name, object) pairs. Wrappers around the same object count as duplicates.

    An object that is found twice keeps its first name. A model keeps its outermost wrapper."""
    by_core: dict[int, tuple[str, Any]] = {}
    for name, value in named:
        first_name, first = by_core.setdefault(id(core_of(value)), (name, value))
        if len(wrappers_of(value)) > len(wrappers_of(first)):
            by_core[id(core_of(value))] = (first_name, value)
    return list(by_core.values())
