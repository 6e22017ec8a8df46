"""Builds and reads the Lightning checkpoint inside a snapshot. The snapshot stores the large tensors separately.

The program's on_save_checkpoint hooks may read, move or replace the weights in a checkpoint, so the hooks get the real
weights. The edited checkpoint is then pickled with a key in place of each weight. A resume replaces the keys with the
saved weights.
"""
from __future__ import annotations

import contextlib
import io
import pickle
from typing import Any

import torch

from ...state.permits import Permits
from ...state.tensors import PLAIN_TYPES, is_dtensor, is_strided
from ...state.unpickling import Unpickler
from ..history import History
from ..training import TrainerSession, replaced

SHARDED_STRATEGIES = ("FSDPStrategy", "ModelParallelStrategy", "DeepSpeedStrategy")


def pickles_in(kept: dict[str, Any]) -> list[bytes]:
    logs = [History.pickles_of(one) for one in kept.get("logs", {}).values()]
    return [kept["packed"][0], *logs] if "packed" in kept else logs


def permits_of(trainer: Any, model: Any, data: Any) -> Permits:
    """Returns what the training's snapshots may hold. Hyper-parameters often include classes and functions."""
    samples = [one for owner in (model, data) for one in _hyper_parameters(owner)]
    return Permits.of_program([trainer, model, data, *trainer.callbacks], samples)


def _hyper_parameters(owner: Any) -> list[Any]:
    saved = getattr(owner, "hparams", {})
    return list(saved.values()) if isinstance(saved, dict) else [saved]


class InnerCheckpoints:
    """Makes and reads the checkpoints inside one training's snapshots."""

    def __init__(self, lightning: Any, trainer: Any, training: TrainerSession, own_callback: Any) -> None:
        self._lightning, self._trainer, self._training, self._own_callback = lightning, trainer, training, own_callback
        self.is_sharded = any(one.__name__ in SHARDED_STRATEGIES for one in type(trainer.strategy).__mro__)
        # The DTensors in the checkpoint. They are saved like weights rather than pickled, so they load at any world
        # size.
        self.shards: list[Any] = []

    def dump(self) -> dict[str, Any]:
        """Returns a checkpoint without optimizer state, built by Lightning's code and the program's hooks.

        Sharded weights are gathered only if a hook may read them.
        """
        strategy, savers = self._trainer.strategy, self._owners_of("on_save_checkpoint")
        loaders = self._owners_of("on_load_checkpoint")
        # Skip the on_save_checkpoint hooks whose additions no on_load_checkpoint hook would read. They serve another
        # purpose, such as exporting the model.
        skipped = [one for one in self._trainer.checkpoint_callbacks if one not in loaders] if loaders else savers
        unedited: dict[str, Any] = {}
        with contextlib.ExitStack() as stack:
            for owner in skipped:
                stack.enter_context(replaced(owner, "on_save_checkpoint", lambda *_: None))
            if self.is_sharded and all(one in skipped for one in savers):
                stack.enter_context(replaced(strategy, "lightning_module_state_dict", dict))
            stack.enter_context(replaced(strategy, "optimizer_state", self._optimizer_state))
            stack.enter_context(replaced(self._own_callback, "on_save_checkpoint",
                                         lambda _trainer, _module, checkpoint: unedited.update(checkpoint)))
            edited = self._trainer._checkpoint_connector.dump_checkpoint(weights_only=False)
        checkpoint = {**unedited, **edited}  # Put back any key that a hook has dropped, since a resume may need it.
        checkpoint["optimizer_states"] = [{"state": {}, "param_groups": one.get("param_groups", [])}
                                          for one in unedited["optimizer_states"]]
        # Read the loop's state again, since some hooks adjust the counters in the checkpoint.
        checkpoint["loops"]["fit_loop"] = self._trainer.fit_loop.state_dict()
        # Drop the loader's state, since the class Data in data.py saves the position in the data.
        checkpoint["loops"]["fit_loop"]["state_dict"].pop("combined_loader", None)
        # Only on_load_checkpoint hooks would read the weights and hyper-parameters from here, and both may be large.
        if not loaders:
            checkpoint.update(state_dict={}, hyper_parameters={}, datamodule_hyper_parameters={})
        if self.is_sharded:  # Lightning's sharded strategies pass no weights to on_load_checkpoint hooks.
            del checkpoint["state_dict"]
        return checkpoint

    def pack(self, state: Any) -> tuple[bytes, list[torch.Tensor]]:
        """Pickles `state` with a reference in place of each tensor.

        Returns the pickle and the referenced tensors, except for the model's weights, which the snapshot already has,
        and DTensors, which are appended to `self.shards`.
        """
        weights = {} if self.is_sharded else self._trainer.lightning_module.state_dict()
        known: dict[Any, Any] = {_view_of(one): ("weight", key) for key, one in weights.items()}
        strategy, shards = self._trainer.strategy, self.shards
        tensors: list[torch.Tensor] = []

        class Pickler(pickle.Pickler):
            def persistent_id(self, value: Any) -> Any:
                if not isinstance(value, torch.Tensor) or torch.nn.parameter.is_lazy(value):
                    # Logged values refer to the strategy, which is therefore replaced with a reference too.
                    return ("strategy", None) if value is strategy else None
                if (view := _view_of(value)) not in known:
                    kind, members = ("shard", shards) if is_dtensor(value) else ("tensor", tensors)
                    known[view] = kind, len(members)
                    members.append(value)
                return known[view]

        file = io.BytesIO()
        Pickler(file, protocol=4).dump(state)
        self._training.permits.warn_if_refused("Lightning's checkpoint", file.getvalue())
        return file.getvalue(), tensors

    def unpack(self, pickled: bytes, tensors: list[torch.Tensor]) -> Any:
        """Reverses pack(). Weights are read into CPU memory, as they would be from a checkpoint file."""
        live = {} if self.is_sharded else self._trainer.lightning_module.state_dict()

        def weight(key: str) -> Any:
            saved = self._training.saved_weight(key)
            return live.get(key) if saved is None else saved

        sources: dict[str, Any] = {"tensor": tensors.__getitem__, "shard": self.shards.__getitem__,
                                   "weight": weight, "strategy": lambda _: self._trainer.strategy}

        class WithReferences(Unpickler):
            def persistent_load(self, reference: Any) -> Any:
                kind, key = reference
                return sources[kind](key)

        return WithReferences(io.BytesIO(pickled), self._training.permits, {}).load()

    def _optimizer_state(self, optimizer: Any) -> Any:
        """Replaces strategy.optimizer_state(), which may gather the state or run an optimizer step to create it."""
        return {} if self.is_sharded or hasattr(optimizer, "consolidate_state_dict") else optimizer.state_dict()

    def _owners_of(self, hook: str) -> list[Any]:
        owners = [self._trainer.lightning_module, *self._trainer.callbacks]
        owners.remove(self._own_callback)
        is_overridden = self._lightning.utilities.model_helpers.is_overridden
        return [one for one in owners if is_overridden(hook, one)]


def _view_of(value: Any) -> Any:
    """Returns a key that identifies a tensor's memory and layout. A tensor and its detach() have the same key."""
    if type(value) not in PLAIN_TYPES or not is_strided(value):
        return id(value)
    return value.device, value.data_ptr(), value.dtype, value.shape, value.stride()
