"""Saves and loads the state of a Lightning training, apart from its position in the data.

To resume, Lightning loads the checkpoint inside the snapshot, and runs the hooks of the epoch's start again. Before the
first batch the state is loaded once more, which undoes the effects of those repeated hooks.
"""
from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

from torch.nn.utils import prune

from ...data import random_state
from ...state.holder import is_a
from ..training import TrainerSession
from .checkpoint import InnerCheckpoints

_METRICS = ("_logged_metrics", "_progress_bar_metrics")
# ModelCheckpoint does not restore these attributes itself, so snapshots save them separately.
_OF_SAVERS = ("current_score", "_last_global_step_saved", "_last_checkpoint_saved")


class State:
    """Collects a Lightning training's state for snapshots, and restores it.

    A resume calls load_checkpoint(), attach_and_load(), resume_loop(), load_again() and end_resume(), in this order.
    """

    def __init__(self, trainer: Any, training: TrainerSession, checkpoints: InnerCheckpoints) -> None:
        self._trainer, self._training, self._checkpoints, self._kept = trainer, training, checkpoints, training.values
        # The optimizers whose state the snapshots save. It is None until attach() is called.
        self._optimizers: list[Any] | None = None

    def collect(self) -> dict[str, Any]:
        trainer, module, loop = self._trainer, self._trainer.lightning_module, self._trainer.fit_loop
        self._checkpoints.shards.clear()
        with random_state.preserved():
            state: dict[str, Any] = {"checkpoint": self._checkpoints.dump(), "metrics": dict(trainer.callback_metrics)}
        # With several optimizers, one may step while another is still accumulating, so the gradients are saved too.
        state["gradients"] = [one.grad for one in module.parameters()] if len(trainer.optimizers) > 1 else []
        state["logged"] = {key: one for key, one in loop.epoch_loop._results.items() if _is_sum_of_epoch(one)}
        state["torchmetrics"] = {name: {key: getattr(metric, key, 0) for key in (*metric._defaults, "_update_count")}
                                 for name, metric in _torchmetrics(module).items()}
        state["shown"] = {name: dict(getattr(trainer._logger_connector, name)) for name in _METRICS}
        state["savers"] = {one.state_key: {name: getattr(one, name) for name in _OF_SAVERS if hasattr(one, name)}
                           for one in trainer.checkpoint_callbacks}
        return {"packed": self._checkpoints.pack(state), "should_stop": trainer.should_stop, "masks": _masks(module)}

    def attach(self) -> None:
        """Tells the session which objects to save. A further call has an effect only if the optimizers were replaced.
        """
        trainer = self._trainer
        if self._optimizers != list(trainer.optimizers):
            self._optimizers = list(trainer.optimizers)
            objects = {"model": trainer.strategy.model, "optimizers": tuple(self._optimizers),
                       "shards": self._checkpoints.shards}
            owners = [trainer, trainer.strategy, trainer.lightning_module, trainer.datamodule, *trainer.callbacks]
            self._training.attach(objects, owners)

    def load_checkpoint(self, *_: Any, **__: Any) -> Any:
        kept = self._kept
        # Hooks may open trainer.ckpt_path, so it must name a real checkpoint or be None.
        self._trainer._checkpoint_connector._ckpt_path = self._training.checkpoint
        # Only the sharded strategies have wrapped the model before they load a checkpoint.
        if self._checkpoints.is_sharded:
            self.attach_and_load()
        if "packed" in kept:
            kept.update(self._checkpoints.unpack(*kept.pop("packed")))
        checkpoint = kept.pop("checkpoint")
        if not kept["has_ended"]:
            _rewind(checkpoint["loops"]["fit_loop"])
        # Keep the callbacks' states for load_again(). They need no copy, since Lightning gives the callbacks copies.
        kept["callbacks"] = checkpoint["callbacks"]
        kept["lr_schedulers"], kept["loops"] = copy.deepcopy((checkpoint["lr_schedulers"], checkpoint["loops"]))
        return checkpoint

    def attach_and_load(self) -> None:
        if self._optimizers is not None:
            return
        for name in self._kept.get("masks", ()):
            path, _, mask = name.rpartition(".")
            if not hasattr(layer := self._trainer.lightning_module.get_submodule(path), mask):
                prune.identity(layer, mask[:-len("_mask")])
        self.attach()
        self._training.load()

    def restore_results(self) -> None:
        trainer, kept = self._trainer, self._kept
        trainer.callback_metrics.update(kept.get("metrics", {}))
        vars(trainer._logger_connector).update(kept.get("shown", {}))
        for callback in trainer.checkpoint_callbacks:
            vars(callback).update(kept.get("savers", {}).get(callback.state_key, {}))

    def restore_end(self) -> None:
        """Restores a training that had finished, in place of resume_loop(), load_again() and end_resume().

        It clears Lightning's restart flags, so that a further call of fit() does not look like a resume.
        """
        self._restore_torchmetrics()
        self._clear_restarting()
        self._trainer.should_stop = self._kept.get("should_stop", False)

    def resume_loop(self, begin: Callable[[], None], batches: Any) -> None:
        """Restores the loop's counters and calls `begin`. `batches` is the present length of the loader."""
        loop = self._trainer.fit_loop
        loop.load_state_dict(self._kept.pop("loops")["fit_loop"])
        if self._kept.get("batches") not in (None, batches):
            # The loader's length has changed, as it does with the global batch size. Keep the completed fraction of the
            # epoch the same.
            progress, accumulation = loop.epoch_loop.batch_progress.current, self._trainer.accumulate_grad_batches
            done = progress.ready * batches // self._kept["batches"] // accumulation * accumulation
            progress.ready = progress.started = progress.processed = progress.completed = done
        begin()
        loop.epoch_progress.increment_started()
        # In the middle of an epoch, do not let Lightning treat the next batch as the first: it would reset the sums
        # that log() keeps for the epoch.
        if loop.epoch_loop.batch_progress.current.ready:
            self._trainer._logger_connector._first_loop_iter = False
        self._clear_restarting()

    def _clear_restarting(self) -> None:
        """Clears the flags that tell Lightning's loops that they are restarting. Their effects vary by version."""
        loop = self._trainer.fit_loop
        for one in (loop, loop.epoch_loop, loop.epoch_loop.val_loop):
            one._restarting = False
            if hasattr(one, "on_iteration_done"):  # Lightning has this method from version 2.5
                one.on_iteration_done()

    def load_again(self, module: Any) -> None:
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
        self._restore_torchmetrics()
        # Logged values are set up for one world size, so they are restored only at the same size.
        if self._training.old_world_size == trainer.world_size:
            trainer._results.update(kept.get("logged", {}))
        trainer.should_stop |= kept.get("should_stop", False)

    def _restore_torchmetrics(self) -> None:
        for name, metric in _torchmetrics(self._trainer.lightning_module).items():
            vars(metric).update(self._kept.get("torchmetrics", {}).get(name, {}))

    def end_resume(self, module: Any) -> None:
        # Restore the buffers once more: the hooks that transfer the batch have run twice, and may have updated them.
        for name, buffer in self._kept.get("buffers", {}).items():
            module.get_buffer(name).data = buffer.to(module.get_buffer(name).device)
        if self._kept:
            self._training.undo_repeated_hooks()
        self._kept.clear()
        self._checkpoints.shards.clear()


