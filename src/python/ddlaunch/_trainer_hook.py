"""The import hook behind --snapshots, which wraps the training methods of Hugging Face, Lightning and Megatron.

The hook also replaces NVIDIA's RankMonitorClient with ddlaunch's. _hook/sitecustomize.py loads this module without the
rest of the package, even in processes that are not ranks, such as wrapper scripts, tools and the preloader. So nothing
here may read the rank or talk to the agent before a trainer is called.
"""
from __future__ import annotations

import contextlib
import functools
import os
import sys
import types
from collections.abc import Iterator
from importlib.machinery import ModuleSpec
from importlib.util import find_spec, spec_from_file_location
from typing import Any

from ._after_import import after_import
from ._notes import PUT, WARN, ask_agent
from ._seed import note_draws

# Maps each module that defines a class Trainer to the name of the method that runs the training.
_METHODS = {"transformers.trainer": "train", "lightning.pytorch.trainer.trainer": "fit",
            "pytorch_lightning.trainer.trainer": "fit"}
_MEGATRON = "megatron.training.training"
_RESILIENCY = "nvidia_resiliency_ext"
_MONITOR = f"{_RESILIENCY}.fault_tolerance.rank_monitor_client"
# These modules are patched when they are imported. `ddlaunch ft_launcher` without --snapshots sets DDLAUNCH_FT_CLIENT
# to "only", so that the trainers are left alone.
_PATCHED = {_MONITOR} if os.environ.get("DDLAUNCH_FT_CLIENT") == "only" else {_MONITOR, _MEGATRON, *_METHODS}
_HOOK_VARIABLE = "DDLAUNCH_HOOK"
_TRAINER_NOTE = "trainer"  # This key must equal kTrainerNote in core/agent/flag_wait.hpp.


class _PackageFinder:
    """Loads ddlaunch from this file's folder, since this Python may lack the package or have another release of it."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name != __package__:
            return None
        return spec_from_file_location(name, os.path.join(os.path.dirname(__file__), "__init__.py"))


def install() -> None:
    sys.meta_path.insert(0, _PackageFinder())
    after_import(_PATCHED, lambda name: _patch(sys.modules[name]))


def _patch(module: Any) -> None:
    if module.__name__ == _MONITOR:
        _replace_monitor(module)
    elif module.__name__ == _MEGATRON:
        _wrap_megatron(module)
    else:
        _wrap_trainer(module)


def _wrap_trainer(module: Any) -> None:
    framework, method = module.__name__.partition(".trainer")[0], _METHODS[module.__name__]
    plain = getattr(vars(module).get("Trainer"), method, None)
    if plain is None:
        return

    @functools.wraps(plain)
    def with_snapshots(self: Any, *args: Any, **kwargs: Any) -> Any:
        entry = _load_entry() if "DDLAUNCH_GENERATION" in os.environ else None
        with _no_hook_in_children():
            return entry.run(framework, plain, self, args, kwargs) if entry else plain(self, *args, **kwargs)

    setattr(module.Trainer, method, with_snapshots)
    # Hugging Face's Trainer calls one of these when it is created, which hides what the script has drawn until then.
    for name in {"set_seed", "enable_full_determinism"} & vars(module).keys():
        setattr(module, name, _noting_draws(getattr(module, name)))


def _noting_draws(set_seed: Any) -> Any:
    @functools.wraps(set_seed)
    def noting(*args: Any, **kwargs: Any) -> Any:
        note_draws()
        return set_seed(*args, **kwargs)

    return noting


def _wrap_megatron(module: Any) -> None:
    plain = vars(module).get("pretrain")
    if plain is None:
        return

    @functools.wraps(plain)
    def with_snapshots(*args: Any, **kwargs: Any) -> Any:
        entry = _load_entry() if "DDLAUNCH_GENERATION" in os.environ else None
        call = functools.partial(plain, *args, **kwargs)
        with _no_hook_in_children():
            return entry.pretrain(module, call) if entry else call()

    module.pretrain = with_snapshots
    if _RESILIENCY not in sys.modules and not find_spec(_RESILIENCY):
        _stand_in_for_resiliency()


def _replace_monitor(module: Any) -> None:
    """Makes NVIDIA's class RankMonitorClient create instances of ddlaunch's replacement.

    NVIDIA's client needs a socket of NVIDIA's launcher, so it is kept only if that launcher runs under ddlaunch.
    """
    if "FT_RANK_MONITOR_IPC_SOCKET" not in os.environ and hasattr(module, "RankMonitorClient"):
        module.RankMonitorClient.__new__ = staticmethod(_make_monitor)


def _make_monitor(*_: Any) -> Any:
    from ._rank_monitor import RankMonitorClient
    return RankMonitorClient()


class _NoLocalCheckpoints:
    """A stub for NVIDIA's LocalCheckpointManager and its replication strategy, which never finds a checkpoint.

    It lets Megatron start without NVIDIA's package. ddlaunch's Megatron adapter supplies the real manager.
    """

    is_stand_in = True

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    @staticmethod
    def from_replication_params(*_: Any) -> None:
        return None

    def find_latest(self) -> int:
        return -1


def _stand_in_for_resiliency() -> None:
    """Registers stubs for the modules of nvidia-resiliency-ext that Megatron imports.

    Their parent packages are not registered, so code that tests for nvidia-resiliency-ext still finds it missing.
    """
    members: dict[str, dict[str, Any]] = {
        "fault_tolerance": {"RankMonitorClient": _make_monitor},
        "checkpointing.local.ckpt_managers.local_manager": {"LocalCheckpointManager": _NoLocalCheckpoints},
        "checkpointing.local.replication.strategies": {"CliqueReplicationStrategy": _NoLocalCheckpoints},
        "checkpointing.local.replication.group_utils": {"GroupWrapper": None, "parse_group_sequence": None}}
    for path, values in members.items():
        name = f"{_RESILIENCY}.{path}"
        vars(sys.modules.setdefault(name, types.ModuleType(name))).update(values)


@functools.lru_cache(maxsize=1)
def _load_entry() -> Any:
    """Tells the agent that a trainer was called, and imports the module that runs trainers with snapshots.

    If this Python cannot import that module, it warns and returns None.
    """
    _tell_agent(PUT, key=_TRAINER_NOTE)
    try:
        from .pytorch.trainers import entry
    except Exception as error:
        _tell_agent(WARN, text=f"snapshots: none are taken, because {sys.executable} cannot load ddlaunch: {error}")
        return None
    return entry


@contextlib.contextmanager
def _no_hook_in_children() -> Iterator[None]:
    """Disables the import hook for child processes that are started inside the `with` block.

    Such a child inherits a rank's environment variables, but is not a rank and must not take snapshots.
    """
    folder = os.environ.pop(_HOOK_VARIABLE, None)
    try:
        yield
    finally:
        if folder is not None:
            os.environ[_HOOK_VARIABLE] = folder


def _tell_agent(action: int, key: str = "", text: str = "") -> None:
    if os.environ.get("RANK", "0") == "0":
        ask_agent(action, key, text)
