"""Undoes the dummy optimizer steps that an object may make inside its state_dict() or load_state_dict().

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
except ImportError:  # PyTorch 1.13 lacks this hook, but it also lacks get_state_dict() and set_state_dict().
    register_optimizer_step_pre_hook = contextlib.nullcontext


class DummySteps:
    """Tracks the optimizers on which one object has made dummy steps.

    The optimizers are numbered in the order of their first dummy step, which is the same in every process.
    """

    def __init__(self) -> None:
        self._optimizers: list[Any] = []  # weak references, since the program may replace an optimizer
        self.idle: list[int] = []  # The numbers of the optimizers that had no state yet at the last capture.
        # During a load, this maps each optimizer's number to the state that its dummy step has created.
        self.made: dict[int, dict[Any, Any]] = {}

    @contextlib.contextmanager
    def undone(self, keeps_state: bool = False) -> Iterator[None]:
        """Undoes each step in the `with` block that an optimizer without state makes with a learning rate of zero.

        With `keeps_state`, the state that such a step creates is kept in `made`, so that a load can fill its tensors.
        """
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
        """Puts the state in `made` back into the optimizers, so that the `with` block can load into it.

        `idle` lists the optimizers that had no state when the snapshot was taken. Their state is cleared afterwards.
        """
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
        """Restores an optimizer's attributes and parameter groups after a dummy step, and clears its state.

        Some optimizers count their steps there. The learning rates are left alone, since the step's caller resets them.
        """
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
