"""Finds the ends of steps in a loop that does not mark them, by counting what its optimizers do."""
from __future__ import annotations

import weakref
from typing import Any

from ...state.optimizer import unwrapped
from ...state.optimizer import parameters_of
from ...training.session import Session


class _OptimizerSteps:
    def __init__(self, optimizer: Any) -> None:
        self._optimizer, self._steps = optimizer, 0
        self._gradient: Any = None  # a weak reference to the first gradient of the last step
        self.hook = unwrapped(optimizer, "optimizer").register_step_post_hook(self._on_step)

    def poll(self) -> tuple[int, bool]:
        """Returns the number of steps since the last call, and whether there are gradients that no step has used yet.
        """
        steps, self._steps = self._steps, 0
        gradient = self._first_gradient()
        return steps, gradient is not None and not (steps and self._gradient and gradient is self._gradient())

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


class StepCounter:
    """Counts in `steps` the optimizer steps of a training loop, or its iterations if it has no optimizer."""

    def __init__(self, session: Session) -> None:
        self._engines = [_EngineSteps(one) for one in session.state.engines]
        self._optimizers = [_OptimizerSteps(one) for one in session.optimizer_watch.optimizers]
        self.steps = session.optimizer_watch.steps_made()

    def on_loaded(self, steps: int) -> None:
        self.steps = steps
        for engine in self._engines:
            engine.poll()

    def has_ended_a_step(self) -> bool:
        """Updates `steps`, and returns whether a step was made and no gradients are pending.

        Call it once in each iteration. A snapshot between the micro-batches of a step would lose the gradients."""
        counters: list[Any] = [*self._engines, *self._optimizers]
        polled = [counter.poll() for counter in counters] or [(1, False)]
        steps = max(steps for steps, _ in polled)
        self.steps += steps
        return steps > 0 and not any(is_waiting for _, is_waiting in polled)

    def close(self) -> None:
        for optimizer in self._optimizers:
            optimizer.hook.remove()
