"""Observes a step of the program's own loop for the check of a resume, through hooks on its models and optimizers."""
from __future__ import annotations

import contextlib
import ctypes
import functools
import sys
import zlib
from typing import Any

import torch

from ..._snapshots import Snapshots
from ..check import ResumeCheck, learning_rates, summarize_inputs
from ..state import NamedState
from .optimizer_watch import is_capturing_a_graph, is_compiling


class _InputHook:
    """A forward pre-hook. It stays on its model only until the step's first forward pass."""

    def __init__(self, watch: StepWatch, number: int) -> None:
        self._watch, self._number = watch, number

    def __call__(self, _model: Any, arguments: Any, keywords: Any) -> None:
        if not is_compiling() and torch.is_grad_enabled() and not is_capturing_a_graph():
            self._watch.on_forward(self._number, {**dict(enumerate(arguments)), **keywords})

    def __reduce__(self) -> Any:
        """A model that is copied or saved meanwhile gets a hook that does nothing, and needs no ddlaunch to load."""
        return functools.partial, (sys.audit, "ignored")


class StepWatch:
    """A step's observation is complete at its first optimizer's step, or without one at its first forward pass.

    Before a planned stop the program runs on to that point, so that the next launch has something to compare."""

    def __init__(self, check: ResumeCheck, snapshots: Snapshots, state: NamedState, checks_random_state: bool) -> None:
        self._check, self._snapshots, self._state = check, snapshots, state
        self._checks_random_state = checks_random_state
        self._ends_at_optimizer = False  # whether on_optimizer_step() will be called
        self._random_state: int | None = None  # its checksum at the first forward pass
        self._hooks: dict[int, Any] = {}  # the installed forward hooks, by their model's index
        self._inputs: dict[str, list[Any]] | None = None  # None: no step is being watched

    def begin(self, ends_at_optimizer: bool) -> None:
        """Starts observing a step, if the check wants it. Call it at the start of each step."""
        self.cancel()
        if not self._check.is_watched:
            return
        self._inputs, self._random_state, self._ends_at_optimizer = {}, None, ends_at_optimizer
        for number, model in enumerate(self._state.models if self._check.wants_inputs else ()):
            with contextlib.suppress(RuntimeError):  # TorchScript has no hooks
                self._hooks[number] = model.register_forward_pre_hook(_InputHook(self, number), with_kwargs=True)

    def on_forward(self, number: int, inputs: dict[Any, Any]) -> None:
        if hook := self._hooks.pop(number, None):  # DataParallel calls the hook once for each replica
            hook.remove()
        if self._inputs == {}:
            with contextlib.suppress(RuntimeError):  # some tensors cannot be read, for example under torch.vmap
                self._inputs = summarize_inputs(inputs)
            self._random_state = self._random_checksum()
            if not self._ends_at_optimizer:
                self._complete()

    def on_optimizer_step(self) -> None:
        if self._inputs is not None:
            self._complete()

    def cancel(self) -> None:
        self._inputs = None
        while self._hooks:
            self._hooks.popitem()[1].remove()

    def _complete(self) -> None:
        inputs = self._inputs or {}
        self.cancel()
        has_drawn = self._random_state != self._random_checksum()  # otherwise the state does not affect the model
        self._check.observe(inputs, learning_rates(self._state.optimizers), self._random_state if has_drawn else None)
        self._snapshots._allow_stop()

    def _random_checksum(self) -> int | None:
        """Returns a checksum of the generator that the model's dropout uses, or None if it is not checked."""
        device = self._state.device
        if not self._checks_random_state or (device and device.type != "cuda"):
            return None
        state = torch.cuda.get_rng_state(device) if device else torch.get_rng_state()
        return zlib.crc32(ctypes.string_at(state.data_ptr(), state.numel()))
