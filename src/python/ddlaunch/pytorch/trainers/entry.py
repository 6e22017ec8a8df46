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

    `directory` holds the snapshots, and defaults to "_snapshots" in the trainer's default_root_dir. A restart normally
    recognizes the training by its arguments and files. If `identity` is given, it uses that name instead.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.fit(*args, **kwargs)
    from . import dispatch
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return dispatch.run_method("fit", trainer, args, kwargs, options)
