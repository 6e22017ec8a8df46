"""Takes snapshots in Lightning's loop, and brings the loop back to one.

A snapshot is taken before a step's first batch. To resume, Lightning loads the snapshot's checkpoint, and announces the
epoch again. Before the first batch the state is loaded once more, which undoes what the hooks have done twice.
"""
from __future__ import annotations

import contextlib
import copy
import functools
from collections.abc import Callable, Iterator
from typing import Any

from torch.nn.utils import prune

from ...._library import Error
from ...._progress import heartbeat
from ...._report import do_not_retry
from ... import release_0_3
from ...data import random_state
from ...data.persistent import PersistentWorkers
from ...data.trainer_epoch import Epoch, moved
from ...state.holder import is_a
from ..training import Training, length, replaced
from .checkpoint import Checkpoints
from .files import checkpoint_folders, list_checkpoints


class Hooks:
    """A Lightning callback, and the first one. Its base class depends on the package that the script uses."""

    def __init__(self, lightning: Any, trainer: Any, training: Training) -> None:
        self._lightning, self._trainer, self._training = lightning, trainer, training
        self._checkpoints = Checkpoints(lightning, trainer, training, self)
        self._kept = training.values  # is empty once the resume is complete
        self._until_loaded = contextlib.ExitStack()
        self._optimizers: list[Any] | None = None  # those that the training is attached to
        self._epoch: Any = None
        self._batches: int | None = None  # the length of the loader
        self._is_resuming = bool(training.has_snapshot or training.checkpoint)
        self._has_saved = self._has_ended = False
        self._step = -1

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        trainer, strategy = self._trainer, self._trainer.strategy
        if self._kept:
            self._until_loaded.enter_context(replaced(strategy, "load_checkpoint", self._load_checkpoint))
            for name in ("load_model_state_dict", "load_optimizer_state_dict"):
                self._until_loaded.enter_context(replaced(strategy, name, lambda *_, **__: None))
        trainer.callbacks.insert(0, self)
        try:
            with self._until_loaded, _wrapped(strategy, "process_dataloader", self._process_dataloader), \
                    _wrapped(trainer, "_run_stage", self._run_stage), \
                    _wrapped(trainer.fit_loop.epoch_loop, "on_run_start", self._begin_batches):
                yield
            if self._has_ended:
                self._training.finish()
        finally:
            trainer.callbacks = [one for one in trainer.callbacks if one is not self]
            self._epoch = None  # it would keep the loader's workers alive
            if (combined := trainer.fit_loop._combined_loader) is not None:
                combined.flattened = list(map(_unwrapped, combined.flattened))

    def setup(self, trainer: Any, module: Any, stage: str) -> None:
        # A logger makes a new version_N in each round, and ModelCheckpoint forgets its best models in another folder.
        for callback in trainer.checkpoint_callbacks:
            if getattr(callback, "dirpath", "") is None and not self._training.notes.get("is_unsupported"):
                callback.dirpath = self._training.notes.get("folders", {}).get(callback.state_key)

    def _load_checkpoint(self, *_: Any, **__: Any) -> Any:
        kept = self._kept
        self._trainer._checkpoint_connector._ckpt_path = self._training.checkpoint  # hooks may open trainer.ckpt_path
        if self._checkpoints.is_sharded:  # only these strategies have wrapped the model by now
            self._attach_and_load()
        if self._training.is_of_release_0_3:
            old = self._training.old_state
            kept["checkpoint"].update(state_dict=copy.copy(old["model"]), optimizer_states=old["optimizers"])
        else:
            kept.update(self._checkpoints.unpack(*kept.pop("packed")))
        checkpoint = kept.pop("checkpoint")
        if not kept["has_ended"]:
            _rewind(checkpoint["loops"]["fit_loop"])
        kept["callbacks"] = checkpoint["callbacks"]  # Lightning gives the callbacks copies
        kept["lr_schedulers"], kept["loops"] = copy.deepcopy((checkpoint["lr_schedulers"], checkpoint["loops"]))
        return checkpoint

    def _attach_and_load(self) -> None:
        for name in self._kept.get("masks", ()):
            path, _, mask = name.rpartition(".")
            if not hasattr(layer := self._trainer.lightning_module.get_submodule(path), mask):
                prune.identity(layer, mask[:-len("_mask")])
        self._attach()
        self._training.load()

    def _attach(self) -> None:
        """Does nothing, except at first and after the program has replaced its optimizers."""
        trainer = self._trainer
        if self._optimizers != list(trainer.optimizers):
            self._optimizers = list(trainer.optimizers)
            objects = {"model": trainer.strategy.model, "optimizers": tuple(self._optimizers),
                       "shards": self._checkpoints.shards}
            owners = [trainer, trainer.strategy, trainer.lightning_module, trainer.datamodule, *trainer.callbacks]
            self._training.attach(objects, [one for one in owners if one not in (None, self)])

    def _run_stage(self, plain: Callable[[], Any]) -> Any:
        """Lightning calls it when all is wrapped and restored. Afterwards it moves the model to the host."""
        trainer, training = self._trainer, self._training
        if not trainer.training:  # a callback has called test() or the like
            return plain()
        self._until_loaded.close()
        if self._optimizers is None:
            self._attach_and_load()
        if "folders" not in training.notes:
            folders = checkpoint_folders(trainer)
            foreign = None if self._is_resuming else list_checkpoints(list(folders.values()))
            training.note(foreign, folders=folders)
        trainer.callback_metrics.update(self._kept.get("metrics", {}))
        if had_ended := self._kept.get("has_ended"):
            trainer.should_stop = True
            training.complete_resume()
        result = plain()
        # Any other stop than these may be a callback's answer to a signal or a time limit.
        is_early = any(one.stopped_epoch or one.wait_count >= max(1, one.patience)
                       for one in trainer.early_stopping_callbacks)
        if not trainer.should_stop or is_early or had_ended or trainer.global_step == trainer.max_steps:
            self._offer(None, None, force=True)
            self._has_ended = True
        return result

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if len(trainer.fit_loop._combined_loader.flattened) > 1:
            self._training.give_up("Lightning with several training loaders")
        before = self._kept.get("facts")  # only in a snapshot of release 0.3.0
        facts = release_0_3.lightning_facts(trainer) if before else {}
        if before and any(before.get(name, fact) != fact for name, fact in facts.items()):
            line = (f"the snapshots in {self._training.directory} are of a training with {before}, and this one has "
                    f"{facts}; start anew with --resume=never")
            do_not_retry(line)
            raise Error(line)

    def _begin_batches(self, plain: Callable[..., None], *args: Any) -> None:
        """Lightning calls it after the hooks of an epoch's start, and before it fetches the epoch's batches."""
        self._attach()
        if "loops" in self._kept:
            self._resume_loop(lambda: plain(*args))
            self._load_again(self._trainer.lightning_module)
            self._training.complete_resume()
            self._resume_validation()
        else:
            self._training.complete_resume()
            plain(*args)

    def _resume_loop(self, begin: Callable[[], None]) -> None:
        """Sets the loop's counters, and ends its restart, in which each version repeats or leaves out other work."""
        loop = self._trainer.fit_loop
        loop.load_state_dict(self._kept.pop("loops")["fit_loop"])
        if self._kept.get("batches") not in (None, self._batches):
            # The global batch size has changed. The same share of the epoch is done.
            progress, accumulation = loop.epoch_loop.batch_progress.current, self._trainer.accumulate_grad_batches
            done = progress.ready * self._batches // self._kept["batches"] // accumulation * accumulation
            progress.ready = progress.started = progress.processed = progress.completed = done
        begin()
        loop.epoch_progress.increment_started()
        if loop.epoch_loop.batch_progress.current.ready:  # an epoch's first batch would reset the sums of log()
            self._trainer._logger_connector._first_loop_iter = False
        for one in (loop, loop.epoch_loop, loop.epoch_loop.val_loop):
            one._restarting = False
            if hasattr(one, "on_iteration_done"):  # from version 2.5
                one.on_iteration_done()

    def _process_dataloader(self, plain: Callable[[Any], Any], loader: Any) -> Any:
        loader = plain(_unwrapped(loader))  # the program's own CombinedLoader keeps an earlier stand-in
        return _Loader(loader, self._iterate) if self._trainer.training else loader

    def _iterate(self, loader: Any) -> Iterator[Any]:
        combined = self._trainer.fit_loop._combined_loader
        stand_ins = combined.flattened
        # trainer.train_dataloader becomes the program's own again, so that its passes are not taken for epochs.
        combined.flattened = list(map(_unwrapped, stand_ins))
        if len(stand_ins) > 1 or not self._training.is_active:
            return iter(loader)
        combined._flattened = stand_ins
        is_stateful = hasattr(loader, "state_dict") and hasattr(loader, "load_state_dict")
        self._epoch, self._batches = Epoch(loader, 2, is_stateful), length(loader)
        has_end = self._batches is not None or isinstance(self._trainer.limit_train_batches, int)
        self._unused = 1 if has_end else 2  # otherwise Lightning fetches one batch ahead
        if self._kept.get("position") or (self._is_resuming and self._unused == 1 and not is_stateful):
            return self._resumed()
        self._epoch.begin(iter(loader))
        return iter(self._epoch)

    def _resumed(self) -> Iterator[Any]:
        """A generator, since Lightning asks for the iterator before it has told the sampler the epoch."""
        trainer = self._trainer
        position: Any = self._kept.get("position")
        batch = trainer.fit_loop.epoch_loop.batch_progress.current.ready if self._unused == 1 else position["batch"]
        if position and position["loader"] is not None and self._training.old_world_size != trainer.world_size:
            position, batch = None, 0  # another rank's state would give wrong data
        is_first_epoch = self._kept.get("epoch", trainer.current_epoch) == 0
        self._epoch.resume_at(moved(position, batch), is_first_epoch)
        yield from self._epoch

    def on_train_batch_start(self, trainer: Any, module: Any, batch: Any, *_: Any) -> None:
        self._attach()
        for name, buffer in self._kept.get("buffers", {}).items():  # the hooks of this batch's transfer have run twice
            module.get_buffer(name).data = buffer.to(module.get_buffer(name).device)
        self._kept.clear()
        self._is_resuming = False
        if not self._training.is_active or self._is_accumulating():
            return
        self._step = trainer.global_step
        if position := self._epoch.position_before(self._unused):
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

    def _load_again(self, module: Any) -> None:
        trainer, kept = self._trainer, self._kept
        for callback in trainer.callbacks:
            if callback.state_key in kept["callbacks"]:
                callback.load_state_dict(kept["callbacks"][callback.state_key])
        self._training.load()
        loaded = () if self._checkpoints.is_sharded else module.state_dict()
        kept["buffers"] = {name: one.to("cpu", copy=True) for name, one in module.named_buffers() if name in loaded}
        for config, state in zip(trainer.lr_scheduler_configs, kept["lr_schedulers"]):  # noqa: B905 (needs Python 3.10)
            config.scheduler.load_state_dict(state)
        for parameter, gradient in zip(module.parameters(), kept.get("gradients", ())):  # noqa: B905
            parameter.grad = gradient
        for name, metric in _torchmetrics(module).items():
            vars(metric).update(kept.get("torchmetrics", {}).get(name, {}))
        if self._training.old_world_size == trainer.world_size:  # a logged value knows whether it is reduced
            trainer._results.update(kept.get("logged", {}))
        trainer.should_stop |= kept.get("should_stop", False)

    def _resume_validation(self) -> None:
        """Starts the persistent workers that had drawn their seed, and keeps the epochs in which loaders are remade."""
        trainer, loop = self._trainer, self._trainer.fit_loop.epoch_loop.val_loop
        if states := self._kept.get("validation"):
            trainer.validating = True
            loop.setup_data()
            trainer.training = True
            for workers, state in zip(_validation_workers(loop), states):  # noqa: B905
                is_resized = self._training.old_world_size != trainer.world_size
                (workers.load_resized if is_resized else workers.load_state_dict)(state)
        if reloads := self._kept.get("reloads"):
            trainer.fit_loop._last_train_dl_reload_epoch, loop._last_val_dl_reload_epoch = reloads

    def on_validation_batch_end(self, *_: Any, **__: Any) -> None:
        heartbeat()

    def on_save_checkpoint(self, trainer: Any, module: Any, checkpoint: dict[str, Any]) -> None:
        self._has_saved = True
        self._training.note(saving=trainer.global_step)

    def _offer(self, inputs: Any, position: dict[str, Any] | None, force: bool) -> bool:
        self._checkpoints.shards.clear()
        return self._training.offer(self._trainer.global_step, inputs, lambda: self._collect(position), force)

    def _collect(self, position: dict[str, Any] | None) -> dict[str, Any]:
        trainer, module, loop = self._trainer, self._trainer.lightning_module, self._trainer.fit_loop
        with random_state.preserved():
            state: dict[str, Any] = {"checkpoint": self._checkpoints.dump(), "metrics": dict(trainer.callback_metrics)}
        # One optimiser's step may come while another one accumulates gradients.
        state["gradients"] = [one.grad for one in module.parameters() if len(trainer.optimizers) > 1]
        state["logged"] = {key: one for key, one in loop.epoch_loop._results.items() if _is_sum_of_epoch(one)}
        state["torchmetrics"] = {name: {key: getattr(metric, key, 0) for key in (*metric._defaults, "_update_count")}
                                 for name, metric in _torchmetrics(module).items()}
        return {"packed": self._checkpoints.pack(state), "position": position, "has_ended": position is None,
                "epoch": trainer.current_epoch, "batches": self._batches, "should_stop": trainer.should_stop,
                "validation": [one.state_dict() for one in _validation_workers(loop.epoch_loop.val_loop)],
                "reloads": (loop._last_train_dl_reload_epoch, loop.epoch_loop.val_loop._last_val_dl_reload_epoch),
                "masks": _masks(module)}


