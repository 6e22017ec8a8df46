"""Saves and loads the state of a DeepSpeed engine.

The state is what the engine's save_checkpoint() would write, but it is captured without files or barriers.
"""
from __future__ import annotations

import math
from collections.abc import Collection
from typing import Any

import torch

from ..._lines import warn_once
from ..._pieces import Misfit
from .holder import LAYOUT, Holder, InPlace, Section, Unsupported, is_a
from .model import state_with_parameters
from .tensors import get_modes, set_modes

_COUNTERS = ("global_steps", "global_samples", "skipped_steps", "micro_steps")
_UNSUPPORTED = {"zero_elastic_checkpoint": "elastic_checkpoint", "curriculum_learning_enabled": "curriculum learning",
                "random_ltd_enabled": "random_ltd", "zenflow": "ZenFlow", "super_offload": "SuperOffload"}
_AUTO_EP = "deepspeed.module_inject.auto_ep_layer"
# Under ZeRO stages 1 and 2, the optimizer's attribute and state_dict() key for the master weights have this name.
_PARTITIONS = "single_partition_of_fp32_groups"


class Engine(Holder):
    """Captures and loads a DeepSpeed engine's module, optimizer, scheduler and counters.

    In the captured dict, `module` holds the parameters if every rank has a full copy of them, and `local` holds the
    rest of the module's state. Under ZeRO stage 3, `frozen` holds this rank's shards of the parameters for which the
    optimizer has no master weights.
    """

    kind = "a DeepSpeed engine"
    section = Section.TRAINED

    def __init__(self, name: str, engine: Any, world_size: int) -> None:
        super().__init__(name, engine)
        _check_features(engine)
        _check_parallelism(engine)
        optimizer = engine.optimizer
        if hasattr(optimizer, "backup_optimizer") and not hasattr(optimizer, "_add_backup_optimizer_state"):
            self.loss = ("with an offload `ratio` below 1, this release of DeepSpeed saves only the offloaded part of "
                         "the optimizer's state, and so do snapshots")
            warn_once(self.loss)
        # An engine that is not trained, such as a reference model's, has no basic_optimizer. Its `optimizer` may still
        # be a placeholder object.
        self.is_trained = engine.basic_optimizer is not None
        self.parts = (engine, engine.module, engine.optimizer, engine.lr_scheduler)
        self.fixed_size_cause, self.replicated = "DeepSpeed's flat buffers", ("module",)
        self._is_stage_3 = engine.zero_optimization_partition_weights()
        # The parameters are equal on all ranks only under pure data parallelism. Pipeline parallelism shows as a
        # smaller dp_world_size. Mixture-of-experts layers do not, so they are tested separately.
        self._is_replicated = engine.dp_world_size == world_size and not (self._is_stage_3 or engine.has_moe_layers)
        self._counters = dict.fromkeys(_COUNTERS, engine)  # maps each counter's name to the object that holds it
        if engine.pipeline_parallelism:
            # With DeepSpeed's option seed_layers, each layer's random seed depends on micro_offset.
            self._counters["micro_offset"] = engine.module
        self._parameters = dict(engine.module.named_parameters(remove_duplicate=False))
        self._shapes = {key: list(getattr(one, "ds_shape", one.shape)) for key, one in self._parameters.items()}
        self._untrained = self._find_untrained() if self._is_stage_3 else {}

    def capture(self) -> dict[str, Any]:
        engine, parameters, scaler = self.value, {}, self._autocast_scaler()
        local = state_with_parameters(engine.module)
        if self._is_replicated or self._is_stage_3:
            parameters = {key: local.pop(key) for key in self._shapes if key in local}
        return {"module": parameters if self._is_replicated else {}, "local": local, "frozen": self._frozen_shards(),
                "optimizer": self._capture_optimizer() if self.is_trained else None,
                "scheduler": engine.lr_scheduler and engine.lr_scheduler.state_dict(),
                "scaler": scaler and scaler.state_dict(),
                "counters": {key: getattr(owner, key) for key, owner in self._counters.items()},
                "training": get_modes(engine)[0],
                LAYOUT: (int(engine.zero_optimization_stage()), self._shapes)}

    def steady_tensors(self) -> dict[str, Any]:
        """Returns the parameters and master weights, which change only during a step and can be copied until then.

        DeepSpeed writes the master weights in the step of the optimizer that it wraps, and the parameters after that.
        Below stage 3 the optimizer's moments are listed too, so that changes to them are detected as reliably as for
        weights. safe_set_full_optimizer_state() can write them without going through the guarded `optimizer.state`.
        """
        optimizer = self.value.optimizer
        if self._is_stage_3:
            masters = optimizer.fp32_partitioned_groups_flat if self.is_trained else []
            shards = {key: one.ds_tensor for key, one in self._untrained.items()}
            return {**shards, **{f"master.{number}": one for number, one in enumerate(masters)}}
        tensors = dict(self._parameters)
        if self.is_trained and hasattr(optimizer, "optimizer"):
            masters = [one for group in optimizer.optimizer.param_groups for one in group["params"]]
            for number, master in enumerate(masters):
                state = {"master": master, **optimizer.optimizer.state.get(master, {})}
                tensors.update({f"{key}.{number}": one for key, one in state.items()})
        return tensors

    def weights(self) -> dict[str, Any]:
        steady = self.steady_tensors().items()
        return {key: one for key, one in steady if key in self._parameters or key.startswith("master.")}

    def copies(self) -> Collection[Any]:
        """Returns the parameters that DeepSpeed keeps equal on all ranks."""
        return self._parameters.values() if self._is_replicated else ()

    def stop_being_copy(self) -> None:
        self.replicated = ()

    def trained_tensors(self) -> dict[str, Any]:
        """Returns this rank's weights and optimizer state, which the resume check compares with the original run."""
        tensors, optimizer = {**self.steady_tensors(), **self._frozen_shards()}, self.value.optimizer
        if self.is_trained and (self._is_stage_3 or not hasattr(optimizer, "optimizer")):
            for name, weight in list(tensors.items()):
                tensors.update({f"{name}.{key}": one for key, one in optimizer.state.get(weight, {}).items()})
        return tensors

    def check(self, _keys: Collection[str], live: dict[str, Any], layout: Any) -> None:
        stage, shapes = layout
        if stage != live[LAYOUT][0]:
            raise Misfit(f"`{self.name}` uses ZeRO stage {live[LAYOUT][0]}, but stage {stage} in the snapshot")
        for key in {**shapes, **self._shapes}:
            if shapes.get(key) != self._shapes.get(key):
                raise Misfit(f"`{self.name}.module.{key}` is {self._shapes.get(key, 'absent')} in the program, but "
                             f"{shapes.get(key, 'absent')} in the snapshot")

    def in_place(self, key: str) -> InPlace:
        return InPlace.ALWAYS if key in ("module", "frozen") else InPlace.IF_IT_FITS

    def load(self, entries: dict[str, Any]) -> None:
        engine = self.value
        if self._is_stage_3:
            self._drop_gathered_parameters()
        entries["local"].update(entries["module"])
        engine.module.load_state_dict(entries["local"], strict=False)
        for key, shard in self._frozen_shards().items():
            # The saved shard is cut to length, because snapshots of release 0.3.0 include its padding.
            shard.copy_(entries["frozen"].get(key, shard)[:len(shard)])
        if self.is_trained:
            self._load_optimizer(entries["optimizer"])
        if engine.lr_scheduler:
            engine.lr_scheduler.load_state_dict(entries["scheduler"])
        if entries.get("scaler") and (scaler := self._autocast_scaler()):
            scaler.load_state_dict(entries["scaler"])
        set_modes(engine, entries["training"], [])
        for key, owner in self._counters.items():
            setattr(owner, key, entries["counters"][key])

    def _find_untrained(self) -> dict[str, Any]:
        groups = self.value.optimizer.fp16_groups if self.is_trained else []
        trained = {id(one) for group in groups for one in group}
        return {key: one for key, one in self.value.module.named_parameters() if id(one) not in trained}

    def _frozen_shards(self) -> dict[str, Any]:
        return {key: _without_padding(one) for key, one in self._untrained.items()}

    def _autocast_scaler(self) -> Any:
        """Returns the loss scaler of DeepSpeed's option torch_autocast, or None. No state_dict() includes its state."""
        of_stage_0 = vars(self.value).get("torch_autocast_z0_gradscaler")
        return of_stage_0 or getattr(self.value.optimizer, "torch_autocast_gradscaler", None)

    def _capture_optimizer(self) -> Any:
        optimizer = self.value.optimizer
        state = optimizer.state_dict()
        # This entry is slow to pickle, and only tools that convert checkpoints read it.
        state.pop("param_slice_mappings", None)
        # state_dict() cuts the padding off the master weights. Save the padded tensors instead, because only whole
        # tensors can be copied in the background.
        if hasattr(optimizer, _PARTITIONS):
            state[_PARTITIONS] = getattr(optimizer, _PARTITIONS)
        return state

    def _load_optimizer(self, state: Any) -> None:
        optimizer = self.value.optimizer
        # ZeRO expects a list of all ranks' states, and reads only this rank's.
        if hasattr(optimizer, "dp_process_group"):
            optimizer.load_state_dict([state] * optimizer.dp_process_group.size(), load_from_fp32_weights=True)
        else:
            optimizer.load_state_dict(state)
        if self._is_stage_3:  # The load has rebuilt the parameters' shards from the master weights.
            optimizer.checkpoint_event_epilogue()
            # The first step must find the parameters partitioned, as after a fresh start. Only then does DeepSpeed
            # record which layers use other layers' parameters, and it fails if it discovers such a use later.
            self._drop_gathered_parameters()

    def _drop_gathered_parameters(self) -> None:
        """Discards the extra copies of parameters that ZeRO stage 3 keeps, since a load would leave them stale.

        Stage 3 keeps small parameters gathered, and with hierarchical partitioning (hpZ) a second shard of each one.
        """
        optimizer = self.value.optimizer
        if self.is_trained:
            optimizer.checkpoint_event_prologue()
        else:
            optimizer.partition_all_parameters()
        for parameter in self._parameters.values():
            parameter.ds_secondary_tensor = None


