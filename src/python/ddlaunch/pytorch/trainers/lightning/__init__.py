"""Describes a call of Lightning's fit(): whether it can have snapshots, and how it is run with them."""
from __future__ import annotations

import contextlib
import importlib
import inspect
import os
from collections.abc import Callable
from typing import Any

from torch.torch_version import TorchVersion

from ... import needed_names
from ...refusal import refuse_or_warn
from ...state.holder import Unsupported
from ..start import Call
from ..training import TrainerSession
from .checkpoint import SHARDED_STRATEGIES, permits_of, pickles_in
from .files import checkpoint_folders, inspect_checkpoint, list_checkpoints, loading_with_permits
from .loop import Hooks
from .traits import traits_of

_STRATEGIES = ("SingleDeviceStrategy", "DDPStrategy", *SHARDED_STRATEGIES)


def find_missing(framework: str, trainer: Any) -> str | None:
    version = importlib.import_module(framework).__version__
    if TorchVersion(version) >= (3,):
        return f"Lightning {version}, which is newer than 2.x"
    return needed_names.find_missing(needed_names.of_lightning(framework), trainer=trainer)


def describe(framework: str, plain: Callable[..., Any], trainer: Any, args: tuple[Any, ...],
             kwargs: dict[str, Any]) -> Call | None:
    """Describes a call of fit(). Returns None for a fast_dev_run or a Tuner search, which get no snapshots."""
    lightning = importlib.import_module(framework)
    if TorchVersion(lightning.__version__) < (2, 1):
        raise Unsupported(f"Lightning {lightning.__version__}, which is older than 2.1")
    if trainer.fast_dev_run or _is_tuning(lightning, trainer):
        return None
    given = inspect.signature(lightning.Trainer.fit).bind(trainer, *args, **kwargs).arguments
    del given["self"]
    _check(lightning, trainer.strategy, given["model"])
    asked = given.get("ckpt_path") or (trainer.ckpt_path if trainer._checkpoint_connector._user_managed else None)
    data = given.get("datamodule") or given.get("train_dataloaders")

    def listed(notes: dict[str, Any]) -> dict[str, int]:
        return list_checkpoints([*checkpoint_folders(trainer).values(), *notes.get("folders", {}).values()])

    def run(training: TrainerSession) -> Any:
        # Lightning resolves ckpt_path="last" itself if the checkpoint folders are remote, or if no earlier start has
        # recorded them.
        folders = training.notes.get("folders", {}).values()
        is_last_resolved = asked == "last" and folders and not any("://" in one for one in folders)
        if training.has_snapshot:
            given["ckpt_path"] = os.path.join(training.directory, "snapshot")
        elif (training.is_continued or is_last_resolved) and not training.notes.get("is_unsupported"):
            given["ckpt_path"] = training.checkpoint
        hooks = type("Snapshots", (Hooks, lightning.Callback), {})(lightning, trainer, training)
        # A checkpoint that the script has not asked for is trusted no more than a snapshot.
        is_unasked = not asked and not training.has_snapshot and given.get("ckpt_path")
        with hooks.installed(), loading_with_permits(trainer, training) if is_unasked else contextlib.nullcontext():
            return plain(trainer, **given)

    return Call(output="." if "://" in trainer.default_root_dir else trainer.default_root_dir,
                model=given["model"], device=trainer.strategy.root_device,
                checkpoint=None if asked == "last" else asked, wants_newest=asked == "last", list_checkpoints=listed,
                inspect=inspect_checkpoint, permits=permits_of(trainer, given["model"], data), pickles_in=pickles_in,
                subjects=(trainer, given["model"], data), traits=lambda: traits_of(lightning, given), run=run)


def _is_tuning(lightning: Any, trainer: Any) -> bool:
    """Returns whether the trainer has a learning rate finder or a batch size finder among its callbacks.

    If Tuner has added the finder, the call ends after the search. If the program has added it, the call goes on to
    train but cannot be resumed, so this function refuses it.
    """
    kinds = (lightning.callbacks.LearningRateFinder, lightning.callbacks.BatchSizeFinder)
    finders = [one for one in trainer.callbacks if isinstance(one, kinds)]
    if finders and not finders[0]._early_exit:
        refuse_or_warn(f"snapshots do not support {type(finders[0]).__name__}, which would undo a resume", "use Tuner")
    return bool(finders)


def _check(lightning: Any, strategy: Any, model: Any) -> None:
    kind = type(strategy)
    base: Any = next(one for one in kind.__mro__ if one.__module__.startswith(f"{lightning.__name__}."))
    has_own_format = (kind.load_checkpoint is not base.load_checkpoint
                      or kind.load_optimizer_state_dict is not base.load_optimizer_state_dict)
    for what, is_used in {
            kind.__name__: base.__name__ not in _STRATEGIES,
            f"{kind.__name__}, which loads checkpoints in its own way": has_own_format,
            "a strategy that spawns processes": "Multiprocessing" in type(strategy.launcher).__name__,
            "a DDP communication hook that has state": getattr(strategy, "_ddp_comm_state", None) is not None,
            f"the device {strategy.root_device}": strategy.root_device.type not in ("cpu", "cuda"),
            "dataloader_iter": "dataloader_iter" in inspect.signature(model.training_step).parameters}.items():
        if is_used:
            raise Unsupported(f"Lightning with {what}")
