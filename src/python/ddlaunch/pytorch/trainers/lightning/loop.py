"""Hooks into Lightning's loop, and decides when to load and when to offer a snapshot: before a step's first batch."""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any

from ...._collectives import all_reduce
from ...._progress import heartbeat
from ..start import ARRIVAL_SECONDS
from ..training import Training, replaced
from .checkpoint import Checkpoints
from .data import Data
from .files import callbacks_without_folder, checkpoint_folders, list_checkpoints
from .state import State


class Hooks:
    """A Lightning callback, and the first one. Its base class depends on the package that the script uses."""

    def __init__(self, lightning: Any, trainer: Any, training: Training) -> None:
        self._lightning, self._trainer, self._training = lightning, trainer, training
        self._state = State(trainer, training, Checkpoints(lightning, trainer, training, self))
        self._data = Data(trainer, training)
        self._kept = training.values  # the snapshot's small state; it is emptied once the resume is complete
        self._until_loaded = contextlib.ExitStack()
        self._has_saved = self._has_ended = False
        self._step = -1

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        trainer, strategy = self._trainer, self._trainer.strategy
        if self._kept:
            self._until_loaded.enter_context(replaced(strategy, "load_checkpoint", self._state.load_checkpoint))
            for name in ("load_model_state_dict", "load_optimizer_state_dict"):
                self._until_loaded.enter_context(replaced(strategy, name, lambda *_, **__: None))
        trainer.callbacks.insert(0, self)
        try:
            with self._until_loaded, _wrapped(trainer.fit_loop, "setup_data", self._data.setup_data), \
                    _wrapped(trainer, "_run_stage", self._run_stage), \
                    _wrapped(trainer.fit_loop.epoch_loop, "on_run_start", self._begin_batches):
                yield
            if self._has_ended:
                self._training.finish()
        finally:
            trainer.callbacks = [one for one in trainer.callbacks if one is not self]
            self._data.close()

    def setup(self, trainer: Any, module: Any, stage: str) -> None:
        # A logger makes a new version_N in each round, and ModelCheckpoint forgets its best models in another folder.
        notes = self._training.notes
        if not notes.get("is_unsupported"):
            for callback in callbacks_without_folder(trainer):
                callback.dirpath = notes.get("folders", {}).get(callback.state_key, callback.dirpath)

    def _run_stage(self, plain: Callable[[], Any]) -> Any:
        """Runs the training. Lightning has wrapped and restored the model before, and moves it to the host after."""
        trainer, training = self._trainer, self._training
        if not trainer.training:  # a callback has called test() or the like
            return plain()
        self._until_loaded.close()
        if training.has_snapshot and training.is_continued:  # ModelCheckpoint never removes the file at ckpt_path
            trainer._checkpoint_connector._ckpt_path = None
        self._state.attach_and_load()
        if "folders" not in training.notes:
            folders = checkpoint_folders(trainer)
            foreign = None if self._data.is_resuming else list_checkpoints(list(folders.values()))
            training.note(foreign, folders=folders)
        trainer.callback_metrics.update(self._kept.get("metrics", {}))
        if had_ended := self._kept.get("has_ended"):
            trainer.should_stop = True
            training.complete_resume()
        result = plain()
        if training.is_active and (had_ended or self._is_finished()):
            self._offer(None, None, force=True)
            self._has_ended = True
        return result

    def _is_finished(self) -> bool:
        """The last step and early stopping finish a training. Other stops may answer a signal or a time limit.

        All ranks call it and get the same result, although EarlyStopping may see another metric on each."""
        trainer = self._trainer
        is_early = any(one.stopped_epoch or one.wait_count >= max(1, one.patience)
                       for one in trainer.early_stopping_callbacks)
        is_finished = not trainer.should_stop or is_early or trainer.global_step == trainer.max_steps
        return bool(all_reduce(int(is_finished), "max", ARRIVAL_SECONDS))

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if len(trainer.fit_loop._combined_loader.flattened) > 1:
            self._training.give_up("Lightning with several training loaders")
        if check := self._kept.get("check_trainer"):  # a converted snapshot has one
            check(trainer)

    def _begin_batches(self, plain: Callable[..., None], *args: Any) -> None:
        """Lightning calls it after the hooks of an epoch's start, and before it fetches the epoch's batches."""
        self._state.attach()
        if "loops" in self._kept:
            self._state.resume_loop(lambda: plain(*args), self._data.batches)
            self._state.load_again(self._trainer.lightning_module)
            self._training.complete_resume()
            self._data.resume_validation()
        else:
            self._training.complete_resume()
            plain(*args)

    def on_train_batch_start(self, trainer: Any, module: Any, batch: Any, *_: Any) -> None:
        self._state.attach()
        self._state.end_resume(module)
        self._data.is_resuming = False
        if not self._training.is_active or self._is_accumulating():
            return
        self._step = trainer.global_step
        if position := self._data.position():
            is_taken = self._offer({"batch": batch}, position, force=self._has_saved)
            if is_taken and trainer.received_sigterm:  # Lightning would first train this batch, which would be lost
                raise self._lightning.utilities.exceptions.SIGTERMException
            if self._has_saved:
                self._training.wait()
                self._training.note(saving=None)
                self._has_saved = False

    def _is_accumulating(self) -> bool:
        """DeepSpeed accumulates across the end of an epoch, so its steps need not be where Lightning counts them."""
        engine = getattr(self._trainer.strategy, "deepspeed_engine", None)
        is_mid_step = engine is not None and engine.micro_steps % engine.gradient_accumulation_steps() != 0
        return bool(is_mid_step or self._trainer.global_step == self._step)

    def on_validation_batch_end(self, *_: Any, **__: Any) -> None:
        heartbeat()

    def on_save_checkpoint(self, trainer: Any, module: Any, checkpoint: dict[str, Any]) -> None:
        self._has_saved = True
        self._training.note(saving=trainer.global_step)

    def _offer(self, inputs: Any, position: dict[str, Any] | None, force: bool) -> bool:
        def collect() -> dict[str, Any]:
            return {**self._state.collect(), **self._data.collect(), "position": position, "has_ended": not position}

        return self._training.offer(self._trainer.global_step, inputs, collect, force)


def _wrapped(owner: Any, name: str, wrapper: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    return replaced(owner, name, functools.partial(wrapper, getattr(owner, name)))
