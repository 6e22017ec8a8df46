"""Observes a step of the program's own loop for the check of a resume, through hooks on its models and optimizers."""
from __future__ import annotations

import contextlib
import functools
import sys
from typing import Any

import torch

from .._snapshots import Snapshots
from .check import ResumeCheck, learning_rates, summarize_inputs


class _InputHook:
    """A forward pre-hook. It stays on its model only until the step's first forward pass."""

    def __init__(self, watch: StepWatch, number: int) -> None:
        self._watch, self._number = watch, number

    def __call__(self, _model: Any, arguments: Any, keywords: Any) -> None:
        if not _is_compiling() and torch.is_grad_enabled():
            self._watch.on_forward(self._number, {**dict(enumerate(arguments)), **keywords})

    def __reduce__(self) -> Any:
        """A model that is copied or saved meanwhile gets a hook that does nothing, and needs no ddlaunch to load."""
        return functools.partial, (sys.audit, "ignored")


class StepWatch:
    """A step's observation is complete at its first optimizer's step, or without one at its first forward pass.

    Before a planned stop the program runs on to that point, so that the next launch has something to compare."""

    def __init__(self, check: ResumeCheck, snapshots: Snapshots, models: list[Any], optimizers: list[Any],
                 has_step_hooks: bool) -> None:
        self._check, self._snapshots, self._models, self._optimizers = check, snapshots, models, optimizers
        self._has_step_hooks = has_step_hooks  # whether the optimizers call on_optimizer_step()
        self._hooks: dict[int, Any] = {}  # the installed forward hooks, by their model's index
        self._inputs: dict[str, list[Any]] | None = None  # None: no step is being watched

    def begin(self) -> None:
        """At the start of each step."""
        self.cancel()
        if not self._check.is_watched:
            return
        self._inputs = {}
        for number, model in enumerate(self._models if self._check.wants_inputs else ()):
            with contextlib.suppress(RuntimeError):  # TorchScript has no hooks
                self._hooks[number] = model.register_forward_pre_hook(_InputHook(self, number), with_kwargs=True)

    def on_forward(self, number: int, inputs: dict[Any, Any]) -> None:
        if hook := self._hooks.pop(number, None):  # DataParallel calls the hook once for each replica
            hook.remove()
        if self._inputs == {}:
            with contextlib.suppress(RuntimeError):  # some tensors cannot be read, for example under torch.vmap
                self._inputs = summarize_inputs(inputs)
            if not self._has_step_hooks:
                self._complete()

    def on_optimizer_step(self) -> None:
        if not _is_compiling() and self._inputs is not None:
            self._complete()

    def cancel(self) -> None:
        self._inputs = None
        while self._hooks:
            self._hooks.popitem()[1].remove()

    def _complete(self) -> None:
        inputs = self._inputs or {}
        self.cancel()
        self._check.observe(inputs, learning_rates(self._optimizers))
        self._snapshots._allow_stop()


_is_compiling = getattr(getattr(torch, "compiler", None), "is_compiling", lambda: False)
