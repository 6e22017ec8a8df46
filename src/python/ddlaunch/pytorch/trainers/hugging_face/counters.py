"""Saves and restores Trainer's small state: counters, logs, scheduler, scaler, callbacks and validation loaders."""
from __future__ import annotations

import contextlib
import copy
import os
from collections.abc import Callable
from typing import Any

import transformers
from transformers.trainer_callback import ExportableState

from ...data import random_state
from ...data.persistent import PersistentWorkers
from ...state.objects import has_state
from ...state.permits import Permits
from ..history import History
from .checkpoints import STATE_FILE

_SUMS = ("current_flos", "_total_loss_scalar", "_globalstep_last_logged", "_initial_global_step")
# restore() skips these fields of TrainerState. Trainer reads them from the state file, and may then adjust them.
_IN_FILE = ("logging_steps", "eval_steps", "save_steps", "best_model_checkpoint")
# restore() also skips these fields of TrainerState, because Trainer computes them at each start.
_RECOMPUTED = ("max_steps", "num_train_epochs", "train_batch_size", "is_local_process_zero", "is_world_process_zero")


def capture(trainer: Any, history: History) -> dict[str, Any]:
    state, scaler = copy.copy(trainer.state), getattr(trainer.accelerator, "scaler", None)
    state.log_history = []
    # Trainer caches the evaluation loaders that have persistent workers in this attribute.
    loaders = getattr(trainer, "_eval_dataloaders", {})
    return {"trainer": state, "history": history.capture(trainer.state.log_history),
            "sums": {name: getattr(trainer, name) for name in _SUMS if hasattr(trainer, name)},
            "scheduler": trainer.lr_scheduler.state_dict(), "scaler": scaler and scaler.state_dict(),
            "callbacks": {name: [one.state() for one in same] for name, same in _stateful_callbacks(trainer).items()},
            "own_states": _own_states(trainer),
            "config": {name: one for name, one in _config_of(trainer).items() if isinstance(one, str)},
            "validation": {key: PersistentWorkers(loader).state_dict() for key, loader in loaders.items()}}


def pickles_in(kept: dict[str, Any]) -> list[bytes]:
    return [History.pickles_of(kept["history"])] if "history" in kept else []


def permits_of(trainer: Any) -> Permits:
    """Returns what the trainer's snapshots may hold. A scheduler that the program has made may have functions in it."""
    scheduler = getattr(trainer.lr_scheduler, "__dict__", {})
    samples = [one for name, one in scheduler.items() if name not in ("optimizer", "lr_lambdas")]
    samples += _own_states(trainer).values()
    return Permits.of_program([trainer, trainer.model, *trainer.callback_handler.callbacks], samples)


def write_state_file(trainer: Any, kept: dict[str, Any], folder: str, step: int) -> None:
    fields = {name: getattr(kept["trainer"], name) for name in _IN_FILE}
    # After the training's end, Trainer must not load the best checkpoint again. The snapshot has the best weights, and
    # another training may have overwritten the checkpoint's folder.
    if kept.get("has_ended"):
        fields["best_model_checkpoint"] = None
    state = transformers.TrainerState(global_step=step, train_batch_size=trainer.args.train_batch_size, **fields)
    state.save_to_json(os.path.join(folder, STATE_FILE))


def restore(trainer: Any, kept: dict[str, Any], history: History) -> None:
    for name, value in vars(kept["trainer"]).items():
        if name not in (*_IN_FILE, *_RECOMPUTED):
            setattr(trainer.state, name, value)
    # A snapshot converted from an old format has no such key: its log history is inside the TrainerState.
    if "history" in kept:
        trainer.state.log_history = history.entries_of(kept["history"])
    vars(trainer).update(kept["sums"])
    # A model fills in some values of its config, such as problem_type, during its first forward pass.
    config = _config_of(trainer)
    config.update({name: one for name, one in kept.get("config", {}).items() if config.get(name) is None})


def restore_schedules(trainer: Any, kept: dict[str, Any]) -> None:
    trainer.lr_scheduler.load_state_dict(kept["scheduler"])
    if kept["scaler"]:
        trainer.accelerator.scaler.load_state_dict(kept["scaler"])


def restore_callbacks(trainer: Any, states: dict[str, Any]) -> None:
    """Restores the state of the existing callback objects.

    Trainer itself would replace them with new objects, and only if restore_callback_states_from_checkpoint is set.
    """
    for name, callbacks in _stateful_callbacks(trainer).items():
        kept = states.get(name, [])
        for callback, state in zip(callbacks, kept[-len(callbacks):] if isinstance(kept, list) else [kept]):  # noqa: B905
            for attribute, value in state.get("attributes", {}).items():
                # Assign a copy, since `states` may be restored a second time.
                setattr(callback, attribute, copy.deepcopy(value))


def load_own_states(trainer: Any, kept: dict[str, Any], doubt: Callable[[str], None]) -> None:
    """Passes each callback that has a state_dict() a copy of its saved state, which may be loaded a second time."""
    for name, callback in _callbacks_with_state_dict(trainer).items() if "own_states" in kept else ():
        if name in kept["own_states"]:
            callback.load_state_dict(copy.deepcopy(kept["own_states"][name]))
        else:
            doubt(f"the snapshot lacks the state_dict() of `{name}`")


def start_validation_workers(trainer: Any, kept: dict[str, Any]) -> None:
    """Starts the persistent workers of the evaluation loaders, if they were running when the snapshot was taken.

    Otherwise the next evaluation would start them and draw a random seed, which an uninterrupted run does not do.
    """
    for key, state in kept.get("validation", {}).items():
        if state["are_running"] and trainer.eval_dataset is not None:
            name = key if isinstance(trainer.eval_dataset, dict) and key in trainer.eval_dataset else None
            with random_state.preserved():
                PersistentWorkers(trainer.get_eval_dataloader(name)).load_state_dict(state)


def _config_of(trainer: Any) -> dict[str, Any]:
    config = getattr(trainer.model, "config", None)
    return vars(config) if isinstance(config, transformers.PretrainedConfig) else {}


def _own_states(trainer: Any) -> dict[str, Any]:
    states = {}
    for name, callback in _callbacks_with_state_dict(trainer).items():
        with contextlib.suppress(Exception):  # A callback may have no state before a certain step.
            states[name] = callback.state_dict()
    return states


def _callbacks_with_state_dict(trainer: Any) -> dict[str, Any]:
    """Returns the callbacks that have state_dict() and load_state_dict(), by their class and their place within it."""
    found: dict[str, Any] = {}
    for callback in filter(has_state, trainer.callback_handler.callbacks):
        name = type(callback).__name__
        while name in found:
            name += "'"
        found[name] = callback
    return found


def _stateful_callbacks(trainer: Any) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for callback in trainer.callback_handler.callbacks:
        if isinstance(callback, ExportableState):
            found.setdefault(type(callback).__name__, []).append(callback)
    return found
