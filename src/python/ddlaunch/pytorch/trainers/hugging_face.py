"""Snapshots for Hugging Face's Trainer.

A snapshot is taken when a step's batches have been fetched, since the last step's logging, evaluation and saving are
over by then. To resume, Trainer is given a checkpoint with nothing but its counters, and a callback loads the rest.
"""
from __future__ import annotations

import contextlib
import copy
import glob
import inspect
import json
import os
import re
import tempfile
import zipfile
from collections.abc import Iterator
from typing import Any

import safetensors.torch
import torch
import transformers
from transformers.trainer_callback import ExportableState

from ..._lines import warn
from ..._progress import heartbeat
from .. import release_0_3
from ..data.trainer_epoch import Epoch, moved
from ..state.tensors import set_modes
from .common import Call, Training, check_replicated, job_size, length, refuse, replaced
from .own_checkpoints import OwnCheckpoint, Remarks, modified

_STATE = "trainer_state.json"

# On several CPU ranks, transformers 4 loads its checkpoints to a device that torch.load does not know.
torch.serialization.register_package(987, lambda _: None, lambda storage, to: storage if to == "cpu:0" else None)


def train(trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any], options: dict[str, Any]) -> Any:
    kwargs = {**dict(zip(inspect.signature(transformers.Trainer.train).parameters, (None, *args))), **kwargs}  # noqa: B905
    del kwargs["self"]
    _check(trainer, kwargs)
    asked, settings = kwargs.get("resume_from_checkpoint"), trainer.args
    call = Call(settings.output_dir, trainer.model, None if asked is True else asked, asked is True,
                lambda _: _list(settings.output_dir), _inspect, lambda: release_0_3.trainer_request(trainer))
    training = Training(call, options)
    with contextlib.closing(training), contextlib.ExitStack() as until_loaded:
        start = until_loaded.enter_context(_loading(trainer, training.state)) if training.state else training.checkpoint
        callback = _Callback(trainer, training, until_loaded)
        trainer.add_callback(callback)
        try:
            with replaced(trainer, "get_batch_samples", callback.get_batch_samples):
                return trainer.train(**{**kwargs, "resume_from_checkpoint": start})
        finally:
            trainer.remove_callback(callback)


def _check(trainer: Any, kwargs: dict[str, Any]) -> None:
    if not isinstance(trainer, transformers.Trainer) or not hasattr(trainer, "get_batch_samples"):
        refuse(f"{type(trainer).__name__} in ddlaunch.train(), which needs the Trainer of transformers 4.46 or later")
    settings, kind = trainer.args, trainer.accelerator.distributed_type.value
    loaders = [name for name in ("_load_from_checkpoint", "_load_optimizer_and_scheduler", "_inner_training_loop")
               if getattr(type(trainer), name, None) is not getattr(transformers.Trainer, name, None)]
    for what, is_used in {
            "DeepSpeed": trainer.is_deepspeed_enabled, "FSDP": trainer.is_fsdp_enabled or settings.fsdp,
            kind: kind not in ("NO", "MULTI_CPU", "MULTI_GPU"),
            f"the device {settings.device}": settings.device.type not in ("cpu", "cuda"),
            "model_init or a hyper-parameter search": trainer.model_init or kwargs.get("trial") is not None,
            "auto_find_batch_size": settings.auto_find_batch_size,
            "enable_jit_checkpoint": getattr(settings, "enable_jit_checkpoint", False),
            "a layer-wise optimiser": "layerwise" in str(settings.optim).lower(),
            f"its own {' and '.join(loaders)}": loaders}.items():
        if is_used:
            refuse(f"a Trainer with {what}; do without it, or call trainer.train()")
    check_replicated(trainer.model, [trainer.optimizer], settings.world_size)


def _list(output: str) -> dict[str, int]:
    folders = [path for path in glob.glob(os.path.join(glob.escape(output), "checkpoint-*"))
               if re.fullmatch(r"checkpoint-\d+", os.path.basename(path))]
    folders.sort(key=lambda path: int(path.rpartition("-")[2]), reverse=True)
    return {os.path.abspath(path): max(modified([os.path.join(path, _STATE)]).values(), default=0) for path in folders}


