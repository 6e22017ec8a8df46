"""Undoes the optimizer steps that an object makes when it is asked for its state.

get_state_dict() and set_state_dict() of torch.distributed.checkpoint create an optimizer's missing state by a step with
a learning rate of zero. That leaves the weights alone, but Adam counts it.
"""
from __future__ import annotations

import contextlib
import weakref
from collections.abc import Iterator
from typing import Any

from ..data import random_state

try:
    from torch.optim.optimizer import register_optimizer_step_pre_hook
except ImportError:  # PyTorch 1.13 has neither the hook nor those functions
    register_optimizer_step_pre_hook = contextlib.nullcontext


class DummySteps:
    """Knows the optimizers that one object has stepped. Their order is the same in each process."""

    def __init__(self) -> None:
        self._optimizers: list[Any] = []  # weak references, since the program may replace an optimizer
        self.idle: list[int] = []  # the numbers of those that had no state at the last capture
        self.made: dict[int, dict[Any, Any]] = {}  # during a load: the state that each one's step has made

    @contextlib.contextmanager
    def undone(self, keeps_state: bool = False) -> Iterator[None]:
        """With `keeps_state`, the state that was made stays in `made`, so that a load can fill it."""
        def before_step(optimizer: Any, *_: Any) -> None:
            if optimizer.state or any(group.get("lr") for group in optimizer.param_groups):
                return
            reference = weakref.ref(optimizer)
            if reference not in self._optimizers:
                self._optimizers.append(reference)
            self.idle.append(self._optimizers.index(reference))
            stack.enter_context(self._preserved(self.idle[-1], keeps_state))

        self.idle = []
        with contextlib.ExitStack() as stack, register_optimizer_step_pre_hook(before_step):
            yield

    @contextlib.contextmanager
    def loading(self, idle: list[int]) -> Iterator[None]:
        """Gives the optimizers their state back for a load. Those that were `idle` at the snapshot end without any."""
        optimizers = [reference() for reference in self._optimizers]
        for number, state in self.made.items():
            optimizers[number].state.update(state)
        yield
        for number in self.made.keys() & idle:
            optimizers[number].state.clear()

    def tensor_ids(self) -> set[int]:
        states = [one for state in self.made.values() for one in state.values() if isinstance(one, dict)]
        return {id(tensor) for state in states for tensor in state.values()}

    @contextlib.contextmanager
    def _preserved(self, number: int, keeps_state: bool) -> Iterator[None]:
        """Some optimizers count steps in their groups or attributes. The step's caller restores the rates itself."""
        optimizer = self._optimizers[number]()
        copies = [(members, dict(members)) for members in (vars(optimizer), *optimizer.param_groups)]
        optimizer._optimizer_step_post_hooks = {}
        try:
            with random_state.preserved():
                yield
        finally:
            if keeps_state:
                self.made.setdefault(number, dict(optimizer.state))
            optimizer.state.clear()
            for members, copy in copies:
                if "lr" in members:
                    copy["lr"] = members["lr"]
                members.clear()
                members.update(copy)
