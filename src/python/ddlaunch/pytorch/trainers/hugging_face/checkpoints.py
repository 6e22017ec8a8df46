"""Lists Trainer's own checkpoints, and detects those that are only partly written."""
from __future__ import annotations

import json
import os
import re
import zipfile
from pathlib import Path
from typing import Any

import safetensors
import torch

from ..own_checkpoints import OwnCheckpoint, Remarks, modified, warn_if_unreadable

STATE_FILE = "trainer_state.json"
_TORCH_FILES = r"(optimizer|scheduler|scaler)\.(pt|bin)|rng_state.*\.pth|.*_model.*\.bin|.*_(model|optim)_states\.pt"

# With several CPU ranks, transformers 4 loads its checkpoints to the device "cpu:0", which torch.load rejects. This
# registers a deserializer that accepts that device.
torch.serialization.register_package(987, lambda _: None, lambda storage, to: storage if to == "cpu:0" else None)


def list_checkpoints(output: str) -> dict[str, int]:
    warn_if_unreadable(output)
    folders = [str(path) for path in Path(output).glob("checkpoint-*") if re.fullmatch(r"checkpoint-\d+", path.name)]
    folders.sort(key=lambda path: int(path.rpartition("-")[2]), reverse=True)
    return {os.path.abspath(path): time_of(path) for path in folders}


def time_of(folder: str | None) -> int:
    """Returns the modification time of a checkpoint's state file in nanoseconds, or 0 if there is no such file."""
    return max(modified([f"{folder}/{STATE_FILE}"]).values(), default=0) if folder else 0


def inspect_checkpoint(trainer: Any, folder: str, remarks: Remarks) -> OwnCheckpoint | None:
    """Returns the checkpoint's step and whether it has all state, or None if it is only partly written.

    Rank 0 writes the state file last. Its presence does not prove that the checkpoint is complete, since other ranks
    write their own files, and a folder may be written twice. So each file is opened and checked.
    """
    try:
        state = json.loads(Path(folder, STATE_FILE).read_bytes())
        step, paths = state["global_step"], list(Path(folder).rglob("*"))
        for path in paths:
            _check_complete(path)
    except Exception:  # Each file format raises its own errors for a truncated file.
        return None
    names = [path.name for path in paths]
    ranks = sum(name.startswith("rng_state") for name in names)
    has_optimizer = not {"optimizer.pt", "optimizer.bin", "optimizer_0"}.isdisjoint(names)
    if trainer.is_deepspeed_enabled:
        shards = sum(name.endswith("_optim_states.pt") for name in names)  # only ZeRO writes these files
        has_optimizer = not {"latest", "latest_universal"}.isdisjoint(names) and not 0 < shards < ranks
    if not has_optimizer and (trainer.is_deepspeed_enabled or trainer.is_fsdp_enabled):
        return None  # DeepSpeed and FSDP load the weights from files that are saved along with the optimizer
    control = (state.get("stateful_callbacks") or {}).get("TrainerControl", {})
    if control.get("args", {}).get("should_training_stop") and not remarks.notes.get("stop"):
        # This is the training's last checkpoint. Trainer would run no step after loading it, and so would restore
        # neither the random state nor the losses. Report an earlier step, so that a recent snapshot is preferred.
        step = max(0, step - int(state["save_steps"]))
    return OwnCheckpoint(step, has_optimizer and ranks >= remarks.world_size)


def _check_complete(path: Path) -> None:
    """Raises an error if a file of a known format, or a folder of FSDP's shards, is incomplete."""
    if path.suffix == ".safetensors":
        safetensors.safe_open(str(path), "pt")
    elif re.fullmatch(_TORCH_FILES, path.name):
        zipfile.ZipFile(path).close()
    elif path.name in ("pytorch_model_fsdp_0", "optimizer_0"):
        from torch.distributed.checkpoint import FileSystemReader
        sizes = {file.name: file.stat().st_size for file in path.iterdir()}
        for part in FileSystemReader(path).read_metadata().storage_data.values():
            if sizes[part.relative_path] < part.offset + part.length:
                raise EOFError(part.relative_path)
