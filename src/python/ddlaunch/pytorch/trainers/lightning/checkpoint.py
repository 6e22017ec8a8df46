"""Lightning's checkpoint without its large tensors, which a snapshot holds as named pieces.

The program's hooks may read the weights in a checkpoint, move them or replace them. So hooks get the real weights.
The edited checkpoint is pickled with a key in place of each weight. A resume replaces the keys by the saved weights.
"""
from __future__ import annotations

import contextlib
import io
import pickle
from typing import Any

import torch

from ...state.tensors import PLAIN_TYPES, is_dtensor, is_strided
from ..training import TrainerSession, replaced

SHARDED_STRATEGIES = ("FSDPStrategy", "ModelParallelStrategy", "DeepSpeedStrategy")


class InnerCheckpoints:
    """Makes and reads the checkpoints inside one training's snapshots."""

    def __init__(self, lightning: Any, trainer: Any, training: TrainerSession, own_callback: Any) -> None:
        self._lightning, self._trainer, self._training, self._own_callback = lightning, trainer, training, own_callback
        self.is_sharded = any(one.__name__ in SHARDED_STRATEGIES for one in type(trainer.strategy).__mro__)
        self.shards: list[Any] = []  # the checkpoint's DTensors; as named state they load at any world size

    def dump(self) -> dict[str, Any]:
        """Runs Lightning's code and the program's hooks. Sharded weights are gathered only if a hook may read them."""
        strategy, savers = self._trainer.strategy, self._owners_of("on_save_checkpoint")
        loaders = self._owners_of("on_load_checkpoint")
        # A hook whose additions nobody loads is there for another purpose, such as exporting the model.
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
        checkpoint = {**unedited, **edited}  # a hook may have dropped what a resume needs
        checkpoint["optimizer_states"] = [{"state": {}, "param_groups": one.get("param_groups", [])}
                                          for one in unedited["optimizer_states"]]
        checkpoint["loops"]["fit_loop"] = self._trainer.fit_loop.state_dict()  # some hooks adjust the counters
        # The class Data saves the loader's position instead.
        checkpoint["loops"]["fit_loop"]["state_dict"].pop("combined_loader", None)
        if not loaders:  # only load hooks read weights and hyper-parameters here, and both may be large
            checkpoint.update(state_dict={}, hyper_parameters={}, datamodule_hyper_parameters={})
        if self.is_sharded:  # Lightning's sharded strategies give the hooks no weights at a load
            del checkpoint["state_dict"]
        return checkpoint

    def pack(self, state: Any) -> tuple[bytes, list[torch.Tensor]]:
        """Pickles `state` without tensors. Returns those that are not weights, but puts DTensors into `shards`."""
        weights = {} if self.is_sharded else self._trainer.lightning_module.state_dict()
        known: dict[Any, Any] = {_view_of(one): ("weight", key) for key, one in weights.items()}
        strategy, shards = self._trainer.strategy, self.shards
        tensors: list[torch.Tensor] = []

        class Pickler(pickle.Pickler):
            def persistent_id(self, value: Any) -> Any:
                if not isinstance(value, torch.Tensor) or torch.nn.parameter.is_lazy(value):
                    return ("strategy", None) if value is strategy else None  # logged values refer to it
                if (view := _view_of(value)) not in known:
                    kind, members = ("shard", shards) if is_dtensor(value) else ("tensor", tensors)
                    known[view] = kind, len(members)
                    members.append(value)
                return known[view]

        file = io.BytesIO()
        Pickler(file, protocol=4).dump(state)
        return file.getvalue(), tensors

    def unpack(self, pickled: bytes, tensors: list[torch.Tensor]) -> Any:
        """Weights are read onto the host, as those of a checkpoint are."""
        live = {} if self.is_sharded else self._trainer.lightning_module.state_dict()

        def weight(key: str) -> Any:
            saved = self._training.saved_weight(key)
            return live.get(key) if saved is None else saved

        sources: dict[str, Any] = {"tensor": tensors.__getitem__, "shard": self.shards.__getitem__,
                                   "weight": weight, "strategy": lambda _: self._trainer.strategy}

        class Unpickler(pickle.Unpickler):
            def persistent_load(self, reference: Any) -> Any:
                kind, key = reference
                return sources[kind](key)

        return Unpickler(io.BytesIO(pickled)).load()

    def _optimizer_state(self, optimizer: Any) -> Any:
        """Replaces the strategy's method, which may gather the state or run an optimizer step to create it."""
        return {} if self.is_sharded or hasattr(optimizer, "consolidate_state_dict") else optimizer.state_dict()

    def _owners_of(self, hook: str) -> list[Any]:
        owners = [self._trainer.lightning_module, *self._trainer.callbacks]
        owners.remove(self._own_callback)
        is_overridden = self._lightning.utilities.model_helpers.is_overridden
        return [one for one in owners if is_overridden(hook, one)]


def _view_of(value: Any) -> Any:
    """The result is the same for a tensor and for its detached form."""
    if type(value) not in PLAIN_TYPES or not is_strided(value):
        return id(value)
    return value.device, value.data_ptr(), value.dtype, value.shape, value.stride()
