"""Trainer's own small state: counters, logs, the scheduler, the scaler, callbacks and validation loaders."""
from __future__ import annotations

import copy
import io
import os
import pickle
from typing import Any

import torch
import transformers
from transformers.trainer_callback import ExportableState

from ...data import random_state
from ...data.persistent import PersistentWorkers
from .checkpoints import STATE_FILE

_SUMS = ("current_flos", "_total_loss_scalar", "_globalstep_last_logged", "_initial_global_step")
# restore() skips these fields of TrainerState. Trainer reads them from the state file, and may then adjust them.
_IN_FILE = ("logging_steps", "eval_steps", "save_steps", "best_model_checkpoint")
# It skips these too, which Trainer computes at each start.
_RECOMPUTED = ("max_steps", "num_train_epochs", "train_batch_size", "is_local_process_zero", "is_world_process_zero")
_LOGS_PER_BLOCK = 100


class History:
    """Pickles the older entries of log_history only once, so that they cost a snapshot one copy of their bytes."""

    def __init__(self) -> None:
        self._blocks, self._count, self._last = bytearray(), 0, None

    def capture(self, entries: list[Any]) -> dict[str, Any]:
        if self._count and (len(entries) < self._count or entries[self._count - 1] is not self._last):
            self._blocks, self._count = bytearray(), 0  # the program has removed entries
        if len(entries) - self._count > 2 * _LOGS_PER_BLOCK:
            # The newest entries stay out, since a callback may still edit them.
            block = entries[self._count:-_LOGS_PER_BLOCK]
            self._blocks = self._blocks + pickle.dumps(block)  # a new buffer, since a snapshot may read the old one
            self._count, self._last = self._count + len(block), block[-1]
        older = torch.frombuffer(self._blocks, dtype=torch.uint8) if self._blocks else None
        return {"older": older, "newest": pickle.dumps(entries[self._count:])}

    @staticmethod
    def entries_of(kept: dict[str, Any]) -> list[Any]:
        data = (b"" if kept["older"] is None else kept["older"].cpu().numpy().tobytes()) + kept["newest"]
        file, entries = io.BytesIO(data), []
        while file.tell() < len(data):
            entries += pickle.load(file)
        return entries


def capture(trainer: Any, history: History) -> dict[str, Any]:
    state, scaler = copy.copy(trainer.state), getattr(trainer.accelerator, "scaler", None)
    state.log_history = []
    loaders = getattr(trainer, "_eval_dataloaders", {})  # Trainer keeps those that have persistent workers
    return {"trainer": state, "history": history.capture(trainer.state.log_history),
            "sums": {name: getattr(trainer, name) for name in _SUMS if hasattr(trainer, name)},
            "scheduler": trainer.lr_scheduler.state_dict(), "scaler": scaler and scaler.state_dict(),
            "callbacks": {name: [one.state() for one in same] for name, same in _stateful_callbacks(trainer).items()},
            "validation": {key: PersistentWorkers(loader).state_dict() for key, loader in loaders.items()}}


def write_state_file(trainer: Any, kept: dict[str, Any], folder: str, step: int) -> None:
    fields = {name: getattr(kept["trainer"], name) for name in _IN_FILE}
    state = transformers.TrainerState(global_step=step, train_batch_size=trainer.args.train_batch_size, **fields)
    state.save_to_json(os.path.join(folder, STATE_FILE))


def restore(trainer: Any, kept: dict[str, Any]) -> None:
    for name, value in vars(kept["trainer"]).items():
        if name not in (*_IN_FILE, *_RECOMPUTED):
            setattr(trainer.state, name, value)
    if "history" in kept:  # a converted snapshot has it inside the TrainerState
        trainer.state.log_history = History.entries_of(kept["history"])
    vars(trainer).update(kept["sums"])


def restore_schedules(trainer: Any, kept: dict[str, Any]) -> None:
    trainer.lr_scheduler.load_state_dict(kept["scheduler"])
    if kept["scaler"]:
        trainer.accelerator.scaler.load_state_dict(kept["scaler"])


def restore_callbacks(trainer: Any, states: dict[str, Any]) -> None:
    """Restores the callbacks in place. Trainer itself would make new ones, and only if it is asked to."""
    for name, callbacks in _stateful_callbacks(trainer).items():
        kept = states.get(name, [])
        for callback, state in zip(callbacks, kept[-len(callbacks):] if isinstance(kept, list) else [kept]):  # noqa: B905
            for attribute, value in state.get("attributes", {}).items():
                setattr(callback, attribute, copy.deepcopy(value))  # `states` may be restored a second time


def start_validation_workers(trainer: Any, kept: dict[str, Any]) -> None:
    """Starts the persistent workers that ran at the snapshot, so that the next evaluation draws no new seed."""
    for key, state in kept.get("validation", {}).items():
        if state["are_running"] and trainer.eval_dataset is not None:
            name = key if isinstance(trainer.eval_dataset, dict) and key in trainer.eval_dataset else None
            with random_state.preserved():
                PersistentWorkers(trainer.get_eval_dataloader(name)).load_state_dict(state)


def _stateful_callbacks(trainer: Any) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for callback in trainer.callback_handler.callbacks:
        if isinstance(callback, ExportableState):
            found.setdefault(type(callback).__name__, []).append(callback)
    return found