def _inspect(folder: str, remarks: Remarks) -> OwnCheckpoint | None:
    """Rank 0 writes the counters last, but other ranks write their random state, and a folder may be written twice."""
    try:
        with open(os.path.join(folder, _STATE)) as file:
            step = json.load(file)["global_step"]
        names = os.listdir(folder)
        for name in names:
            if name.endswith(".safetensors"):
                safetensors.safe_open(os.path.join(folder, name), "pt")
            elif re.fullmatch(r"(optimizer|scheduler|scaler)\.pt|rng_state.*\.pth|.*_model.*\.bin", name):
                zipfile.ZipFile(os.path.join(folder, name)).close()
    except (OSError, ValueError, KeyError, zipfile.BadZipFile, safetensors.SafetensorError):
        return None
    ranks = sum(name.startswith("rng_state") for name in names)
    return OwnCheckpoint(step, "optimizer.pt" in names and ranks >= remarks.world_size)


@contextlib.contextmanager
def _loading(trainer: Any, state: dict[str, Any]) -> Iterator[str]:
    """Loads the model, and gives a checkpoint that has no weights."""
    weights = state.pop("model")
    trainer.model.load_state_dict(weights, strict=not _has_adapters(trainer.model))
    del weights
    with tempfile.TemporaryDirectory(prefix="ddlaunch-snapshot-") as folder, \
            trainer.model.register_load_state_dict_post_hook(lambda _, keys: keys.missing_keys.clear()), \
            replaced(trainer.args, "eval_on_start", False):
        state.pop("trainer").save_to_json(os.path.join(folder, _STATE))
        safetensors.torch.save_file({}, os.path.join(folder, "model.safetensors"))
        yield folder


def _has_adapters(model: Any) -> bool:
    return bool(getattr(model, "peft_config", None))