class _Loader:
    """Stands for the training's loader in every way but iteration."""

    def __init__(self, loader: Any, iterate: Callable[[Any], Iterator[Any]]) -> None:
        vars(self).update(_loader=loader, _iterate=iterate)
        vars(self).update({name: getattr(loader, name) for name in ("state_dict", "load_state_dict")
                           if hasattr(loader, name)})  # a protocol is checked without __getattr__

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._loader, name, value)

    def __len__(self) -> int:
        return len(self._loader)

    def __iter__(self) -> Iterator[Any]:
        return self._iterate(self._loader)  # type: ignore[no-any-return]


def _unwrapped(loader: Any) -> Any:
    return loader._loader if type(loader) is _Loader else loader


def _wrapped(owner: Any, name: str, wrapper: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    return replaced(owner, name, functools.partial(wrapper, getattr(owner, name)))


def _rewind(loop: dict[str, Any]) -> None:
    """From the start of a batch to the end of the one before, in an epoch whose start is to be announced again."""
    for span in ("total", "current"):
        loop["epoch_loop.batch_progress"][span]["ready"] -= 1
        epochs = loop["epoch_progress"][span]
        epochs.update(ready=epochs["processed"] + 1, started=epochs["processed"], completed=epochs["processed"])
    loop["epoch_loop.batch_progress"]["is_last_batch"] = False


def _validation_workers(loop: Any) -> list[PersistentWorkers]:
    return [PersistentWorkers(one) for one in getattr(loop._combined_loader, "flattened", ())]


def _torchmetrics(module: Any) -> dict[str, Any]:
    """These modules leave their sums out of state_dict()."""
    return {name: one for name, one in module.named_modules() if is_a(one, "torchmetrics", "Metric")}


def _is_sum_of_epoch(logged: Any) -> bool:
    """A value that is reduced over a process group of the program's cannot be pickled."""
    return bool(logged.is_tensor and logged.meta.on_epoch and logged.meta.sync.group is None)


def _masks(module: Any) -> list[str]:
    """The buffers that pruning has added to the model, and that a new process lacks."""
    pruned = {name[:-len("_orig")] for name, _ in module.named_parameters() if name.endswith("_orig")}
    return [name for name, _ in module.named_buffers() if name[:-len("_mask")] in pruned]
