"""Finds the ends of steps in a loop that does not mark them, by counting what its optimizers do."""
from __future__ import annotations

import weakref
from typing import Any

from ...._collectives import all_reduce
from ...state.model import FlatModel, Model
from ...state.optimizer import unwrapped
from ...state.optimizer import parameters_of
from ...state.tensors import is_dtensor
from ...training.session import ARRIVAL_SECONDS, Session


class _OptimizerSteps:
    def __init__(self, optimizer: Any) -> None:
        self._optimizer, self._steps = optimizer, 0
        self._gradient: Any = None  # a weak reference to the first gradient of the last step
        self._version = 0  # that gradient's version, which a further backward pass raises
        self.hook = unwrapped(optimizer, "optimizer").register_step_post_hook(self._on_step)

    def poll(self) -> tuple[int, bool]:
        """The steps since the last call, and whether gradients wait for the next step."""
        steps, self._steps = self._steps, 0
        gradient = self._first_gradient()
        if gradient is None or not (self._gradient and gradient is self._gradient()):
            return steps, gradient is not None
        if steps:
            self._version = gradient._version
        return steps, gradient._version != self._version

    def _first_gradient(self) -> Any:
        return next((one.grad for one in parameters_of(self._optimizer) if one.grad is not None), None)

    def _on_step(self, *_: Any) -> None:
        gradient = self._first_gradient()
        self._steps += 1
        self._gradient = None if gradient is None else weakref.ref(gradient)


class _EngineSteps:
    def __init__(self, engine: Any) -> None:
        self._engine, self._seen = engine, engine.global_steps

    def poll(self) -> tuple[int, bool]:
        steps, self._seen = self._engine.global_steps - self._seen, self._engine.global_steps
        return steps, self._engine.micro_steps % self._engine.gradient_accumulation_steps() != 0


def _is_data_parallel(holder: Any) -> bool:
    """Whether all ranks get a model's gradients from one reduction, so that they skip the same updates."""
    is_model = isinstance(holder, Model) and holder.is_trained
    return is_model and bool(isinstance(holder, FlatModel) or holder.replicated
                             or any(map(is_dtensor, holder.parameters.values())))


class StepCounter:
    """`steps` counts the optimizer's steps, or the iterations of a loop without one.

    Unless the model is data parallel, ranks may update in different iterations. They then vote in each one."""

    def __init__(self, session: Session) -> None:
        self._engines = [_EngineSteps(one) for one in session.state.engines]
        self._optimizers = [_OptimizerSteps(one) for one in session.optimizer_watch.optimizers]
        self.steps = session.optimizer_watch.steps_made()
        self._votes = False
        if session.snapshots.enabled:
            is_parallel = bool(self._engines) or any(map(_is_data_parallel, session.state.holders))
            self._votes = all(all_reduce([bool(self._optimizers), not is_parallel], "max", ARRIVAL_SECONDS))

    def on_loaded(self, steps: int) -> None:
        self.steps = steps
        for engine in self._engines:
            engine.poll()

    def has_ended_a_step(self) -> bool:
        """Updates `steps`, and returns whether a step was made and no gradients are pending.

        Call it once in each iteration. A snapshot between the micro-batches of a step would lose the gradients."""
        counters: list[Any] = [*self._engines, *self._optimizers]
        polled = [counter.poll() for counter in counters] or [(int(not self._votes), False)]
        before, is_waiting = self.steps, any(is_waiting for _, is_waiting in polled)
        self.steps += max(steps for steps, _ in polled)
        if self._votes:
            self.steps, is_waiting, _, before = all_reduce([self.steps, is_waiting, 1, before], "max", ARRIVAL_SECONDS)
        return self.steps > before and not is_waiting

    def finish(self) -> None:
        """Answers the votes of ranks that make more iterations, so that they take no snapshot without this one."""
        is_looping = self._votes
        while is_looping:
            self.steps, _, is_looping, _ = all_reduce([self.steps, 1, 0, 0], "max", ARRIVAL_SECONDS)

    def close(self) -> None:
        for optimizer in self._optimizers:
            optimizer.hook.remove()