class _Callback(transformers.TrainerCallback):
    def __init__(self, trainer: Any, training: Training, until_loaded: contextlib.ExitStack) -> None:
        self._trainer, self._training, self._until_loaded = trainer, training, until_loaded
        self._fetch = trainer.get_batch_samples
        self._is_resuming = bool(training.state or training.checkpoint)
        self._has_ended = self._has_saved = False
        self._position: dict[str, Any] | None = None
        self._epoch_number = -1

    def on_train_begin(self, args: Any, state: Any, control: Any, train_dataloader: Any = None, **_: Any) -> None:
        trainer, kept, self._loader = self._trainer, self._training.state, train_dataloader
        check_replicated(trainer.model, [trainer.optimizer], args.world_size)
        self._training.watch(trainer.model_wrapped, [trainer.optimizer])
        if kept:
            trainer.optimizer.load_state_dict(kept.pop("optimizers")[0])
            trainer.lr_scheduler.load_state_dict(kept["scheduler"])
            if kept["scaler"]:
                trainer.accelerator.scaler.load_state_dict(kept["scaler"])
            trainer.current_flos = kept["flos"]
        if self._is_resuming:
            self._restore_callbacks()
            self._has_ended = kept.get("has_ended") or self._has_reached_its_end()
            self._find_position(args, state.global_step, kept)
        self._training.mark_loaded()

    def _find_position(self, args: Any, step: int, kept: dict[str, Any]) -> None:
        """Trainer's rule, unless the data has no length: the steps so far, times today's global batch size."""
        accumulation, batches = args.gradient_accumulation_steps, length(self._loader)
        epoch, steps = divmod(step, -(-batches // accumulation)) if batches else (0, step)
        batch = steps * accumulation
        if kept.get("position"):
            if kept["batch_size"] != self._batch_size():
                warn(f"the global batch size was {kept['batch_size']} and is {self._batch_size()}; the training goes "
                     f"on at step {step}, and so at another place in the data")
            if not batches:
                epoch, batch = kept["epoch"], kept["position"]["batch"] // kept["accumulation"] * accumulation
        self._epoch_number = epoch - 1
        self._position = moved(kept.get("position"), 0 if args.ignore_data_skip else batch)

    def _restore_callbacks(self) -> None:
        """In place. Trainer itself would make new ones, and only if it is asked to."""
        states = self._trainer.state.stateful_callbacks if self._training.is_continued else {}
        for name, kept in self._training.state.get("callbacks", states).items():
            callbacks = self._stateful_callbacks().get(name, [])
            for callback, state in zip(callbacks, kept[-len(callbacks):] if isinstance(kept, list) else [kept]):  # noqa: B905
                for attribute, value in state.get("attributes", {}).items():
                    setattr(callback, attribute, copy.deepcopy(value))  # it may change before the next call

    def _stateful_callbacks(self) -> dict[str, list[Any]]:
        found: dict[str, list[Any]] = {}
        for callback in self._trainer.callback_handler.callbacks:
            if isinstance(callback, ExportableState):
                found.setdefault(type(callback).__name__, []).append(callback)
        return found

    def on_epoch_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self._until_loaded.close()
        self._epoch_number += 1
        self._epoch = Epoch(self._loader, args.gradient_accumulation_steps)

    def get_batch_samples(self, epoch_iterator: Iterator[Any], *more: Any, **named: Any) -> Any:
        trainer = self._trainer
        if self._has_ended:
            trainer.control.should_training_stop = True
            return [], None
        # After a checkpoint's first fetch, Trainer has yet to load the random state.
        is_complete = self._position is None or bool(self._training.state)
        if self._epoch.fetches == 0:
            self._begin_epoch(epoch_iterator)
        before = self._epoch.fetches
        fetched = self._fetch(self._epoch, *more, **named)
        if fetched[0] and is_complete:
            # A snapshot beside each checkpoint keeps the checkpoint, which holds less, from being the newest state.
            position = self._epoch.position_before(self._epoch.fetches - before)
            self._training.offer(trainer.state.global_step, fetched[0][0], lambda: self._collect(position),
                                 trainer.model, force=self._has_saved)
            self._has_saved = False
        return fetched

    def _begin_epoch(self, batches: Iterator[Any]) -> None:
        if hasattr(self._loader, "set_epoch"):  # without a length, Trainer counts epochs from the restart
            self._loader.set_epoch(self._epoch_number)
        if self._position is None:
            self._epoch.begin(batches)
            return
        sampler: Any = getattr(getattr(self._loader, "batch_sampler", None), "batch_sampler", None)
        if hasattr(sampler, "set_epoch"):
            sampler.set_epoch(self._epoch_number)
        self._restore_callbacks()  # they have seen this epoch begin twice
        if self._training.state:
            set_modes(self._trainer.model, *self._training.state["modes"])
        self._epoch.resume_at(self._position, is_first_epoch=self._epoch_number == 0)
        self._position = None

    def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._has_ended:
            control.should_log = control.should_evaluate = control.should_save = False
            self._restore_callbacks()

    def on_prediction_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        heartbeat()

    def on_save(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self._has_saved = True

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self._until_loaded.close()
        if self._has_ended or self._has_reached_its_end() or not control.should_training_stop:
            self._training.offer(state.global_step, None, lambda: self._collect(None), self._trainer.model, force=True)
            self._training.finish()

    def _has_reached_its_end(self) -> bool:
        """Any other stop may be a callback's answer to a signal or a time limit."""
        return self._trainer.state.global_step >= self._trainer.state.max_steps or any(
            isinstance(one, transformers.EarlyStoppingCallback)
            and one.early_stopping_patience_counter >= max(1, one.early_stopping_patience)
            for one in self._trainer.callback_handler.callbacks)

    def _batch_size(self) -> int:
        args = self._trainer.args
        return int(args.train_batch_size * args.gradient_accumulation_steps * job_size())

    def _collect(self, position: dict[str, Any] | None) -> dict[str, Any]:
        trainer, scaler = self._trainer, getattr(self._trainer.accelerator, "scaler", None)
        model = trainer.model.state_dict()
        if _has_adapters(trainer.model):  # the script loads the frozen weights, as it does for Trainer's checkpoints
            frozen = tuple(f"{name}." for name, one in trainer.model.named_parameters(remove_duplicate=False)
                           if not one.requires_grad)
            model = {name: one for name, one in model.items() if not f"{name}.".startswith(frozen)}
        return {"model": model, "optimizers": [trainer.optimizer.state_dict()], "trainer": trainer.state,
                "scheduler": trainer.lr_scheduler.state_dict(), "scaler": scaler and scaler.state_dict(),
                "callbacks": {name: [one.state() for one in all_] for name, all_ in self._stateful_callbacks().items()},
                "flos": trainer.current_flos, "position": position, "has_ended": position is None,
                "epoch": self._epoch_number, "batch_size": self._batch_size(),
                "accumulation": trainer.args.gradient_accumulation_steps}
