"""Runs the save and load methods of a Trainer subclass on a temporary folder, without the weights and the optimizer.

Trainer's own methods are skipped, since the snapshot already holds the weights and the optimizer. The overrides are
run, and their files go into the snapshot. Only an override of _save() that has been seen not to call Trainer's method
is skipped too, since it writes the weights. Other overrides may contain collectives, so no rank may skip them alone.
"""
from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import logging
import os
import shutil
import tempfile
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import transformers

from ...._library import Error
from ...._lines import warn_once
from ...data import random_state
from ..training import replaced

_SAVERS = ("_save_optimizer_and_scheduler", "_save_scaler", "_save_rng_state")
LOADERS = ("_load_from_checkpoint", "_load_optimizer_and_scheduler", "_load_scaler")
_SIDE_EFFECTS = ("create_model_card", "push_to_hub", "_push_from_checkpoint", "log")

# The trainers whose _save() has returned without calling Trainer's method.
_saving_weights: weakref.WeakSet[Any] = weakref.WeakSet()


def owners_of(trainer: Any, name: str) -> list[Any]:
    """Returns the trainer's classes that define the method `name`, in method resolution order.

    If the program has patched the method on the trainer object, the list begins with that object.
    """
    return [owner for owner in (trainer, *type(trainer).__mro__) if name in vars(owner)]


def reads_own_files(trainer: Any, is_train_called: bool) -> bool:
    """Returns whether the trainer has an override that may read its own files from the checkpoint folder on a resume.

    An override of train() counts only with `is_train_called`, that is, if ddlaunch.train() calls it with the folder.
    Under --snapshots, that override is already running by the time that ddlaunch is called.
    """
    names = [*LOADERS, "_load_rng_state", "_inner_training_loop", *(["train"] if is_train_called else [])]
    return any(_is_override(owner, name) for name in names for owner in owners_of(trainer, name))


def save_files(trainer: Any) -> dict[str, bytes]:
    """Runs the subclass's save methods, and returns the content of each file that they write, by its relative path."""
    with tempfile.TemporaryDirectory(prefix="ddlaunch-snapshot-") as output, contextlib.ExitStack() as stack:
        folder = Path(output, f"checkpoint-{trainer.state.global_step}")

        def save_checkpoint(*_: Any, **__: Any) -> None:
            folder.mkdir(exist_ok=True)
            trainer.save_model(str(folder), _internal_call=True)
            for name in _SAVERS:
                getattr(trainer, name, _nothing)(str(folder))

        def save_model(*_: Any, **__: Any) -> None:
            if trainer.args.should_save and trainer not in _saving_weights:
                _save_beside_weights(trainer, folder)

        # In transformers 4.46, _save_checkpoint() has a `metrics` parameter.
        takes_metrics = "metrics" in inspect.signature(trainer._save_checkpoint).parameters
        keywords = {"metrics": None} if takes_metrics else {}
        stand_ins = {"_save_checkpoint": save_checkpoint, "save_model": save_model}
        for name in (*stand_ins, "_save", *_SAVERS):
            _leave_out(stack, trainer, name, stand_ins.get(name, _nothing))
        for name in _SIDE_EFFECTS:
            stack.enter_context(replaced(trainer, name, _nothing))
        stack.enter_context(replaced(trainer, "_get_output_dir", lambda *_, **__: output))
        stack.enter_context(replaced(trainer, "state", copy.copy(trainer.state)))
        stack.enter_context(replaced(trainer.args, "output_dir", output))
        stack.enter_context(replaced(trainer.args, "push_to_hub", False))
        stack.callback(logging.disable, logging.root.manager.disable)
        # Suppress INFO messages, since overrides often log that they have saved a checkpoint.
        logging.disable(max(logging.INFO, logging.root.manager.disable))
        with random_state.preserved():
            _tolerant(trainer, "_save_checkpoint")(trainer.model_wrapped, None, **keywords)
        return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@contextlib.contextmanager
def folder_with(files: dict[str, bytes], step: int) -> Iterator[str]:
    with tempfile.TemporaryDirectory(prefix="ddlaunch-snapshot-") as output:
        folder = os.path.join(output, f"checkpoint-{step}")
        # Trainer checks that this subfolder exists before it asks DeepSpeed to load the checkpoint.
        os.makedirs(os.path.join(folder, f"global_step{step}"))
        for name, data in files.items():
            if os.path.isabs(name) or ".." in Path(name).parts:
                raise Error(f"the snapshot is damaged: its file {name!r} would lie outside the checkpoint's folder")
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_bytes(data)
        yield folder


@contextlib.contextmanager
def loading_only_own_files(trainer: Any, names: tuple[str, ...]) -> Iterator[None]:
    """Disables Trainer's load methods of these names. Their overrides still run, and read their files."""
    with contextlib.ExitStack() as stack:
        for name in names:
            if hasattr(trainer, name):
                _leave_out(stack, trainer, name, _nothing)
                stack.enter_context(replaced(trainer, name, _tolerant(trainer, name)))
        yield


def without_deepspeeds_load(folder: str) -> contextlib.AbstractContextManager[Any]:
    return mock.patch("deepspeed.DeepSpeedEngine.load_checkpoint", lambda *_, **__: (folder, {}))


def _save_beside_weights(trainer: Any, folder: Path) -> None:
    """Runs the trainer's _save(), and removes its files again if it has not called Trainer's method."""
    before = set(folder.glob("*"))
    with mock.patch.object(transformers.Trainer, "_save") as base:
        trainer._save(str(folder), state_dict={})
    if not base.called:
        _saving_weights.add(trainer)
        for path in set(folder.glob("*")) - before:
            (shutil.rmtree if path.is_dir() else os.unlink)(path)


def _is_override(owner: Any, name: str) -> bool:
    """Returns False for Trainer's own method, and for a wrapper that snapshots have put on the trainer."""
    return owner is not transformers.Trainer and not isinstance(vars(owner)[name], functools.partial)


def _leave_out(stack: contextlib.ExitStack, trainer: Any, name: str, stand_in: Callable[..., None]) -> None:
    for owner in owners_of(trainer, name):
        if not _is_override(owner, name):
            stack.enter_context(mock.patch.object(owner, name, stand_in))


def _tolerant(trainer: Any, name: str) -> Callable[..., None]:
    """Returns the trainer's method `name`, wrapped so that an exception only causes a warning.

    An override may fail because the files of the weights and the optimizer are absent. That must not end the training.
    """
    method = getattr(trainer, name)

    def call(*args: Any, **kwargs: Any) -> None:
        try:
            method(*args, **kwargs)
        except Exception as error:
            warn_once(f"{type(trainer).__name__}.{name}() raises {type(error).__name__} without the files of weights "
                      "and optimiser; the state that this method handles may not come back from a snapshot")

    return call


def _nothing(*_: Any, **__: Any) -> None:
    pass
