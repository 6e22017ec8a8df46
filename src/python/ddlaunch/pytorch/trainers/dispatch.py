"""Passes a call of train() or fit() to its framework's adapter, or declines it if snapshots do not support it."""
from __future__ import annotations

import contextlib
import functools
import importlib
import os
import threading
from collections.abc import Callable
from typing import Any

import torch

from ..._collectives import barrier
from ..._library import Error
from .. import needed_names
from ..fallback import falls_back
from ..state.holder import Unsupported, is_a
from .folder import places_of
from .start import Call, job_size
from .training import TrainerSession, agreed, decline

_FRAMEWORKS = {"train": ("transformers",), "fit": ("lightning.pytorch", "pytorch_lightning")}
# How long to wait for the other ranks once a process group exists. PyTorch's NCCL collectives time out after 10
# minutes.
_SECONDS_IN_A_GROUP = 9 * 60
# How long to wait for the other ranks before a process group exists. The frameworks wait 30 minutes for their ranks.
_SECONDS_BEFORE_A_GROUP = 28 * 60
_CONFIRMATION_SECONDS = 30
_running = threading.Lock()  # This lock is held during the outermost call of train() or fit().


def run_method(method: str, trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any],
               options: dict[str, Any]) -> Any:
    """Implements ddlaunch.train() and ddlaunch.fit(). It calls the trainer's `method`, or a subclass's override."""
    def plain(trainer: Any, /, *args: Any, **kwargs: Any) -> Any:
        return getattr(trainer, method)(*args, **kwargs)

    frameworks = [name for name in _FRAMEWORKS[method] if is_a(trainer, f"{name}.trainer", "Trainer")]
    if not frameworks:
        needed = " or ".join(_FRAMEWORKS[method])
        decline(f"{type(trainer).__name__} in ddlaunch.{method}(), which needs the Trainer of {needed}",
                is_required=True)
    return run(frameworks[0], plain, trainer, args, kwargs, options)


def run(framework: str, plain: Callable[..., Any], trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any],
        options: dict[str, Any] | None) -> Any:
    """Runs `plain`, the trainer's train() or fit(), with snapshots if they are supported, and returns its result.

    `options` are the keywords of ddlaunch.train() or ddlaunch.fit(), or None if --snapshots has intercepted the call. A
    call nested in another one counts as part of the outer training, and gets no snapshots of its own.
    """
    if not _running.acquire(blocking=False):
        return plain(trainer, *args, **kwargs)
    try:
        call = None
        try:
            call = _describe(framework, plain, trainer, args, kwargs, options=options)
        except Unsupported as reason:
            decline(str(reason), is_required=options is not None)
        if call is None or call.run is None:
            return plain(trainer, *args, **kwargs)
        with contextlib.closing(TrainerSession(call, options)) as training:
            return call.run(training)
    finally:
        _running.release()


def _describe(framework: str, plain: Callable[..., Any], trainer: Any, *arguments: Any,
              options: dict[str, Any] | None) -> Call | None:
    """Asks the framework's adapter to describe the call.

    Returns None if the call is to run without snapshots, as a learning rate search does. The ranks agree on whether the
    call is supported, so Unsupported is raised on all of them or on none.
    """
    is_hugging_face, is_required = framework == "transformers", options is not None
    ranks = getattr(trainer.args if is_hugging_face else trainer, "world_size", 1)
    if ranks != job_size():  # The other ranks may never call a trainer, so this rank decides without waiting for them.
        raise Unsupported(f"a trainer with world size {ranks} in a job of {job_size()} ranks")
    has_store = os.environ.get("TORCHELASTIC_USE_AGENT_STORE") == "True" or torch.distributed.is_initialized()
    if ranks > 1 and not has_store and not is_required:
        raise Unsupported("a trainer that starts before its process group, in a job whose store rank 0 serves")
    call, reason, missing = None, None, None
    try:
        adapter = importlib.import_module(".hugging_face" if is_hugging_face else ".lightning", __package__)
        missing = (adapter.find_missing(framework, trainer)
                   or needed_names.find_missing(needed_names.STATE, needed_names.LOADERS))
        call = None if missing else adapter.describe(framework, plain, trainer, *arguments)
    except Unsupported as error:
        reason = str(error)
    except Exception as error:  # An unknown version of the framework may lack any name that the adapter uses.
        missing = f"this use or version of {framework}: {error!r}"
    if absence := None if is_required else find_absent_ranks():
        raise Unsupported(absence)
    if reason := agreed(reason or missing):
        output = getattr(trainer.args, "output_dir", ".") if is_hugging_face else trainer.default_root_dir
        caller = f"ddlaunch.{'train' if is_hugging_face else 'fit'}()" if is_required else None
        if falls_back(missing, places_of(output, (options or {}).get("directory")), caller):
            return None
        raise Unsupported(reason)
    return call


@functools.lru_cache
def find_absent_ranks() -> str | None:
    """Waits for all ranks to reach a trainer. Returns None if they do, and otherwise a reason for a message.

    A wrapper script may hide --snapshots from some ranks. Those ranks never get here but wait inside PyTorch, so this
    wait must time out before PyTorch's does.
    """
    try:
        barrier(_SECONDS_IN_A_GROUP if torch.distributed.is_initialized() else _SECONDS_BEFORE_A_GROUP)
        # A late rank passes the first barrier even if the others have given up on it. The second barrier detects that.
        barrier(_CONFIRMATION_SECONDS)
    except Error as error:
        return f"a trainer that not all ranks have reached ({error})"
    return None
