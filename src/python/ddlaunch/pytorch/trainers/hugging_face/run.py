"""Runs one call of Trainer.train() with snapshots.

A snapshot is taken when a step's batches are fetched, since the previous step's logging, evaluation and saving are over
by then. To resume, Trainer is given a checkpoint without tensors. The tensors are loaded from the snapshot once Trainer
has wrapped the model.
"""
from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import torch
import transformers

from ...._collectives import all_reduce
from ...._progress import heartbeat
from ...check import learning_rates
from ..history import History
from ..start import ARRIVAL_SECONDS
from ..training import TrainerSession, replaced, wrapped
from . import counters, overrides
from .epochs import Epochs
from .outcome import Outcome

Method = Callable[..., Any]


class Run:
    """Adds snapshots to one call of train() by wrapping methods of the trainer and of its callback handler.

    Each wrapper receives the original method as its first argument, `plain`.
    """

    def __init__(self, trainer: Any, training: TrainerSession) -> None:
        self._trainer, self._training, self._kept = trainer, training, training.values
        self._epochs, self._history = Epochs(trainer.args, self._kept), History(training.permits)
        self._has_files = overrides.reads_own_files(trainer, is_train_called=training.is_required)
        self._has_own_fetch = len(overrides.owners_of(trainer, "get_batch_samples")) > 1
        self._until_begun, self._until_first_step = contextlib.ExitStack(), contextlib.ExitStack()
        self._until_end = contextlib.ExitStack()
        self._optimizer = None  # The optimizer whose state the snapshots save.
        self._has_ended = False  # Whether the training had already ended before this process started.
        self._has_fetched = False
        self._iterator_id: int | None = None  # The id() of the iterator over this epoch's training batches.
        self._has_saved = False  # Whether Trainer has just written a checkpoint. If so, the next snapshot is forced.
        self._has_gradients = False  # Whether gradients have been accumulated since the optimizer's last step.
        self._has_other_optimizer = False  # Whether the program has replaced the optimizer that Trainer began with.
        self._offered_step = -1
        self._loss = self._kept.get("loss", 0.0)  # The sum of the losses since Trainer last logged.
        # The sum of losses from the snapshot. _training_step() adds it to Trainer's sum once, and then clears it.
        self._earlier_loss = self._loss

    def train(self, train_from: Callable[[str | None], Any]) -> Any:
        with self._until_end, self._until_first_step, self._until_begun:
            self._until_end.callback(self._epochs.restore_length)
            self._wrap(self._trainer.callback_handler, on_train_begin=self._on_train_begin)
            return train_from(self._make_checkpoint() if self._training.has_snapshot else self._training.checkpoint)

    def _wrap(self, owner: Any, **wrappers: Method) -> None:
        for name, wrapper in wrappers.items():
            self._until_end.enter_context(wrapped(owner, name, wrapper))

    def _make_checkpoint(self) -> str:
        trainer, step, files = self._trainer, self._training.step, {}
        if "files" in self._kept:
            files = {**self._training.values_of(0)["files"], **self._kept["files"]}
        folder = self._until_first_step.enter_context(overrides.folder_with(files, step))
        counters.write_state_file(trainer, self._kept, folder, self._epochs.step_to_tell(step))
        self._until_begun.enter_context(overrides.loading_only_own_files(trainer, overrides.LOADERS))
        if trainer.is_deepspeed_enabled:
            self._until_begun.enter_context(overrides.without_deepspeeds_load(folder))
        self._until_first_step.enter_context(overrides.loading_only_own_files(trainer, ("_load_rng_state",)))
        self._until_first_step.enter_context(replaced(trainer.args, "eval_on_start", False))
        return folder

    def _on_train_begin(self, plain: Method, args: Any, state: Any, control: Any, **named: Any) -> Any:
        trainer, training, told_step = self._trainer, self._training, state.global_step
        self._until_begun.close()
        # Load before the callbacks run, so that they see the right weights. If one of them replaces the optimizer,
        # load after them instead, since the saved state may fit only the new one.
        loads_first = not self._kept.get("has_other_optimizer")
        if loads_first and not self._attach():
            return plain(args, state, control, **named)
        if training.has_snapshot:
            counters.restore(trainer, self._kept, self._history)
        if loads_first:
            training.load()
        before = self._fingerprint()
        control = plain(args, state, control, **named)
        self._follow_optimizer()
        if training.has_snapshot:
            if all_reduce(int(not loads_first or self._fingerprint() != before), "max", ARRIVAL_SECONDS):
                training.load()
            counters.restore_schedules(trainer, self._kept)
        training.mark_loaded()

        handler = trainer.callback_handler
        self._wrap(handler, on_epoch_begin=self._on_epoch_begin, on_epoch_end=self._on_epoch_end,
                   call_event=self._on_event, on_train_end=self._on_train_end)
        self._follow_outcome()
        self._wrap(trainer, get_batch_samples=self._fetch, training_step=self._training_step,
                   _maybe_log_save_evaluate=self._after_step)
        self._epochs.open(handler.train_dataloader)
        if training.has_snapshot or training.checkpoint:
            self._restore_callbacks()
            self._has_ended = training.is_finished or self._has_reached_its_end() or self._has_reached_its_stop()
            counters.start_validation_workers(trainer, self._kept)
            if self._has_ended:
                training.complete_resume()
            else:
                self._epochs.resume(state.global_step, told_step)
        return control

    def _follow_outcome(self) -> None:
        trainer, training = self._trainer, self._training
        repeats_steps = training.stop and training.has_snapshot and not training.is_finished
        self._outcome = Outcome(trainer, training.stop if repeats_steps else self._kept.get("outcome", {}))
        self._wrap(trainer, log=self._outcome.log)
        if training.notes.get("is_folder_shared"):
            self._wrap(trainer, _load_best_model=self._outcome.load_best_model)
        if repeats_steps:
            self._wrap(trainer, _save_checkpoint=self._skip_checkpoint)

    def _attach(self) -> bool:
        trainer, model = self._trainer, self._trainer.model_wrapped
        self._optimizer = trainer.optimizer
        objects = {"model": trainer.model if isinstance(model, torch.nn.DataParallel) else model}
        # A DeepSpeed engine contains its optimizer, so that is saved with the model.
        if not trainer.is_deepspeed_enabled:
            objects["optimizers"] = (trainer.optimizer,)
        return self._training.attach(objects, [trainer, *trainer.callback_handler.callbacks])

    def _follow_optimizer(self) -> None:
        if self._trainer.optimizer is not self._optimizer:
            self._has_other_optimizer = True
            # A restart would begin with the original optimizer, into which the new optimizer's state may not fit.
            if self._has_fetched and not self._training.is_required:
                self._training.give_up("a Trainer whose optimiser is replaced during the training")
            self._attach()

    def _fingerprint(self) -> Any:
        """Returns a value that changes if a callback writes to the weights, or changes the optimizer or its rates."""
        optimizer = self._trainer.optimizer
        return id(optimizer), learning_rates([optimizer]), [one._version for one in self._trainer.model.parameters()]

    def _restore_callbacks(self) -> None:
        of_checkpoint = self._trainer.state.stateful_callbacks if self._training.is_continued else {}
        counters.restore_callbacks(self._trainer, self._kept.get("callbacks", of_checkpoint))
        counters.load_own_states(self._trainer, self._kept, self._training.check.doubt)

    def _on_epoch_begin(self, plain: Method, args: Any, state: Any, control: Any, **named: Any) -> Any:
        self._epochs.restore_length()
        self._iterator_id = None
        if not self._has_ended:
            control = plain(args, state, control, **named)
            self._epochs.begin()
        return control

    def _on_epoch_end(self, plain: Method, args: Any, state: Any, control: Any, **named: Any) -> Any:
        if not self._has_ended:
            return plain(args, state, control, **named)
        control.should_log = control.should_evaluate = control.should_save = False
        return control

    def _on_event(self, plain: Method, event: str, *more: Any, **named: Any) -> Any:
        if event == "on_prediction_step":
            heartbeat()
        elif event == "on_save":
            self._has_saved = True
        elif event == "on_step_end":
            self._has_gradients = False
            self._epochs.correct_epoch(self._trainer.state)
            if not self._has_fetched and self._training.is_active:
                self._training.give_up("a Trainer whose loop does not call get_batch_samples()")
        return plain(event, *more, **named)

    def _fetch(self, plain: Method, epoch_iterator: Iterator[Any], *more: Any, **named: Any) -> Any:
        self._iterator_id = self._iterator_id or id(epoch_iterator)
        # Another iterator means that a subclass is fetching other data, for example for an evaluation.
        if id(epoch_iterator) != self._iterator_id:
            return plain(epoch_iterator, *more, **named)
        if self._has_ended:
            self._trainer.control.should_training_stop = True
            # Silence Trainer, which would warn that the epoch has no samples.
            self._until_first_step.enter_context(replaced(transformers.trainer.logger, "disabled", True))
            return [], None
        # When Trainer resumes from its own checkpoint, it loads the random state only after the first fetch.
        has_random_state = self._has_fetched or self._training.has_snapshot or not self._training.checkpoint
        if not self._has_fetched:
            self._complete_resume()
        self._has_fetched = True
        epochs = self._epochs
        epochs.prepare_fetch(epoch_iterator, self._training.check.doubt)
        may_offer = has_random_state and not self._has_gradients
        has_saved_batches = "waiting" in self._kept
        # A resume repeats the fetch. A subclass's get_batch_samples() may change state, which would then be changed
        # twice. So if there is such an override, the snapshot is taken before the fetch.
        offers_first = self._has_own_fetch and not has_saved_batches
        if may_offer and offers_first and not epochs.is_used_up():
            self._offer(None, epochs.capture_before_fetch)
        fetched = epochs.fetch(lambda batches: plain(batches, *more, **named))
        if may_offer and epochs.waiting:
            if offers_first:
                self._training.check.observe_inputs(epochs.waiting[0])
            else:
                capture = epochs.capture_with_waiting if has_saved_batches else epochs.capture_after_fetch
                self._offer(epochs.waiting[0], capture)
        return fetched

    def _complete_resume(self) -> None:
        self._training.complete_resume()
        if self._training.has_snapshot or self._training.checkpoint:
            # The callbacks have seen this epoch begin a second time, so undo the effect on their state.
            self._restore_callbacks()
            self._kept.pop("own_states", None)  # This frees the saved tensors.
        if self._training.has_snapshot and hasattr(self._trainer, "_last_loaded_step"):
            # Resetting this attribute makes TRL send the weights to its new vLLM engine.
            self._trainer._last_loaded_step = -1

    def _offer(self, inputs: Any, capture_position: Callable[[], dict[str, Any]]) -> None:
        def collect() -> dict[str, Any]:
            return {**self._collect(), **capture_position(), "loss": float(self._loss)}

        self._follow_optimizer()
        # Force a snapshot after each checkpoint. Otherwise a restart would load the checkpoint as the newest state,
        # although it holds less than a snapshot.
        step = self._trainer.state.global_step
        self._training.offer(step, inputs, collect, force=self._has_saved, delays_stop=True)
        # Only the first offer of a step can take a snapshot. Clear the flag even if that snapshot has failed: it may
        # have failed on this rank only, and all ranks must force the same snapshots.
        if step > self._offered_step:
            self._has_saved, self._offered_step = False, step

    def _collect(self) -> dict[str, Any]:
        values = {**counters.capture(self._trainer, self._history), "has_other_optimizer": self._has_other_optimizer,
                  "outcome": self._outcome.capture()}
        if self._has_files:
            values["files"] = overrides.save_files(self._trainer)
        return values

    def _training_step(self, plain: Method, *args: Any, **named: Any) -> Any:
        """Wraps Trainer.training_step(), and adds the snapshot's sum of losses to the first loss after a resume.

        The sum cannot be restored directly, since transformers 4 keeps it in a local variable.
        """
        self._until_first_step.close()
        loss, self._has_gradients = plain(*args, **named), True
        del self._epochs.waiting[:1]
        earlier, self._earlier_loss = self._earlier_loss, 0.0
        return loss.float() + earlier if earlier else loss

    def _after_step(self, plain: Method, tr_loss: Any, *more: Any, **named: Any) -> Any:
        self._loss = tr_loss  # This tensor is Trainer's running sum of losses. Trainer zeroes it in place when it logs.
        result = plain(tr_loss, *more, **named)
        # This call repeats one that a callback had stopped. Stop at the same step, whatever the callback decides now: a
        # timer, for example, may fire sooner or later than before.
        if self._training.stop and not self._has_ended:
            self._trainer.control.should_training_stop = self._has_reached_its_stop() or self._has_reached_its_end()
        is_stopping = self._trainer.control.should_epoch_stop or self._trainer.control.should_training_stop
        if self._epochs.has_leftover_batches() and not is_stopping:
            self._offer(self._epochs.waiting[0], self._epochs.capture_with_waiting)
        return result

    def _on_train_end(self, plain: Method, args: Any, state: Any, control: Any, **named: Any) -> Any:
        trainer, training = self._trainer, self._training
        self._until_first_step.close()
        self._restore_last_counters()
        control = plain(args, state, control, **named)
        # The callbacks may have seen the training end a second time, so undo the effect on their state.
        self._restore_last_counters()
        loaders = [trainer.callback_handler.train_dataloader, trainer.eval_dataset]
        if not training.stop and (self._has_ended or self._has_reached_its_end() or not control.should_training_stop):
            training.end(state.global_step, self._collect, loaders)
            training.finish()
            return control
        # A callback has stopped the training. If a restart repeated the last steps, it would need the best checkpoint,
        # which the program's next training may replace. A final snapshot avoids that, but training cannot continue from
        # it. So it is taken only if a full checkpoint of this step exists, from which a new launch can continue.
        if training.is_finished or (args.load_best_model_at_end and self._has_saved and not args.save_only_model):
            training.note(stop_snapshot=state.global_step)
            training.end(state.global_step, self._collect, loaders)
        training.leave(training.stop or {"step": state.global_step, **self._outcome.capture()})
        return control

    def _restore_last_counters(self) -> None:
        if self._training.is_finished:
            counters.restore(self._trainer, self._kept, self._history)
            self._trainer.state.best_model_checkpoint = self._kept["trainer"].best_model_checkpoint
            self._restore_callbacks()

    def _skip_checkpoint(self, *_: Any, **__: Any) -> None:
        """Replaces Trainer._save_checkpoint() while a stopped call repeats its last steps, and writes nothing.

        The first run has already written this checkpoint. Saving it again could delete a later training's checkpoints.
        """
        self._trainer.store_flos()
        self._trainer.state.best_model_checkpoint = self._training.stop["best"]

    def _has_reached_its_stop(self) -> bool:
        return bool(self._training.stop) and self._trainer.state.global_step >= self._training.stop["step"]

    def _has_reached_its_end(self) -> bool:
        """Returns whether the training is finished, because it has reached its last step or has stopped early.

        Other stops do not count, since they may be due to a signal or a time limit.
        """
        return self._trainer.state.global_step >= self._trainer.state.max_steps or any(
            isinstance(one, transformers.EarlyStoppingCallback)
            and one.early_stopping_patience_counter >= max(1, one.early_stopping_patience)
            for one in self._trainer.callback_handler.callbacks)
