"""Tells the library what torch.distributed does with NCCL, so that it can judge whether an abort has touched the state.

The library trusts a program that calls check(). Here are the uses of unchecked results that PyTorch lets us see: an
optimizer's step, and DistributedDataParallel's broadcasts into the model. Imports nothing of PyTorch, and changes
nothing that it does.
"""
from __future__ import annotations

import contextlib
import functools
import os
import sys
import threading
import weakref
from typing import Any

from ._library import library
from .pytorch import needed_names

_WITHOUT_BUFFER_BROADCASTS = b"give DistributedDataParallel broadcast_buffers=False: it broadcasts into the model"
_BEFORE_THE_OPTIMIZER = b"synchronise and call check() between backward() and the optimizer's step"


def _device_backends() -> list[Any]:
    """The backends of this process's groups, but for Gloo's, whose aborted collectives raise."""
    c10d = sys.modules.get("torch.distributed.distributed_c10d")
    found = []
    for group, (name, _) in list(getattr(getattr(c10d, "_world", None), "pg_map", {}).items()):
        if name != "gloo":
            with contextlib.suppress(AttributeError, RuntimeError):  # a group of the program's own class
                found += [group._get_backend(device) for device in group._device_types]
    return [backend for backend in found if "Gloo" not in type(backend).__name__]


def _ask(backend: Any, method: str) -> int:
    """0 where this release or this backend has no answer."""
    try:
        answer = getattr(backend, method)()
        return int(getattr(answer, "value", answer))
    except (AttributeError, RuntimeError, TypeError):
        return 0


class _Results:
    """One for the process. Any thread may call it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._in_round = False
        self._hooks: list[Any] = []
        self._wrappers: weakref.WeakSet = weakref.WeakSet()
        self._aborted: list[Any] = []  # PyTorch forgets them, but collectives can still be launched on them
        self._launches = 0
        self._before_last_update: Any = None  # a CUDA event

    def begin_round(self) -> None:
        self._in_round = True
        self._add_hooks()

    def end_round(self) -> None:
        with self._lock:
            self._in_round = False
            while self._hooks:
                self._hooks.pop().remove()
            self._wrappers.clear()
            self._aborted, self._launches, self._before_last_update = [], 0, None

    def report(self) -> bool:
        """Call it before the library judges anything. Returns whether the process uses NCCL."""
        with self._lock:
            self._add_hooks()
            backends = self._aborted or _device_backends()
            if not backends:
                return False
            launches = sum(_ask(backend, "_get_sequence_number_for_group") for backend in backends)
            library.ddl_foreign_nccl_launched(max(0, launches - self._launches))
            self._launches = launches
            if any(_ask(backend, "get_error") for backend in backends):
                library.ddl_foreign_nccl_aborted()
            return True

    def before_abort(self) -> None:
        with self._lock:
            if not self._in_round or self._aborted or not self.report():
                return
            self._aborted = _device_backends()
            if self._has_queued_update():
                library.ddl_foreign_nccl_state_at_risk(_BEFORE_THE_OPTIMIZER)
            if any(map(_receives_buffers, list(self._wrappers))):
                library.ddl_foreign_nccl_state_at_risk(_WITHOUT_BUFFER_BROADCASTS)

    def _has_queued_update(self) -> bool:
        try:
            return self._before_last_update is not None and not self._before_last_update.query()
        except RuntimeError:  # the device has failed
            return True

    def _add_hooks(self) -> None:
        """A program may import PyTorch inside its function."""
        if self._hooks or not self._in_round:
            return
        with contextlib.suppress(KeyError, AttributeError):  # not imported yet, or older than 2.0
            on_step = sys.modules["torch.optim.optimizer"].register_optimizer_step_pre_hook
            on_module = sys.modules["torch.nn.modules.module"].register_module_module_registration_hook
            self._hooks = [on_step(_before_optimizer_step), on_module(self._on_submodule)]
            _warn_of_missing_names()

    def on_update(self) -> None:
        if not self.report():
            return
        library.ddl_foreign_nccl_results_used()
        if self._aborted:  # during its abort PyTorch drops collectives without counting them
            library.ddl_foreign_nccl_state_at_risk(_BEFORE_THE_OPTIMIZER)
        cuda = sys.modules["torch"].cuda
        if cuda.is_initialized() and not cuda.is_current_stream_capturing():
            event = cuda.Event()
            event.record()
            self._before_last_update = event

    def _on_submodule(self, parent: Any, _name: str, _child: Any) -> None:
        """DistributedDataParallel's constructor then overwrites the model with rank 0's."""
        if isinstance(parent, sys.modules["torch"].nn.parallel.DistributedDataParallel) and self.report():
            with self._lock:
                self._wrappers.add(parent)
            if _receives_broadcasts(parent):
                library.ddl_foreign_nccl_state_at_risk(None)


@functools.lru_cache(maxsize=1)
def _warn_of_missing_names() -> None:
    missing = needed_names.find_missing(needed_names.RUN_ELASTIC)
    if missing and os.environ.get("RANK", "0") == "0":
        library.ddl_tell_user(True, f"run_elastic cannot follow the process groups of {missing}; after a fault, "
                                    "survivors may hang, or keep a result of NCCL that no check() has covered".encode())


def _receives_broadcasts(wrapper: Any) -> bool:
    group = getattr(wrapper, "process_group", None)
    return group is None or group.rank() != 0


def _receives_buffers(wrapper: Any) -> bool:
    return bool(getattr(wrapper, "modules_buffers", ())) and wrapper.broadcast_buffers and _receives_broadcasts(wrapper)


def _before_optimizer_step(*_: Any) -> None:
    compiler = getattr(sys.modules["torch"], "compiler", None)
    if not (hasattr(compiler, "is_compiling") and compiler.is_compiling()):  # type: ignore[union-attr]
        results.on_update()


results = _Results()
