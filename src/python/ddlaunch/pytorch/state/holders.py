"""The objects that resumable() is given: which of their state is the same on all ranks, and when a step has ended."""
from __future__ import annotations

import sys
import weakref
from collections.abc import Callable
from typing import Any

import torch

from ..refusal import refuse
from .buckets import BucketOrder
from .deepspeed import Engine
from .tensors import get_modes, is_dtensor, set_modes


def has_state(value: Any) -> bool:
    value = getattr(value, "base_dataloader", value)  # Accelerate's wrapper has the methods even if they cannot work
    return isinstance(value, torch.Generator) or hasattr(value, "state_dict") and hasattr(value, "load_state_dict")


def get_state(value: Any) -> Any:
    return value.get_state() if isinstance(value, torch.Generator) else value.state_dict()


def set_state(value: Any, state: Any) -> None:
    value.set_state(state) if isinstance(value, torch.Generator) else value.load_state_dict(state)


def is_a(value: Any, module: str, name: str) -> bool:
    """Without importing the module."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


class _Object:
    """Like the other holders, it captures a replicated and an own state."""

    def __init__(self, value: Any) -> None:
        if not has_state(value):
            hint = "give it as loader=" if isinstance(value, torch.utils.data.DataLoader) else "leave it out"
            refuse(f"a {type(value).__name__} has no state_dict() and load_state_dict(); {hint}")
        self.value = value

    def capture(self) -> tuple[Any, Any]:
        return None, get_state(self.value)

    def load(self, _replicated: Any, own: Any) -> None:
        set_state(self.value, own)


class _Model:
    """Buffers are own state even under DDP, which only makes them equal before a forward pass."""

    def __init__(self, model: Any, world_size: int) -> None:
        if any(is_a(one, "torch.distributed.fsdp", "FullyShardedDataParallel") for one in model.modules()):
            refuse("FullyShardedDataParallel is not supported; use fully_shard")
        if any(hasattr(one, "ds_id") for one in model.parameters()):
            refuse("this model is partitioned by DeepSpeed; give its engine")
        self.ddp: Any = None
        while isinstance(model, torch.nn.parallel.DistributedDataParallel) or type(model).__name__ == "OptimizedModule":
            self.ddp = model if isinstance(model, torch.nn.parallel.DistributedDataParallel) else self.ddp
            model = next(model.children())
        self.value, self._buckets = model, self.ddp and BucketOrder(self.ddp)
        is_copy = world_size == 1 or self.ddp and self.ddp.process_group.size() == world_size
        ignored = getattr(self.ddp, "parameters_to_ignore", ())
        self.is_sharded = bool(ignored) or any(map(is_dtensor, model.parameters()))
        named = model.named_parameters(remove_duplicate=False)
        self.replicated = dict(named) if is_copy and not self.is_sharded else {}

    def capture(self) -> tuple[Any, Any]:
        own = self.value.state_dict()
        replicated = {name: own.pop(name) for name in self.replicated if name in own}
        return replicated, (own, *get_modes(self.value),
                            self.ddp and (self._buckets.order, self.ddp.require_forward_param_sync))

    def load(self, replicated: Any, own: Any) -> None:
        state, training, requires_grad, ddp = own
        if self.ddp and ddp:
            self._buckets.replay(ddp[0])
            self.ddp.require_forward_param_sync = ddp[1]
        state.update(replicated)
        self.value.load_state_dict(state)
        set_modes(self.value, training, requires_grad)


class _Optimizer:
    """Other optimizers than PyTorch's plain ones may keep different state on each rank.

    Accelerate's wrapper has only the state of the optimizer inside it, but its subclasses may have more."""

    def __init__(self, optimizer: Any, replicated: set[int]) -> None:
        self.value, self._gradient = optimizer, None
        self.after_step: Callable[[], None] | None = None
        self.is_wrapped = type(optimizer).__module__ == "accelerate.optimizer"
        inner = optimizer.optimizer if self.is_wrapped else optimizer
        self.is_replicated = (type(inner).__module__.startswith("torch.optim.")
                              and replicated.issuperset(map(id, self._parameters())))
        self._shard = getattr(optimizer, "optim", None) if is_a(
            optimizer, "torch.distributed.optim", "ZeroRedundancyOptimizer") else None
        counts = (state["step"] for state in (self._shard or optimizer).state.values() if "step" in state)
        self.steps = self._steps_seen = int(next(counts, 0))
        getattr(optimizer, "optimizer", optimizer).register_step_post_hook(self._on_step)

    def capture(self) -> tuple[Any, Any]:
        if self._shard:  # its own state_dict() would gather the shards
            return None, (self._shard.state_dict(), [{**group, "params": None} for group in self.value.param_groups])
        return (self.value.state_dict(), None) if self.is_replicated else (None, self.value.state_dict())

    def load(self, replicated: Any, own: Any) -> None:
        if self._shard:
            self._shard.load_state_dict(own[0])
            for group, saved in zip(self.value.param_groups, own[1]):  # noqa: B905
                group.update(saved, params=group["params"])
        else:  # release 0.3.0 has a wrapped optimizer's state in the own part
            self.value.load_state_dict(own if replicated is None else replicated)

    def poll(self) -> tuple[int, bool]:
        """The steps since the last call, and whether gradients wait for the next step."""
        steps, self._steps_seen = self.steps - self._steps_seen, self.steps
        gradient = self._first_gradient()
        return steps, gradient is not None and not (steps and self._gradient and gradient is self._gradient())

    def _parameters(self) -> Any:
        return (parameter for group in self.value.param_groups for parameter in group["params"])

    def _first_gradient(self) -> Any:
        return next((one.grad for one in self._parameters() if one.grad is not None), None)

    def _on_step(self, *_: Any) -> None:
        gradient = self._first_gradient()
        self.steps += 1
        self._gradient = None if gradient is None else weakref.ref(gradient)  # type: ignore[assignment]
        if self.after_step:
            self.after_step()


