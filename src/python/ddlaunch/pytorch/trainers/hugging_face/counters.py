"""Trainer's own small state: counters, logs, the scheduler, the scaler, callbacks and validation loaders."""
from __future__ import annotations

import copy
import os
from typing import Any

import transformers
from transformers.trainer_callback import ExportableState

from ...data import random_state
from ...data.persistent import PersistentWorkers
from ..history import History
from .checkpoints import STATE_FILE

_SUMS = ("current_flos", "_total_loss_scalar", "_globalstep_last_logged", "_initial_global_step")
# restore() skips these fields of TrainerState. Trainer reads them from the state file, and may then adjust them.
_IN_FILE = ("logging_steps", "eval_steps", "save_steps", "best_model_checkpoint")
# It skips these too, which Trainer computes at each start.
_RECOMPUTED = ("max_steps", "num_train_epochs", "train_batch_size", "is_local_process_zero", "is_world_process_zero")


def capture(trainer: Any, history: History) -> dict[str, Any]:
    state, scaler = copy.copy(trainer.state), getattr(trainer.accelerator, "scaler", None)
    state.log_history = []
    loaders = getattr(trainer, "_eval_dataloaders", {})  # Trainer keeps those that have persistent workers
    return {"trainer": state, "history": history.capture(trainer.state.log_history),
            "sums": {name: getattr(trainer, name) for name in _SUMS if hasattr(trainer, name)},
            "scheduler": trainer.lr_scheduler.state_dict(), "scaler": scaler and scaler.state_dict(),
            "callbacks": {name: [one.state() for one in same] for name, same in _stateful_callbacks(trainer).items()},
            "config": {name: one for name, one in _config_of(trainer).items() if isinstance(one, str)},
            "validation": {key: PersistentWorkers(loader).state_dict() for key, loader in loaders.items()}}


def write_state_file(trainer: Any, kept: dict[str, Any], folder: str, step: int) -> None:
    fields = {name: getattr(kept["trainer"], name) for name in _IN_FILE}
    if kept.get("has_ended"):  # the best weights are in the snapshot, and the folder may be another training's by now
        fields["best_model_checkpoint"] = None
    state = transformers.TrainerState(global_step=step, train_batch_size=trainer.args.train_batch_size, **fields)
    state.save_to_json(os.path.join(folder, STATE_FILE))


def restore(trainer: Any, kept: dict[str, Any]) -> None:
    for name, value in vars(kept["trainer"]).items():
        if name not in (*_IN_FILE, *_RECOMPUTED):
            setattr(trainer.state, name, value)
    if "history" in kept:  # a converted snapshot has it inside the TrainerState
        trainer.state.log_history = History.entries_of(kept["history"])
    vars(trainer).update(kept["sums"])
    config = _config_of(trainer)  # a model fills in some values, such as problem_type, in its first pass
    config.update({name: one for name, one in kept.get("config", {}).items() if config.get(name) is None})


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


def _config_of(trainer: Any) -> dict[str, Any]:
    config = getattr(trainer.model, "config", None)
    return vars(config) if isinstance(config, transformers.PretrainedConfig) else {}


def _stateful_callbacks(trainer: Any) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for callback in trainer.callback_handler.callbacks:
        if isinstance(callback, ExportableState):
            found.setdefault(type(callback).__name__, []).append(callback)
    return found
