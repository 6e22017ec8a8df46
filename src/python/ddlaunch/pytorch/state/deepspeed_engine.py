"""The holder of a DeepSpeed engine. Its state is what save_checkpoint() would write, without files or barriers."""
from __future__ import annotations

from collections.abc import Collection
from typing import Any

from ..._pieces import Misfit
from .holder import LAYOUT, Holder, InPlace, Section, Unsupported
from .tensors import get_modes, set_modes

_COUNTERS = ("global_steps", "global_samples", "skipped_steps", "micro_steps")
_UNSUPPORTED = {"pipeline_parallelism": "pipeline parallelism", "has_moe_layers": "mixture of experts",
                "zero_nvme_offload_optimizer": "offloading to NVMe", "zero_elastic_checkpoint": "elastic_checkpoint",
                "curriculum_learning_enabled": "curriculum learning", "random_ltd_enabled": "random_ltd",
                "zenflow": "ZenFlow", "super_offload": "SuperOffload"}


class Engine(Holder):
    """Holds an engine's module, optimizer, scheduler and counters.

    The entry `module` has the parameters if all ranks have them whole, and `local` the rest of the module."""

    kind = "a DeepSpeed engine"
    section = Section.TRAINED
    is_trained = True

    def __init__(self, name: str, engine: Any, world_size: int) -> None:
        super().__init__(name, engine)
        for option, feature in _UNSUPPORTED.items():
            setting = getattr(engine, option, False)
            if setting() if callable(setting) else setting:
                raise Unsupported(f"DeepSpeed with {feature} is not supported")
        if getattr(engine.zero_offload_param(), "device", None) == "nvme":
            raise Unsupported("DeepSpeed with parameters on NVMe is not supported")
        if not hasattr(engine.optimizer, "state_dict"):
            raise Unsupported("a DeepSpeed engine without an optimizer is not supported")
        self.parts = (engine, engine.module, engine.optimizer, engine.lr_scheduler)
        self.fixed_size_cause, self.replicated = "DeepSpeed's flat buffers", ("module",)
        self._is_stage_3 = engine.zero_optimization_partition_weights()
        self._is_replicated = not self._is_stage_3 and engine.dp_world_size == world_size
        self._shapes = {key: list(getattr(one, "ds_shape", one.shape))
                        for key, one in engine.module.named_parameters(remove_duplicate=False)}

    def capture(self) -> dict[str, Any]:
        engine, parameters = self.value, {}
        local = engine.module.state_dict()
        if self._is_replicated or self._is_stage_3:
            parameters = {key: local.pop(key) for key in self._shapes if key in local}
        return {"module": parameters if self._is_replicated else {}, "local": local, "frozen": self._frozen_shards(),
                "optimizer": engine.optimizer.state_dict(),
                "scheduler": engine.lr_scheduler and engine.lr_scheduler.state_dict(),
                "counters": {key: getattr(engine, key) for key in _COUNTERS}, "training": get_modes(engine)[0],
                LAYOUT: (int(engine.zero_optimization_stage()), self._shapes)}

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
        engine, optimizer = self.value, self.value.optimizer
        if self._is_stage_3:  # the parameters come from the optimizer's shards
            optimizer.checkpoint_event_prologue()
        entries["local"].update(entries["module"])
        engine.module.load_state_dict(entries["local"], strict=False)
        for key, shard in self._frozen_shards().items():
            shard.copy_(entries["frozen"][key])
        if hasattr(optimizer, "dp_process_group"):  # it takes the states of all ranks, and reads only its own
            states = [entries["optimizer"]] * optimizer.dp_process_group.size()
            optimizer.load_state_dict(states, load_from_fp32_weights=True)
        else:
            optimizer.load_state_dict(entries["optimizer"])
        if self._is_stage_3:
            optimizer.checkpoint_event_epilogue()
        if engine.lr_scheduler:
            engine.lr_scheduler.load_state_dict(entries["scheduler"])
        set_modes(engine, entries["training"], [])
        for key in _COUNTERS:
            setattr(engine, key, entries["counters"][key])

    def _frozen_shards(self) -> dict[str, Any]:
        if not self._is_stage_3:
            return {}
        return {key: one.ds_tensor.data for key, one in self.value.module.named_parameters() if not one.requires_grad}