class State:
    """`steps` counts the optimizer's steps, or the iterations of a loop without one."""

    def __init__(self, objects: tuple[Any, ...], world_size: int) -> None:
        if not objects or not hasattr(torch.optim.Optimizer, "register_step_post_hook"):
            refuse("it needs PyTorch 2.0 or later, and the model and the optimizer as arguments")
        engines = [Engine(one, world_size) for one in objects if is_a(one, "deepspeed", "DeepSpeedEngine")]
        covered = [id(part) for engine in engines for part in engine.parts]
        rest = [one for one in objects if id(one) not in covered]
        models = [_Model(one, world_size) for one in rest if isinstance(one, torch.nn.Module)]
        replicated = {id(one) for model in models for one in model.replicated.values()}
        optimizers = [_Optimizer(one, replicated) for one in rest if isinstance(one, torch.optim.Optimizer)]
        others = [_Object(one) for one in rest if not isinstance(one, (torch.nn.Module, torch.optim.Optimizer))]
        self._holders: list[Any] = [*engines, *models, *optimizers, *others]
        self._steppers: list[Any] = [*engines, *optimizers]
        self.models = [one for one in rest if isinstance(one, torch.nn.Module)] + [one.value for one in engines]
        self.optimizers = [one.value for one in optimizers] + [one.value.optimizer for one in engines]
        self.has_engine = bool(engines)
        self._has_wrapped_optimizer = any(one.is_wrapped for one in optimizers)
        self._joinable = [one.ddp for one in models if hasattr(one.ddp, "_join_config")]
        self._known = {*covered, *map(id, objects)}
        self._parameters = [(name, one) for holder in self._holders[:len(engines) + len(models)]
                            for name, one in holder.value.named_parameters()]
        self.device = next((one.device for _, one in self._parameters if one.device.type != "cpu"), None)
        self.fits_any_world_size = (bool(replicated) and not engines and not any(one.is_sharded for one in models)
                                    and all(one.is_replicated for one in optimizers))
        self.steps: int = self._steppers[0].steps if self._steppers else 0

    def describe(self) -> str:
        """Part of a training's identity, so it stays as release 0.3.0 has written it."""
        is_plain = self.fits_any_world_size and not self._has_wrapped_optimizer
        shapes = [(name, tuple(getattr(one, "ds_shape", one.shape)), one.dtype) for name, one in self._parameters]
        return f"{[type(one.value).__name__ for one in self._holders]} {is_plain} {shapes}"

    def held_values(self) -> list[Any]:
        """The given objects, without wrappers such as DDP."""
        return [one.value for one in self._holders]

    def restored_ids(self) -> set[int]:
        """Of the objects and tensors that a snapshot brings back."""
        parts = [part for model in self.models for part in (*model.modules(), *model.parameters(), *model.buffers())]
        groups = [getattr(one, "param_groups", None) for one in self.optimizers]
        return {*self._known, *map(id, parts), *map(id, groups)}

    def call_after_steps(self, function: Callable[[], None] | None) -> bool:
        """After each step of an optimizer. False: there is none that would call it."""
        optimizers = [one for one in self._steppers if isinstance(one, _Optimizer)]
        for optimizer in optimizers:
            optimizer.after_step = function
        return bool(optimizers)

    def capture(self) -> tuple[Any, Any]:
        return tuple(zip(*[holder.capture() for holder in self._holders]))  # type: ignore[return-value]  # noqa: B905

    def load(self, replicated: Any, own: Any) -> None:
        for number, holder in enumerate(self._holders):
            holder.load(replicated[number], own[number])

    def has_ended_a_step(self) -> bool:
        """Once in each iteration. Between the micro-batches of a step, gradients would be lost."""
        if any(one._join_config.enable for one in self._joinable):
            refuse("join() is not supported, since the ranks must make the same steps; give all as many batches")
        polled = [stepper.poll() for stepper in self._steppers] or [(1, False)]
        steps = max(steps for steps, _ in polled)
        self.steps += steps
        return steps > 0 and not any(is_waiting for _, is_waiting in polled)

    def lacks(self, value: Any) -> bool:
        """Whether the program has forgotten to give this."""
        kinds = {kind.__name__ for kind in type(value).__mro__} & {"Optimizer", "LRScheduler", "GradScaler"}
        return bool(kinds) and id(value) not in self._known and getattr(value, "is_enabled", lambda: True)()