def _rewind(loop: dict[str, Any]) -> None:
    """Moves the saved loop counters back to the end of the previous batch.

    It also marks the epoch as not started, so that Lightning runs the hooks of the epoch's start again.
    """
    for span in ("total", "current"):
        loop["epoch_loop.batch_progress"][span]["ready"] -= 1
        epochs = loop["epoch_progress"][span]
        epochs.update(ready=epochs["processed"] + 1, started=epochs["processed"], completed=epochs["processed"])
    loop["epoch_loop.batch_progress"]["is_last_batch"] = False


def _torchmetrics(module: Any) -> dict[str, Any]:
    """Returns the model's TorchMetrics modules by name. They leave their running sums out of state_dict()."""
    return {name: one for name, one in module.named_modules() if is_a(one, "torchmetrics", "Metric")}


def _is_sum_of_epoch(logged: Any) -> bool:
    """Returns whether a value given to log() is accumulated over the epoch and can be saved.

    A value that is reduced over a custom process group cannot be pickled, and is therefore left out.
    """
    return bool(logged.is_tensor and logged.meta.on_epoch and logged.meta.sync.group is None)


def _masks(module: Any) -> list[str]:
    """Returns the names of the mask buffers that pruning has added to the model. A new process lacks them."""
    return [f"{path}.{hook._tensor_name}_mask" for path, layer in module.named_modules()
            for hook in layer._forward_pre_hooks.values() if isinstance(hook, prune.BasePruningMethod)]
