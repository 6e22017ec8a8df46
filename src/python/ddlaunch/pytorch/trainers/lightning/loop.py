"""Hooks into Lightning's training loop to load a snapshot at the start, and to offer one before each optimizer step.

The offer comes before the step's first batch, when no gradients have been accumulated.
"""
from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from ...._collectives import all_reduce
from ...._progress import heartbeat
from ...traits import of_groups
from ..start import ARRIVAL_SECONDS, own_rank
from ..training import TrainerSession, replaced, wrapped
from .checkpoint import InnerCheckpoints
from .csv_logs import CsvLog
from .data import Data
from .files import Saves, callbacks_without_folder, checkpoint_folders, list_checkpoints
from .state import State


class Hooks:
    """The Lightning callback that takes and loads snapshots. It is inserted before all other callbacks.

    describe() adds the Callback base class, from `lightning` or `pytorch_lightning`, whichever the script uses.
    """

    def __init__(self, lightning: Any, trainer: Any, training: TrainerSession) -> None:
        self._lightning, self._trainer, self._training = lightning, trainer, training
        self._state = State(trainer, training, InnerCheckpoints(lightning, trainer, training, self))
        self._data, self._saves = Data(trainer, training), Saves(trainer, training)
        # The small state loaded from the snapshot. The dict is emptied once the resume is complete.
        self._kept = training.values
        self._until_loaded = contextlib.ExitStack()
        loggers = [one for one in trainer.loggers if isinstance(one, lightning.loggers.CSVLogger)]
        self._is_continued = training.has_snapshot or bool(training.checkpoint and training.is_continued)
        self._logs = [CsvLog(one, self._kept.get("logs", {}).get(number), self._is_continued, training.permits)
                      for number, one in enumerate(loggers) if own_rank() == 0]
        self._has_ended = self._stops_within_epoch = False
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
            with self._until_loaded, wrapped(trainer.fit_loop, "setup_data", self._data.setup_data), \
                    wrapped(trainer, "_run_stage", self._run_stage), \
                    wrapped(trainer.fit_loop.epoch_loop, "on_run_start", self._begin_batches):
                yield
            if self._has_ended:
                self._training.finish()
        finally:
            trainer.callbacks = [one for one in trainer.callbacks if one is not self]
            self._data.close()

    def setup(self, trainer: Any, module: Any, stage: str) -> None:
        # Point the checkpoint callbacks at their folders from before the restart. A logger creates a new version_N
        # folder at each restart, and ModelCheckpoint forgets its best models if its folder changes.
        notes = self._training.notes
        if not notes.get("is_unsupported"):
            for callback in callbacks_without_folder(trainer):
                callback.dirpath = notes.get("folders", {}).get(callback.state_key, callback.dirpath)

    def on_fit_start(self, trainer: Any, module: Any) -> None:
        # Lightning calls this hook after configure_optimizers(), and before it restores the optimizers' state.
        if own_rank() == 0:
            self._training.describe_groups(of_groups(trainer.optimizers))

    def _run_stage(self, plain: Callable[[], Any]) -> Any:
        """Wraps trainer._run_stage(), which runs the training loop, to load the state before it and save it after.

        At this point Lightning has wrapped and restored the model. It moves the model to the CPU only after the return.
        """
        trainer, training = self._trainer, self._training
        if not trainer.training:  # a callback has called test() or the like
            return plain()
        self._until_loaded.close()
        # Clear ckpt_path, because ModelCheckpoint would never delete the checkpoint that it names.
        if training.has_snapshot and training.is_continued:
            trainer._checkpoint_connector._ckpt_path = None
        self._state.attach_and_load()
        if "folders" not in training.notes:
            folders = checkpoint_folders(trainer)
            foreign = None if self._is_continued else list_checkpoints(list(folders.values()))
            training.note(foreign, folders=folders)
        self._state.restore_results()
        with contextlib.ExitStack() as stack:
            stack.enter_context(self._saves.followed())
            for log in self._logs:
                stack.enter_context(log.recording(trainer.fit_loop.epoch_loop._batches_that_stepped))
            # This call repeats one that a callback had stopped. Stop at the same step, whatever the callback decides
            # now: a timer, for example, may fire sooner or later than before.
            if training.stop:
                stack.enter_context(replaced(trainer.fit_loop.epoch_loop, "min_steps", training.stop["step"]))
                trainer.should_stop = self._has_reached_its_stop()
            result = (self._pass_through if training.is_finished else plain)()
            if training.is_active:
                self._end()
        return result

    def _pass_through(self) -> None:
        """Replaces the training loop if the call had already finished: it only sets up loaders and restores state."""
        self._training.complete_resume()
        self._trainer.fit_loop.setup_data()
        self._data.resume_validation()
        self._state.restore_end()

    def _end(self) -> None:
        trainer, training = self._trainer, self._training
        self._has_ended = training.is_finished or self._is_finished()
        if self._has_ended:
            training.end(trainer.global_step, self._collect, self._data.loaders(), repeats_hooks=False)
        else:
            training.leave({"step": trainer.global_step, "batch": trainer.fit_loop.total_batch_idx,
                            "is_within_epoch": self._stops_within_epoch})

    def _is_finished(self) -> bool:
        """Returns whether the training is finished, because it has reached its last step or has stopped early.

        Other stops do not count, since they may be due to a signal or a time limit. All ranks must call this method.
        They get the same result, even if EarlyStopping sees a different metric on each.
        """
        trainer = self._trainer
        is_early = any(one.stopped_epoch or one.wait_count >= max(1, one.patience)
                       for one in trainer.early_stopping_callbacks)
        is_finished = not trainer.should_stop or is_early or trainer.global_step == trainer.max_steps
        return bool(all_reduce(int(is_finished), "max", ARRIVAL_SECONDS))

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if len(trainer.fit_loop._combined_loader.flattened) > 1:
            self._training.give_up("Lightning with several training loaders")
        # Only a snapshot that was converted from an old format has this function.
        if check := self._kept.get("check_trainer"):
            check(trainer)

    def _begin_batches(self, plain: Callable[..., None], *args: Any) -> None:
        """Wraps epoch_loop.on_run_start(), and completes a pending resume there.

        Lightning calls that method after the on_train_epoch_start hooks, and before it trains on the epoch's batches.
        """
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
        for log in self._logs:
            log.is_muted = False
        if not self._training.is_active or self._is_accumulating():
            return
        self._step = trainer.global_step
        if position := self._data.position():
            # `delays_stop` is not set, so a planned stop happens right after the snapshot. Waiting for the optimizer's
            # update would run training_step(), where programs log, and the resume would log that step again.
            is_taken = self._training.offer(self._step, {"batch": batch}, lambda: self._collect(position),
                                            force=self._saves.needs_snapshot)
            # After SIGTERM, stop now. Lightning would first train on this batch, which the snapshot does not include.
            if is_taken and trainer.received_sigterm:
                raise self._lightning.utilities.exceptions.SIGTERMException
            self._saves.on_snapshot()

    def _is_accumulating(self) -> bool:
        """Returns whether this batch is in the middle of a gradient accumulation, where no snapshot can be taken.

        DeepSpeed accumulates across the end of an epoch, so its steps may not begin where Lightning's do.
        """
        engine = getattr(self._trainer.strategy, "deepspeed_engine", None)
        is_mid_step = engine is not None and engine.micro_steps % engine.gradient_accumulation_steps() != 0
        return bool(is_mid_step or self._trainer.global_step == self._step)

    def on_validation_batch_end(self, *_: Any, **__: Any) -> None:
        heartbeat()

    def on_train_batch_end(self, trainer: Any, *_: Any, **__: Any) -> None:
        if self._has_reached_its_stop() and self._training.stop["is_within_epoch"]:
            trainer.should_stop = True

    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        # Record whether the stop came in the middle of the epoch. Lightning validates after such a stop, so a repeated
        # call must stop in the same way.
        self._stops_within_epoch = bool(trainer.should_stop)
        if self._has_reached_its_stop():
            trainer.should_stop = True

    def _has_reached_its_stop(self) -> bool:
        return bool(self._training.stop) and self._trainer.fit_loop.total_batch_idx >= self._training.stop["batch"]

    def _collect(self, position: dict[str, Any] | None = None) -> dict[str, Any]:
        return {**self._state.collect(), **self._data.collect(), "position": position, "has_ended": False,
                "logs": {number: log.capture() for number, log in enumerate(self._logs)}}
