"""Loads the objects that resumable() of release 0.3.0 saved. It stored them by position instead of by name."""
from __future__ import annotations

from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel

from ...._pieces import Misfit
from ...._snapshots import Snapshot
from ...data import random_state
from ...data.batches import Batches
from ...data.persistent import PersistentWorkers
from ...fields import Fields
from ...state import NamedState
from ...state.deepspeed_engine import Engine
from ...state.discovery import core_of
from ...state.holder import LAYOUT, Holder
from ...state.model import Model, wrappers_of
from ...state.objects import Generator, Stateful
from ...state.optimizer import Optimizer, ZeroOptimizer
from ...state.tensors import is_dtensor, shape_of
from ...state.unpickling import Permits
from .payload import read_state


def read_values(state: NamedState, snapshot: Snapshot) -> Any:
    """Returns this rank's random state, and the loop's position and variables."""
    values = read_state(snapshot.own, _permits_of(state), state.device, on_host=lambda part: part["state"])
    del values["state"]
    return values


class LoopObjects:
    """The objects of a Training that resumable() could be given, in the order in which a snapshot stores them."""

    def __init__(self, state: NamedState, objects: dict[str, Any]) -> None:
        self._state = state
        engines = [holder for holder in state.holders if isinstance(holder, Engine)]
        covered = {id(part) for engine in engines for part in engine.parts}
        rest = [one for one in objects.values() if id(one) not in covered and _could_be_given(one)]
        self._engines = [engine.value for engine in engines]
        self._models = [_wrappers(one) for one in rest if isinstance(one, torch.nn.Module)]
        self._optimizers = [one for one in rest if isinstance(one, torch.optim.Optimizer)]
        others = [one for one in rest if not isinstance(one, (torch.nn.Module, torch.optim.Optimizer))]
        self._modules = self._engines + [wrappers[-1] for wrappers in self._models]
        self.values = self._modules + self._optimizers + others

    def describe(self, world_size: int) -> str:
        """Returns the text with which release 0.3.0 described the objects.

        The text must not change, because old snapshots are found by an identity that contains it.
        """
        named = [pair for module in self._modules for pair in module.named_parameters()]
        shapes = [(name, shape_of(one), one.dtype) for name, one in named]
        return f"{[type(one).__name__ for one in self.values]} {self._is_plain(world_size)} {shapes}"

    def read(self, snapshot: Snapshot) -> dict[Holder, dict[str, Any]]:
        """Returns the saved entries of each object's holder. Raises Misfit if the objects are not the saved ones.

        The state of models and optimizers is read into host memory, so that the GPU never holds it twice.
        """
        device, permits = self._state.device, _permits_of(self._state)
        copying = len(self._modules) + len(self._optimizers)
        own = read_state(snapshot.own, permits, device, on_host=lambda part: part["state"][:copying])["state"]
        replicated = read_state(snapshot.replicated, permits, device, on_host=lambda part: part)
        if len(own) != len(self.values):
            raise Misfit(f"resumable() was given {len(own)} objects, but Training has {len(self.values)} with a "
                         "state_dict(); name the same objects, and add others only after the next snapshot")
        holders = {id(core_of(holder.value)): holder for holder in self._state.holders}
        found = {}
        for number, value in enumerate(self.values):
            if holder := holders.get(id(core_of(value))):
                found[holder] = _checked_entries(holder, replicated[number], own[number])
        return found

    def _is_plain(self, world_size: int) -> bool:
        replicated: set[int] = set()
        for *wrappers, model in self._models:
            ddp = next((one for one in wrappers if isinstance(one, DistributedDataParallel)), None)
            if getattr(ddp, "parameters_to_ignore", ()) or any(map(is_dtensor, model.parameters())):
                return False
            if world_size == 1 or (ddp and ddp.process_group.size() == world_size):
                replicated.update(map(id, model.parameters()))
        if self._engines or not all(type(one).__module__.startswith("torch.optim.") for one in self._optimizers):
            return False
        groups = [group for optimizer in self._optimizers for group in optimizer.param_groups]
        return bool(replicated) and all(id(one) in replicated for group in groups for one in group["params"])


def load(found: dict[Holder, dict[str, Any]], snapshot: Snapshot, rank: int) -> None:
    """Loads the result of LoopObjects.read(). A newly added rank gets random streams of its own."""
    for holder, entries in found.items():
        holder.prepare(entries.get(LAYOUT))
        holder.load(entries)
        if isinstance(holder, Generator) and rank >= snapshot.world_size:
            random_state.branch_generator(holder.value, snapshot.step, rank)


def _permits_of(state: NamedState) -> Permits:
    """Allows what any named object may contain, since this format has a single pickle for all of them."""
    return Permits.union(holder.permits for holder in state.holders)


def _could_be_given(value: Any) -> bool:
    has_methods = hasattr(value, "load_state_dict") and not isinstance(value, (Batches, Fields, PersistentWorkers))
    return has_methods or isinstance(value, torch.Generator)


def _wrappers(model: Any) -> list[Any]:
    """Returns the model's wrappers and the model as release 0.3.0 saw them. It did not unwrap Fabric's wrapper."""
    return [model] if type(model).__name__ == "_FabricModule" else wrappers_of(model)


def _checked_entries(holder: Holder, replicated: Any, own: Any) -> dict[str, Any]:
    live = holder.capture_before_training()
    entries = _entries(holder, replicated, own)
    if isinstance(holder, Model):
        holder.check(entries, live, entries[LAYOUT])
    # Many objects accept any dict in load_state_dict(), so they would not notice another object's state.
    present = live.get("") if isinstance(holder, Stateful) else None
    if present and isinstance(present, dict) and not (isinstance(own, dict) and present.keys() & own.keys()):
        raise Misfit(f"the snapshot has another object in the place of `{holder.name}`; name the objects in the order "
                     "in which resumable() was given them")
    return entries


def _entries(holder: Holder, replicated: Any, own: Any) -> dict[str, Any]:
    if isinstance(holder, Engine):
        return {"training": [], **own, "module": replicated, "local": own["module"]}
    if isinstance(holder, Model):
        return {**own[0], **replicated, LAYOUT: own[1:]}
    if isinstance(holder, ZeroOptimizer):
        return {"partition": own[0], "param_groups": own[1], LAYOUT: []}
    return {"": replicated if isinstance(holder, Optimizer) and replicated is not None else own}
