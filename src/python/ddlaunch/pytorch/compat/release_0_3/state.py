"""Loads the snapshots that resumable() of release 0.3.0 saved. They store objects by position instead of by name."""
from __future__ import annotations

from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel

from ...._snapshots import Snapshot
from ...state import NamedState
from ...state.deepspeed_engine import Engine
from ...state.discovery import core_of
from ...state.holder import LAYOUT, Holder
from ...state.model import Model, wrappers_of
from ...state.objects import Generator
from ...state.optimizer import Optimizer, ZeroOptimizer
from ...state.tensors import is_dtensor, shape_of
from .payload import read_state


class LoopState(NamedState):
    """A NamedState that can also load the snapshots of release 0.3.0.

    Each part of such a snapshot holds a tuple with one state for each object in `values`, in the same order.
    """

    def __init__(self, objects: dict[str, Any]) -> None:
        super().__init__(objects, unpickles_anything=True)
        self._holders_by_id = {id(core_of(holder.value)): holder for holder in self.holders}
        engines = [holder for holder in self.holders if isinstance(holder, Engine)]
        covered = {id(None), *(id(part) for engine in engines for part in engine.parts)}
        rest = [one for one in objects.values() if id(one) not in covered]
        self._engines = [engine.value for engine in engines]
        self._models = [_wrappers(one) for one in rest if isinstance(one, torch.nn.Module)]
        self._optimizers = [one for one in rest if isinstance(one, torch.optim.Optimizer)]
        others = [one for one in rest if not isinstance(one, (torch.nn.Module, torch.optim.Optimizer))]
        self._modules = self._engines + [wrappers[-1] for wrappers in self._models]
        self.values = self._modules + self._optimizers + others

    def describe_as_0_3(self) -> str:
        """Returns the text with which release 0.3.0 described the objects.

        The text must not change, because old snapshots are found by an identity that contains it.
        """
        named = [pair for module in self._modules for pair in module.named_parameters()]
        shapes = [(name, shape_of(one), one.dtype) for name, one in named]
        return f"{[type(one).__name__ for one in self.values]} {self._is_plain()} {shapes}"

    def own_values(self, snapshot: Snapshot, rank: int | None = None) -> Any:
        if snapshot.has_pieces:
            return super().own_values(snapshot, rank)
        return read_state(snapshot.own, self.device, on_host=lambda part: part["state"])

    def load(self, snapshot: Snapshot, *args: Any, **options: Any) -> None:
        if snapshot.has_pieces:
            super().load(snapshot, *args, **options)
        else:
            self._load_unnamed(snapshot, self.device, self._rank)

    def _load_unnamed(self, snapshot: Snapshot, device: torch.device | None, rank: int) -> None:
        """Loads a snapshot of release 0.3.0 into the objects.

        The state of models and optimizers is read into host memory first, so that the GPU never holds it twice.
        """
        copying = len(self._modules) + len(self._optimizers)
        own = read_state(snapshot.own, device, on_host=lambda part: part["state"][:copying])["state"]
        replicated = read_state(snapshot.replicated, device, on_host=lambda part: part)
        for number, value in enumerate(self.values):
            holder = self._holders_by_id.get(id(core_of(value)))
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


def _wrappers(model: Any) -> list[Any]:
    """Returns the model's wrappers and the model as release 0.3.0 saw them. It did not unwrap Fabric's wrapper."""
    return [model] if type(model).__name__ == "_FabricModule" else wrappers_of(model)


def _entries(holder: Holder, replicated: Any, own: Any) -> dict[str, Any]:
    if isinstance(holder, Engine):
        return {"training": [], **own, "module": replicated, "local": own["module"]}
    if isinstance(holder, Model):
        return {**own[0], **replicated, LAYOUT: own[1:]}
    if isinstance(holder, ZeroOptimizer):
        return {"partition": own[0], "param_groups": own[1], LAYOUT: []}
    return {"": replicated if isinstance(holder, Optimizer) and replicated is not None else own}
