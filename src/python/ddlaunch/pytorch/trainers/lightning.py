"""Snapshots for Lightning.

A snapshot is Lightning's checkpoint, collected before a step's first batch, with the position in the data. To resume,
Lightning gets it from a CheckpointIO, with the counters that it would have had at the end of the batch before.
"""
from __future__ import annotations

import contextlib
import copy
import functools
import glob
import importlib
import inspect
import os
import zipfile
from collections.abc import Iterator
from typing import Any

import torch

from ..._library import Error
from ..._progress import heartbeat
from ..._report import do_not_retry
from .. import release_0_3
from ..data.trainer_epoch import Epoch, moved
from ..state.tensors import set_modes
from .common import Call, Training, check_replicated, length, refuse, replaced
from .own_checkpoints import OwnCheckpoint, Remarks, modified


def fit(trainer: Any, args: tuple[Any, ...], kwargs: dict[str, Any], options: dict[str, Any]) -> Any:
    lightning = _package_of(trainer)
    given = inspect.signature(lightning.Trainer.fit).bind(trainer, *args, **kwargs).arguments
    del given["self"]
    _check(lightning, trainer, given["model"])
    asked, data = given.get("ckpt_path"), given.get("datamodule") or given.get("train_dataloaders")
    root = trainer.default_root_dir
    call = Call("." if "://" in root else root, given["model"], None if asked == "last" else asked, asked == "last",
                lambda notes: _list([*_folders(trainer).values(), *notes.get("folders", {}).values()]),
                functools.partial(_inspect, bool(given.get("weights_only"))),
                lambda: release_0_3.lightning_request(trainer, given["model"], data))
    training = Training(call, options)
    if training.state:
        given["ckpt_path"] = os.path.join(training.directory, "snapshot")
    elif training.checkpoint or asked != "last" or training.notes:  # otherwise only Lightning knows where to look
        given["ckpt_path"] = training.checkpoint
    callback = type("Snapshots", (_Hooks, lightning.Callback), {})(lightning, trainer, training)
    trainer.callbacks.insert(0, callback)
    try:
        with replaced(trainer.strategy, "process_dataloader", callback.process_dataloader):
            result = trainer.fit(**given)
        callback.after_fit()
        return result
    finally:
        trainer.callbacks.remove(callback)
        vars(callback).pop("_epoch", None)  # the trainer keeps the loader, which would keep its workers alive
        training.close()


def _package_of(trainer: Any) -> Any:
    for name in ("lightning.pytorch", "pytorch_lightning"):
        if any(one.__module__.startswith(f"{name}.") for one in type(trainer).__mro__):
            return importlib.import_module(name)
    refuse(f"{type(trainer).__name__} in ddlaunch.fit(), which needs Lightning's Trainer")


def _check(lightning: Any, trainer: Any, model: Any) -> None:
    strategy = trainer.strategy
    for what, is_used in {
            f"version {lightning.__version__}, which is before 2.5": not hasattr(trainer.fit_loop, "on_iteration_done"),
            type(strategy).__name__: type(strategy) not in (lightning.strategies.DDPStrategy,
                                                            lightning.strategies.SingleDeviceStrategy),
            "a strategy that spawns processes": "Multiprocessing" in type(strategy.launcher).__name__,
            "a DDP communication hook that has state": getattr(strategy, "_ddp_comm_state", None) is not None,
            f"the device {strategy.root_device}": strategy.root_device.type not in ("cpu", "cuda"),
            "dataloader_iter": "dataloader_iter" in inspect.signature(model.training_step).parameters}.items():
        if is_used:
            refuse(f"Lightning with {what}; do without it, or call trainer.fit()")


def _folders(trainer: Any) -> dict[str, str]:
    return {one.state_key: str(one.dirpath) for one in trainer.checkpoint_callbacks if getattr(one, "dirpath", None)}


def _list(folders: list[str]) -> dict[str, int]:
    times = modified([path for folder in folders
                      for path in glob.glob(os.path.join(glob.escape(folder), "**", "*.ckpt"), recursive=True)])
    return dict(sorted(times.items(), key=lambda item: -item[1]))


def _inspect(weights_only: bool, path: str, remarks: Remarks) -> OwnCheckpoint | None:
    """A checkpoint has no random state, so the snapshot before it is better until the one after it has been tried."""
    if not zipfile.is_zipfile(path):
        return None
    checkpoint = torch.load(path, map_location="cpu", mmap=True, weights_only=weights_only)
    if "optimizer_states" not in checkpoint:
        return None
    return OwnCheckpoint(checkpoint["global_step"], checkpoint["global_step"] != remarks.notes.get("saving"))


class _InMemory:
    """A CheckpointIO that writes nothing, and loads what it was given."""

    def __init__(self, checkpoint: dict[str, Any] | None = None) -> None:
        self._checkpoint = checkpoint

    def save_checkpoint(self, *_: Any, **__: Any) -> None:
        pass

    def load_checkpoint(self, *_: Any, **__: Any) -> Any:
        return self._checkpoint

    def teardown(self) -> None:
        pass

    @contextlib.contextmanager
    def used_by(self, strategy: Any) -> Iterator[None]:
        own, strategy.checkpoint_io = strategy.checkpoint_io, self
        try:
            yield
        finally:
            strategy.checkpoint_io, self._checkpoint = own, None


