"""Describes Megatron's own checkpoints to the TrainerSession, and makes Megatron load the checkpoint it chooses."""
from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Any

import torch

from ...state.permits import Permits
from ..own_checkpoints import OwnCheckpoint, Remarks, warn_if_unreadable
from ..start import Call
from .settings import all_settings, overridden, setting

# Megatron writes a checkpoint's step into this file once the checkpoint is complete.
_TRACKER = "latest_checkpointed_iteration.txt"
# A script may use these settings to control its first load, as for fine-tuning. An ordinary resume needs these values.
_PLAIN_RESUME = {"finetune": False, "no_load_optim": False, "no_load_rng": False, "ckpt_step": None,
                 "override_ckpt_iteration": None}


def describe(chunks: list[Any]) -> Call:
    save, load = setting("save"), setting("load")
    is_same_folder = bool(load) and os.path.realpath(load) == os.path.realpath(save)
    wants_newest = is_same_folder and not any(map(setting, _PLAIN_RESUME))
    model = torch.nn.ModuleList(chunks)
    return Call(output=save, directory=setting("non_persistent_local_ckpt_dir"), model=model,
                device=next(model.parameters()).device, checkpoint=None if wants_newest else load,
                wants_newest=wants_newest, list_checkpoints=lambda _: _list_checkpoints(save), inspect=_inspect,
                subjects=(), keeps_saved_rates=False, permits=Permits.of_program(chunks, all_settings()))


def resuming_from(folder: str, **more: Any) -> contextlib.AbstractContextManager[None]:
    """Returns a context in which Megatron resumes fully from `folder`, even if the script asks for fine-tuning."""
    return overridden(**{**_PLAIN_RESUME, "load": folder, "pretrained_checkpoint": None, **more})


def newest_step(folder: str) -> int:
    """Returns the step of the folder's newest checkpoint, or 0 if it has none or only a weights-only "release"."""
    try:
        return int(Path(folder, _TRACKER).read_text())
    except (OSError, ValueError):
        return 0


def _list_checkpoints(folder: str) -> dict[str, int]:
    """Returns the newest checkpoint's path and time. Megatron loads only the one that its tracker file names."""
    warn_if_unreadable(folder)
    step = newest_step(folder)
    return {os.path.abspath(f"{folder}/iter_{step:07d}"): Path(folder, _TRACKER).stat().st_mtime_ns} if step else {}


def _inspect(path: str, _remarks: Remarks) -> OwnCheckpoint:
    is_whole = not (setting("no_save_optim") or setting("no_save_rng"))
    return OwnCheckpoint(int(path.rpartition("_")[2]), is_whole)
