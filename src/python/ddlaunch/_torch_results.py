"""Reports torch.distributed's use of NCCL, so that the library can tell if an aborted collective corrupted the state.

An aborted NCCL collective leaves invalid results without raising an error. The library assumes that a program which
calls check() does so before it uses any result. This module reports the uses of unchecked results that PyTorch's hooks
reveal: optimizer steps, and DistributedDataParallel's broadcasts into the model. It does not import PyTorch, and does
not change PyTorch's behaviour.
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
    """Returns the backends of this process's groups. Gloo is left out, because its aborted collectives raise errors."""
    c10d = sys.modules.get("torch.distributed.distributed_c10d")
    found = []
    for group, (name, _) in list(getattr(getattr(c10d, "_world", None), "pg_map", {}).items()):
        if name != "gloo":
            # A process group of a class that the program defines may lack these private members.
            with contextlib.suppress(AttributeError, RuntimeError):
                found += [group._get_backend(device) for device in group._device_types]
    return [backend for backend in found if "Gloo" not in type(backend).__name__]


def _ask(backend: Any, method: str) -> int:
    """Calls a method of a backend and returns the result as an integer, or 0 if the method is missing or fails."""
    try:
        answer = getattr(backend, method)()
        return int(getattr(answer, "value", answer))
    except (AttributeError, RuntimeError, TypeError):
        return 0


class _Results:
    """Tracks the NCCL collectives of torch.distributed. The process has one instance, which any thread may call."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._in_round = False
        self._hooks: list[Any] = []
        self._wrappers: weakref.WeakSet = weakref.WeakSet()
        # The backends that were aborted. PyTorch drops them from its tables, but collectives can still be launched on
        # them, so they are kept here.
        self._aborted: list[Any] = []
        self._launches = 0
        self._before_last_update: Any = None  # A CUDA event that was recorded just before the last optimizer step.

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
        """Tells the library about new and aborted NCCL collectives, and returns whether the process uses NCCL.

        Call it before any library call that decides whether the state is intact, such as saving a checkpoint.
        """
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
        except RuntimeError:  # The query raises an error if the GPU has failed.
            return True

    def _add_hooks(self) -> None:
        """Installs the PyTorch hooks once per round, if PyTorch has been imported.

        Each report() tries again, because a program may import PyTorch only after the round has begun.
        """
        if self._hooks or not self._in_round:
            return
        # PyTorch may not be imported yet, and releases before 2.0 lack these hooks.
        with contextlib.suppress(KeyError, AttributeError):
            on_step = sys.modules["torch.optim.optimizer"].register_optimizer_step_pre_hook
            on_module = sys.modules["torch.nn.modules.module"].register_module_module_registration_hook
            self._hooks = [on_step(_before_optimizer_step), on_module(self._on_submodule)]
            _warn_of_missing_names()

    def on_update(self) -> None:
        if not self.report():
            return
        library.ddl_foreign_nccl_results_used()
        # After an abort, PyTorch drops collectives without counting them, so this step may use invalid gradients.
        if self._aborted:
            library.ddl_foreign_nccl_state_at_risk(_BEFORE_THE_OPTIMIZER)
        cuda = sys.modules["torch"].cuda
        if cuda.is_initialized() and not cuda.is_current_stream_capturing():
            event = cuda.Event()
            event.record()
            self._before_last_update = event

    def _on_submodule(self, parent: Any, _name: str, _child: Any) -> None:
        """Detects a new DistributedDataParallel when it registers the model as its submodule.

        Its constructor then broadcasts rank 0's weights into the model, which an abort could leave corrupted.
        """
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