class _Loader:
    """Stands for the training's loader in every way but iteration."""

    def __init__(self, loader: Any, hooks: _Hooks) -> None:
        vars(self).update(_loader=loader, _hooks=hooks)
        vars(self).update({name: getattr(loader, name) for name in ("state_dict", "load_state_dict")
                           if hasattr(loader, name)})  # a protocol is checked without __getattr__

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self._loader)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._loader, name, value)

    def __len__(self) -> int:
        return len(self._loader)

    def __iter__(self) -> Iterator[Any]:
        return self._hooks.iterate(self._loader)  # type: ignore[no-any-return]


class _Hooks:
    """A Lightning callback, and the first one. Its base class depends on the package that the script uses."""

    def __init__(self, lightning: Any, trainer: Any, training: Training) -> None:
        self._lightning, self._trainer, self._training, self._kept = lightning, trainer, training, training.state
        self._process = trainer.strategy.process_dataloader
        self._until_loaded = contextlib.ExitStack()
        self._is_resuming = bool(training.state or training.checkpoint)
        self._has_saved = False
        self._collected: list[dict[str, Any]] | None = None  # while a snapshot is taken
        self._step = -1

    def setup(self, trainer: Any, module: Any, stage: str) -> None:
        # A logger makes a new version_N in each round, and ModelCheckpoint forgets its best models in another folder.
        for callback in trainer.checkpoint_callbacks:
            if getattr(callback, "dirpath", "") is None:
                callback.dirpath = self._training.notes.get("folders", {}).get(callback.state_key)
        if kept := self._kept:
            checkpoint = {**kept.pop("checkpoint"), "state_dict": kept.pop("model"),
                          "optimizer_states": kept.pop("optimizers")}
            self._again = copy.deepcopy((checkpoint["callbacks"], checkpoint["lr_schedulers"],
                                         [one["param_groups"] for one in checkpoint["optimizer_states"]]))
            if not kept["has_ended"]:
                _rewind(checkpoint["loops"]["fit_loop"])
            self._until_loaded.enter_context(_InMemory(checkpoint).used_by(trainer.strategy))

    def on_fit_start(self, trainer: Any, module: Any) -> None:
        self._until_loaded.close()
        check_replicated(module, trainer.optimizers, trainer.world_size)
        self._training.watch(trainer.strategy.model, trainer.optimizers)
        if "folders" not in self._training.notes:
            folders = _folders(trainer)
            self._training.note(folders=folders, foreign=None if self._is_resuming else _list(list(folders.values())))
        trainer.should_stop = bool(self._kept.get("has_ended"))

    def process_dataloader(self, loader: Any) -> Any:
        loader = self._process(loader)
        return _Loader(loader, self) if self._trainer.training else loader

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if type(trainer.train_dataloader) is not _Loader:
            refuse("Lightning with several training loaders; use one, or call trainer.fit()")
        before = self._kept.get("facts")  # only in a snapshot of release 0.3.0
        facts = release_0_3.lightning_facts(trainer) if before else {}
        if before and any(before.get(name, fact) != fact for name, fact in facts.items()):
            line = (f"the snapshots in {self._training.directory} are of a training with {before}, and this one has "
                    f"{facts}; start anew with --resume=never")
            do_not_retry(line)
            raise Error(line)
        trainer.callback_metrics.update(self._kept.get("metrics", {}))
        loaded = module.state_dict() if self._kept else {}
        self._buffers = {name: one.to("cpu", copy=True) for name, one in module.named_buffers() if name in loaded}
        if self._kept.get("batches") not in (None, batches := length(trainer.train_dataloader)):
            # The global batch size has changed. The same share of the epoch is done.
            progress, accumulation = trainer.fit_loop.epoch_loop.batch_progress.current, trainer.accumulate_grad_batches
            done = progress.ready * batches // self._kept["batches"] // accumulation * accumulation
            progress.increment_by(done - progress.ready)
        self._training.mark_loaded()

    def iterate(self, loader: Any) -> Iterator[Any]:
        is_stateful = hasattr(loader, "state_dict") and hasattr(loader, "load_state_dict")
        self._epoch = Epoch(loader, 2, is_stateful)
        has_end = length(loader) is not None or isinstance(self._trainer.limit_train_batches, int)
        self._unused = 1 if has_end else 2  # otherwise Lightning fetches one batch ahead
        if self._kept.get("position") or (self._is_resuming and self._unused == 1 and not is_stateful):
            return self._resumed()
        self._epoch.begin(iter(loader))
        return self._epoch

    def _resumed(self) -> Iterator[Any]:
        """A generator, since Lightning asks for the iterator before it has told the sampler the epoch."""
        trainer = self._trainer
        position: Any = self._kept.get("position")
        batch = trainer.fit_loop.epoch_loop.batch_progress.current.ready if self._unused == 1 else position["batch"]
        if position and position["loader"] is not None and self._training.old_world_size != trainer.world_size:
            position, batch = None, 0  # another rank's state would give wrong data
        self._epoch.resume_at(moved(position, batch), is_first_epoch=trainer.current_epoch == 0)
        yield from self._epoch

    def on_train_batch_start(self, trainer: Any, module: Any, batch: Any, *_: Any) -> None:
        if self._kept:
            self._complete_resume(module)
        self._is_resuming = False
        if trainer.global_step == self._step:  # gradients are being accumulated
            return
        self._step = trainer.global_step
        if position := self._epoch.position_before(self._unused):
            is_taken = self._training.offer(self._step, {"batch": batch}, lambda: self._collect(position), module,
                                            force=self._has_saved)
            if is_taken and trainer.received_sigterm:  # Lightning would first train this batch, which would be lost
                raise self._lightning.utilities.exceptions.SIGTERMException
            if self._has_saved:
                self._training.wait()
                self._training.note(saving=None)
                self._has_saved = False

    def _complete_resume(self, module: Any) -> None:
        """Undoes what the epoch's second start has changed. A restarting loop would not step ReduceLROnPlateau."""
        trainer, (callbacks, schedulers, optimizers) = self._trainer, vars(self).pop("_again")
        trainer.fit_loop.epoch_progress.current.ready = trainer.fit_loop.epoch_progress.current.started
        trainer.fit_loop.on_iteration_done()
        for callback in trainer.callbacks:
            if callback.state_key in callbacks:
                callback.load_state_dict(callbacks[callback.state_key])
        for optimizer, groups in zip(trainer.optimizers, optimizers):  # noqa: B905 (strict needs Python 3.10)
            for group, kept in zip(optimizer.param_groups, groups):  # noqa: B905
                group.update({name: value for name, value in kept.items() if name != "params"})
        for config, kept in zip(trainer.lr_scheduler_configs, schedulers):  # noqa: B905
            config.scheduler.load_state_dict(kept)
        for name, buffer in self._buffers.items():
            module.get_buffer(name).data = buffer.to(module.get_buffer(name).device)
        for parameter, gradient in zip(module.parameters(), self._kept.pop("gradients", ())):  # noqa: B905
            parameter.grad = gradient
        set_modes(module, *self._kept["modes"])
        self._kept, self._buffers = {}, {}

    def on_validation_batch_end(self, *_: Any, **__: Any) -> None:
        heartbeat()

    def on_save_checkpoint(self, trainer: Any, module: Any, checkpoint: dict[str, Any]) -> None:
        if self._collected is not None:
            self._collected.append(checkpoint)  # later hooks still add to it
        else:
            self._has_saved = True
            self._training.note(saving=trainer.global_step)

    def after_fit(self) -> None:
        """Any other stop than these may be a callback's answer to a signal or a time limit."""
        trainer, stoppers = self._trainer, self._trainer.early_stopping_callbacks
        trainer.callback_metrics.update(self._kept.get("metrics", {}))
        if (not trainer.should_stop or self._kept.get("has_ended") or trainer.global_step == trainer.max_steps
                or any(one.stopped_epoch or one.wait_count >= max(1, one.patience) for one in stoppers)):
            self._training.offer(trainer.global_step, None, lambda: self._collect(None), trainer.lightning_module,
                                 force=True)
            self._training.finish()

    def _collect(self, position: dict[str, Any] | None) -> dict[str, Any]:
        trainer, self._collected = self._trainer, []
        with _InMemory().used_by(trainer.strategy):
            trainer.save_checkpoint("snapshot", weights_only=False)
        (checkpoint,), self._collected = self._collected, None
        checkpoint["loops"]["fit_loop"]["state_dict"].pop("combined_loader", None)  # it is ahead of the position
        # One optimiser's step may come while another one accumulates gradients.
        gradients = [one.grad for one in trainer.lightning_module.parameters() if len(trainer.optimizers) > 1]
        return {"model": checkpoint.pop("state_dict"), "optimizers": checkpoint.pop("optimizer_states"),
                "checkpoint": checkpoint, "position": position, "has_ended": position is None,
                "batches": length(trainer.train_dataloader),
                "metrics": dict(trainer.callback_metrics), "gradients": gradients}


def _rewind(loop: dict[str, Any]) -> None:
    """From the start of a batch to the end of the one before, in an epoch whose start is to be announced again."""
    for span in ("total", "current"):
        loop["epoch_loop.batch_progress"][span]["ready"] -= 1
        loop["epoch_loop.batch_progress"][span]["completed"] -= 1
        epochs = loop["epoch_progress"][span]
        epochs.update(ready=epochs["processed"] + 1, started=epochs["processed"], completed=epochs["processed"])
    loop["epoch_loop.batch_progress"]["is_last_batch"] = False
    loop["epoch_loop.state_dict"]["_batches_that_stepped"] -= 1
