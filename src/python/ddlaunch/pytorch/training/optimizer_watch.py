"""Detects the steps of optimizers through hooks.

It also knows when the hooks are unreliable: a CUDA graph replays a step without calling any hook.
"""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable
from typing import Any

import torch

from ..state.optimizer import parameters_of, unwrapped
from ..state.tensors import is_capturing_a_graph, is_dtensor

is_compiling = getattr(getattr(torch, "compiler", None), "is_compiling", lambda: False)


def steps_made(optimizer: Any) -> int:
    """Returns the step count in the optimizer's state, or 0 if it has none, as with plain SGD."""
    # ZeroRedundancyOptimizer keeps this rank's optimizer in the attribute `optim`.
    local = getattr(optimizer, "optim", optimizer)
    states = (state for state in local.state.values() if isinstance(state, dict))
    count = next((state["step"] for state in states if "step" in state), 0)
    return 0 if isinstance(count, torch.Tensor) and count.numel() != 1 else int(count)


class OptimizerWatch:
    """Calls `after_step` after each step of a DeepSpeed engine, and of an optimizer that runs as plain Python code."""

    def __init__(self, optimizers: list[Any], engines: list[Any], after_step: Callable[[], None]) -> None:
        self._engines, self._after_step = engines, after_step
        self._hooks: list[Any] = []
        self.watch(optimizers)
        # Patch the engine's method: DeepSpeed has no step hook, and calls its inner optimizer once per parameter group.
        for engine in engines:
            engine._take_model_step = functools.partial(self._step_engine, engine._take_model_step)
        # Whether steps may be replayed as a CUDA graph. The `capturable` option is checked, since the graph may have
        # been captured before our hooks were installed.
        self._may_be_replayed = any(group.get("capturable") for one in self.optimizers for group in one.param_groups)
        self.has_ever_stepped = False
        # The next three members let poll() tell what has happened since its last call.
        self.has_stepped = False
        self._engine_steps = 0
        # The sum of the gradients' version counters at the last poll(), or None if it is unknown.
        self._gradient_version: int | None = None

    @property
    def sees_steps(self) -> bool:
        """Whether the hooks can be expected to see the next step, which they cannot in a replayed CUDA graph."""
        return bool(self._engines) or (self.has_ever_stepped and not self._may_be_replayed)

    def watch(self, optimizers: list[Any]) -> None:
        """Hooks these optimizers in place of any earlier ones."""
        while self._hooks:
            self._hooks.pop().remove()
        of_engines = {id(engine.optimizer) for engine in self._engines}
        self.optimizers = [one for one in optimizers if id(one) not in of_engines]
        for optimizer in self.optimizers:
            # An optimizer wrapper that has not called Optimizer.__init__() cannot register hooks.
            with contextlib.suppress(AttributeError):
                self._hooks.append(unwrapped(optimizer, "optimizer").register_step_post_hook(self._on_step))

    def steps_made(self) -> int:
        """Returns the step count of the first DeepSpeed engine, or else of the first optimizer, or else 0."""
        if self._engines:
            return int(self._engines[0].global_steps)
        return steps_made(self.optimizers[0]) if self.optimizers else 0

    def poll(self) -> bool:
        """Returns whether a step has ended since the last call. False means that gradients are being accumulated."""
        engine_steps = sum(engine.global_steps for engine in self._engines)
        has_stepped = self.has_stepped or engine_steps != self._engine_steps
        self.has_stepped, self._engine_steps = False, engine_steps
        if has_stepped or self.sees_steps:
            self._gradient_version = None
            return has_stepped
        return not (self._hooks and self._may_have_accumulated())

    def close(self) -> None:
        self.watch([])
        for engine in self._engines:
            vars(engine).pop("_take_model_step", None)

    def _step_engine(self, plain: Callable[..., None], *args: Any, **named: Any) -> None:
        plain(*args, **named)
        self._after_step()

    def _may_have_accumulated(self) -> bool:
        """Whether a backward pass may have added to the gradients since the last poll().

        A backward pass that adds to a gradient increments its version counter. The replay of a CUDA graph does not.
        """
        parameters = [one for optimizer in self.optimizers for one in parameters_of(optimizer)]
        versions = [one.grad._version for one in parameters if one.grad is not None]
        before, self._gradient_version = self._gradient_version, sum(versions) if versions else None
        # FSDP accumulates gradients in its own tensors, so the version counters of `.grad` show nothing.
        if any(map(is_dtensor, parameters)):
            return not self._may_be_replayed
        return bool(versions) and self._gradient_version != before

    def _on_step(self, *_: Any) -> None:
        """The optimizers' step hook. Under torch.compile it only sets flags: a counter would recompile every step."""
        self.has_stepped = self.has_ever_stepped = True
        if is_compiling():
            return
        if is_capturing_a_graph():
            self._may_be_replayed = True
        else:
            self._after_step()