def _check_features(engine: Any) -> None:
    for option, feature in _UNSUPPORTED.items():
        setting = getattr(engine, option, False)
        if setting() if callable(setting) else setting:
            raise Unsupported(f"DeepSpeed with {feature} is not supported")
    for offload in (engine.zero_offload_optimizer(), engine.zero_offload_param()):
        if getattr(offload, "device", None) == "nvme" and engine.zero_optimization_partition_weights():
            raise Unsupported("DeepSpeed with offloading to NVMe is not supported")


def _check_parallelism(engine: Any) -> None:
    """Raises Unsupported for set-ups with pipeline or expert parallelism that are not tested to resume exactly."""
    if engine.pipeline_parallelism:
        if engine.training_data is not None:
            raise Unsupported("DeepSpeed's pipeline keeps no position in `training_data`; leave that out, name a "
                              "ddlaunch.Batches, and give its endless() to train_batch()")
        kind = "a pipeline"
        others = {"experts": engine.has_moe_layers, "tensor parallelism": engine.is_model_parallel}
    elif engine.has_moe_layers:
        kind = "experts"
        others = {"AutoEP": any(is_a(one, _AUTO_EP, "AutoEPMoELayer") for one in engine.module.modules()),
                  "tensor parallelism": engine.mp_world_size > 1}
    else:
        return
    for other, is_used in others.items():
        if is_used:
            raise Unsupported(f"DeepSpeed with {kind} and {other} is not supported")


def _without_padding(parameter: Any) -> torch.Tensor:
    """Returns this rank's ZeRO stage 3 shard of a parameter, without the padding at its end.

    Older DeepSpeed releases leave the padding uninitialised, so it would make checksums differ.
    """
    shard, group = parameter.ds_tensor.data, parameter.ds_process_group
    if shard.numel() != math.ceil(parameter.ds_numel / torch.distributed.get_world_size(group)):
        return shard  # the parameter is partitioned in another way, as under MiCS
    start = shard.numel() * torch.distributed.get_rank(group)
    return shard[:max(0, parameter.ds_numel - start)]
