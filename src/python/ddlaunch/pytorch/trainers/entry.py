"""Snapshots for Hugging Face's Trainer and for Lightning. A framework is imported only when its function is called."""
from __future__ import annotations

import os
from typing import Any


def train(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
          stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Hugging Face's trainer.train(*args, **kwargs), which continues from the newest snapshot or checkpoint.

    `directory` is "_snapshots" in the trainer's output_dir unless it is given. `identity` names the training in
    place of its arguments and files.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.train(*args, **kwargs)
    from . import hugging_face
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return hugging_face.train(trainer, args, kwargs, options)


def fit(trainer: Any, *args: Any, directory: str | os.PathLike | None = None, identity: str | None = None,
        stall_budget: float | None = None, disk_interval: float = 300, **kwargs: Any) -> Any:
    """Lightning's trainer.fit(*args, **kwargs), which continues from the newest snapshot or checkpoint.

    `directory` is "_snapshots" in the trainer's default_root_dir unless it is given. `identity` names the training in
    place of its arguments and files.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return trainer.fit(*args, **kwargs)
    from . import lightning
    options = {"directory": directory, "identity": identity, "stall_budget": stall_budget,
               "disk_interval": disk_interval}
    return lightning.fit(trainer, args, kwargs, options)
