"""Snapshots for Hugging Face's Trainer, Lightning and Megatron. A framework is imported only when it is called."""
from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

from ..._lines import warn_once


def run(framework: str, plain: Callable[..., Any], trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """What --snapshots calls in place of `plain`, which is the train() or fit() of the package `framework`."""
    if "DDLAUNCH_GENERATION" not in os.environ:
        return plain(trainer, *args, **kwargs)
    try:
        from . import dispatch
    except Exception as error:
        warn_once(f"none are taken, because this version of PyTorch lacks what they need: {error!r}")
        return plain(trainer, *args, **kwargs)
    return dispatch.run(framework, plain, trainer, args, kwargs, None)


def pretrain(module: Any, plain: Callable[[], Any]) -> Any:
    """What --snapshots calls in place of Megatron's pretrain(), which `module` defines and `plain` calls."""
    try:
        from . import megatron
    except Exception as error:
        warn_once(f"none are taken, because this version of PyTorch or Megatron lacks what they need: {error!r}")
        return plain()
    return megatron.pretrain(module, plain)


def train(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
          stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Hugging Face's trainer.train(*args, **kwargs), which continues from the newest snapshot or checkpoint.

    `directory` is "_snapshots" in the trainer's output_dir unless it is given. `identity` names the training in
    place of its arguments and files.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.train(*args, **kwargs)
    from . import dispatch
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return dispatch.run_method("train", trainer, args, kwargs, options)


def fit(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
        stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Lightning's trainer.fit(*args, **kwargs), which continues from the newest snapshot or checkpoint.

    `directory` is "_snapshots" in the trainer's default_root_dir unless it is given. `identity` names the training in
    place of its arguments and files.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.fit(*args, **kwargs)
    from . import dispatch
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return dispatch.run_method("fit", trainer, args, kwargs, options)
