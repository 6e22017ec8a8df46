"""The entry points for snapshots of Hugging Face's Trainer, Lightning and Megatron.

Importing this module imports none of these frameworks. Each adapter is imported on first use.
"""
from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

from ..refusal import refuse_or_warn

_REMEDY = "use another version, or leave out --snapshots"


def run(framework: str, plain: Callable[..., Any], trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Runs `plain`, the train() or fit() of the package `framework`, with snapshots. --snapshots redirects it here."""
    if "DDLAUNCH_GENERATION" not in os.environ:
        return plain(trainer, *args, **kwargs)
    try:
        from . import dispatch
    except Exception as error:
        refuse_or_warn(f"this version of PyTorch lacks what snapshots need ({error!r})", _REMEDY)
        return plain(trainer, *args, **kwargs)
    return dispatch.run(framework, plain, trainer, args, kwargs, None)


def pretrain(module: Any, plain: Callable[[], Any]) -> Any:
    """Runs Megatron's pretrain() with snapshots. --snapshots redirects the script's call here.

    `module` is the module that defines pretrain(), and `plain` calls the original function.
    """
    try:
        from . import megatron
    except Exception as error:
        refuse_or_warn(f"this version of PyTorch or Megatron lacks what snapshots need ({error!r})", _REMEDY)
        return plain()
    return megatron.pretrain(module, plain)


def train(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
          stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Calls Hugging Face's trainer.train(*args, **kwargs), and continues from the newest snapshot or checkpoint.

    `directory` holds the snapshots, and defaults to "_snapshots" in the trainer's output_dir. A restart normally
    recognizes the training by its arguments and files. If `identity` is given, it uses that name instead.
    `stall_budget` and `disk_interval` mean the same as for Snapshots. An unsupported set-up ends the job with 67.

    docs/reference/trainers.md says what comes back. The rules below also hold for fit() and for --snapshots.

    A resume restores the plain data that the training has changed in attributes. It refills containers in place, and
    each rank gets its own values. An unchanged attribute keeps the value that the new launch gave it. An object "has
    tensor state" if one of its attributes is a tensor or has a state_dict(). These are the exceptions:

    - A reading of a clock, or a deadline up to a week ahead, keeps the new process's value. Durations, times inside
      containers and deadlines that are based on time.monotonic() are restored.
    - A value that a signal handler assigns is not restored.
    - A Boolean flag, or a counter in a method that installs a hook, is restored only if its object has tensor state.
      So is whatever a callback or data module leaves out of its own state_dict() or ExportableState.
    - If an object has created something that cannot be saved, only its models are restored.
    - At another world size, new ranks get rank 0's plain data. An attribute with another initial value than before is
      restored only if its object has tensor state. If the trainer itself holds tensors, only its models are restored.

    The verdict on a resume does not name lost clock readings, values from signal handlers, or a layer's Boolean flags.

    If a training resumes in the middle of an epoch, callbacks are told once more that this epoch begins. If a Trainer
    subclass overrides a method for loading, each snapshot runs its overrides for saving, without Trainer's own methods.
    They write into a private folder, and a resume restores their files. A _save() that does not call Trainer's runs
    only once, and its files are not kept. A snapshot never calls on_save, writes a model card or pushes to the Hub.

    If the program's own callback has stopped a call, that call ends at the same step after a restart. If the program
    had then exited by itself without a further call, the callback decides again, so a time limit starts anew.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.train(*args, **kwargs)
    from . import dispatch
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return dispatch.run_method("train", trainer, args, kwargs, options)


def fit(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
        stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Calls Lightning's trainer.fit(*args, **kwargs), and continues from the newest snapshot or checkpoint.

    `directory` holds the snapshots, and defaults to "_snapshots" in the trainer's default_root_dir. The other options
    and the rules for attributes are those of train(). These rules also hold for --snapshots:

    - Both `lightning` and `pytorch_lightning` work. During the call, ddlaunch's callback is first in trainer.callbacks.
    - If the program defines both on_save_checkpoint and on_load_checkpoint, each snapshot runs on_save_checkpoint.
      Under FSDP, that gathers the weights from all ranks, which is slow.
    - After a resume, logs go to a new folder version_N, but checkpoints stay in the first one. CSVLogger gets its
      earlier rows back, except in a new folder after a resume from a checkpoint.
    - A call under Tuner, with fast_dev_run or inside another trainer gets no snapshots.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.fit(*args, **kwargs)
    from . import dispatch
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return dispatch.run_method("fit", trainer, args, kwargs, options)
