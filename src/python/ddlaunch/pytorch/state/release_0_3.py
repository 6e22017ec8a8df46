"""Loads what resumable() and the trainers of release 0.3.0 have saved. Those snapshots have no names and no pieces."""
from __future__ import annotations

from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel

from ..._snapshots import Snapshot
from .deepspeed_engine import Engine
from .discovery import core_of
from .holder import LAYOUT, Holder
from .model import Model, wrappers_of
from .objects import Generator
from .optimizer import Optimizer, ZeroOptimizer
from .payload import read_state
from .tensors import is_dtensor, shape_of


class UnnamedState:
    """Each part has a tuple with one state for each of `values`."""

    def __init__(self, objects: list[Any], holders: list[Holder], world_size: int) -> None:
        self._holders = {id(core_of(holder.value)): holder for holder in holders}
        self._world_size = world_size
        engines = [holder for holder in holders if isinstance(holder, Engine)]
        covered = {id(None), *(id(part) for engine in engines for part in engine.parts)}
        rest = [one for one in objects if id(one) not in covered]
        self._engines = [engine.value for engine in engines]
        self._models = [_wrappers(one) for one in rest if isinstance(one, torch.nn.Module)]
        self._optimizers = [one for one in rest if isinstance(one, torch.optim.Optimizer)]
        others = [one for one in rest if not isinstance(one, (torch.nn.Module, torch.optim.Optimizer))]
        self._modules = self._engines + [wrappers[-1] for wrappers in self._models]
        self.values = self._modules + self._optimizers + others

    def describe(self) -> str:
        """It was part of a training's identity, so it must not change."""
        named = [pair for module in self._modules for pair in module.named_parameters()]
        shapes = [(name, shape_of(one), one.dtype) for name, one in named]
        return f"{[type(one).__name__ for one in self.values]} {self._is_plain()} {shapes}"

    def load(self, snapshot: Snapshot, device: torch.device | None, rank: int) -> None:
        """Models and optimizers copy from the host, so the device never holds their state twice."""
        copying = len(self._modules) + len(self._optimizers)
        own = read_state(snapshot.own, device, on_host=lambda part: part["state"][:copying])["state"]
        replicated = read_state(snapshot.replicated, device, on_host=lambda part: part)
        for number, value in enumerate(self.values):
            holder = self._holders.get(id(core_of(value)))
            if holder:
                entries = _entries(holder, replicated[number], own[number])
                holder.prepare(entries.get(LAYOUT))
                holder.load(entries)
            if isinstance(holder, Generator) and rank >= snapshot.world_size:
                holder.branch(snapshot.step, rank)

    def _is_plain(self) -> bool:
        replicated: set[int] = set()
        for *wrappers, model in self._models:
            ddp = next((one for one in wrappers if isinstance(one, DistributedDataParallel)), None)
            if getattr(ddp, "parameters_to_ignore", ()) or any(map(is_dtensor, model.parameters())):
                return False
            if self._world_size == 1 or (ddp and ddp.process_group.size() == self._world_size):
                replicated.update(map(id, model.parameters()))
        if self._engines or not all(type(one).__module__.startswith("torch.optim.") for one in self._optimizers):
            return False
        groups = [group for optimizer in self._optimizers for group in optimizer.param_groups]
        return bool(replicated) and all(id(one) in replicated for group in groups for one in group["params"])


def read_trainer_state(snapshot: Snapshot, device: torch.device) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns a trainer's small values, and the state for load_trainer_state(), which stays on the host."""
    values = read_state(snapshot.own, device, on_host=lambda part: part["model"])
    replicated = read_state(snapshot.replicated, device, on_host=lambda part: part)
    values["model"].update(replicated["parameters"])
    for number, optimizer in enumerate(values["optimizers"]):
        optimizer["state"] = replicated["optimizers"][number]
    return values, {key: values.pop(key, None) for key in ("model", "optimizers", "modes", "buckets")}


def load_trainer_state(state: dict[str, Any], holders: list[Holder]) -> None:
    """Loads what read_trainer_state() has returned. The first model in `holders` is the trained one."""
    model = next(one for one in holders if isinstance(one, Model))
    layout = (*(state["modes"] or ([], [])), (state["buckets"] or [], True))
    model.prepare(layout)
    model.load({**state["model"], LAYOUT: layout})
    for number, optimizer in enumerate(one for one in holders if isinstance(one, Optimizer)):
        optimizer.load({"": state["optimizers"][number]})


def _wrappers(model: Any) -> list[Any]:
    """The release did not look into Fabric's wrapper."""
    return [model] if type(model).__name__ == "_FabricModule" else wrappers_of(model)


def _entries(holder: Holder, replicated: Any, own: Any) -> dict[str, Any]:
    if isinstance(holder, Engine):
        return {"training": [], **own, "module": replicated, "local": own["module"]}
    if isinstance(holder, Model):
        return {**own[0], **replicated, LAYOUT: own[1:]}
    if isinstance(holder, ZeroOptimizer):
        return {"partition": own[0], "param_groups": own[1], LAYOUT: []}
    return {"": replicated if isinstance(holder, Optimizer) and replicated is not None else own}
