"""Restores the layout of DistributedDataParallel's gradient buckets after a resume.

DDP rebuilds its buckets after the first backward pass, in the order in which the gradients arrived. With more than two
ranks, the rounding of an all-reduced gradient depends on its position in its bucket. Without the old layout, the first
step of a new process would not be bit-identical to the original step.
"""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

import torch


class BucketOrder:
    """Records in `order` the sequence in which parameters get their gradients in the first backward pass.

    Create the object before that pass.
    """

    def __init__(self, ddp: Any) -> None:
        self._ddp, self._parameters = ddp, [one for one in ddp.parameters() if one.requires_grad]
        self.order: list[int] = []
        matters = ddp.process_group.size() > 2 and not (ddp.find_unused_parameters or ddp.static_graph)
        self._hooks = [one.register_hook(functools.partial(self._on_gradient, number))
                       for number, one in enumerate(self._parameters) if matters]

    def replay(self, order: list[int]) -> None:
        """Feeds DDP zero gradients in the saved order, so that it rebuilds its buckets, and then clears them.

        All ranks must call this method.
        """
        if not self._hooks or self.order or len(order) != len(self._parameters):
            return
        ddp, module = self._ddp, self._ddp.module
        ddp.module, ddp.require_forward_param_sync = torch.nn.Identity(), False
        ddp(torch.zeros(()))
        ddp.module = module
        for number in order:
            parameter = self._parameters[number]
            with _without_hooks(parameter):
                parameter.sum().mul(0).backward()
            self._on_gradient(number, None)
        module.zero_grad()

    def _on_gradient(self, number: int, _gradient: Any) -> None:
        self.order.append(number)
        self._hooks[number].remove()


@contextlib.contextmanager
def _without_hooks(parameter: Any) -> Iterator[None]:
    """Suspends the program's gradient hooks on a parameter. DDP's hooks are on the autograd node, and stay active."""
    tables = (getattr(parameter, name, None) for name in ("_backward_hooks", "_post_accumulate_grad_hooks"))
    with contextlib.ExitStack() as stack:
        for table in filter(None, tables):
            stack.callback(table.update, table.copy())
            table.clear()
        yield
