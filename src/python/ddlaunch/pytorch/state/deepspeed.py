"""A DeepSpeed engine's state, for resumable(). It is what save_checkpoint() would write, without files or barriers."""
from __future__ import annotations

from typing import Any

from ..refusal import refuse
from .tensors import get_modes, set_modes

_COUNTERS = ("global_steps", "global_samples", "skipped_steps", "micro_steps")
_UNSUPPORTED = {"pipeline_parallelism": "pipeline parallelism", "has_moe_layers": "mixture of experts",
                "zero_nvme_offload_optimizer": "offloading to NVMe", "zero_elastic_checkpoint": "elastic_checkpoint",
                "curriculum_learning_enabled": "curriculum learning", "random_ltd_enabled": "random_ltd",
                "zenflow": "ZenFlow", "super_offload": "SuperOffload"}


class Engine:
    def __init__(self, engine: Any, world_size: int) -> None:
        for name, feature in _UNSUPPORTED.items():
            setting = getattr(engine, name, False)
            if setting() if callable(setting) else setting:
                refuse(f"DeepSpeed with {feature} is not supported")
        if getattr(engine.zero_offload_param(), "device", None) == "nvme":
            refuse("DeepSpeed with parameters on NVMe is not supported")
        if not hasattr(engine.optimizer, "state_dict"):
            refuse("a DeepSpeed engine without an optimizer is not supported")
        self.value, self.parts = engine, (engine, engine.module, engine.optimizer, engine.lr_scheduler)
        self.steps = engine.global_steps
        self._is_stage_3 = engine.zero_optimization_partition_weights()
        self._is_replicated = not self._is_stage_3 and engine.dp_world_size == world_size
        self._names = [name for name, _ in engine.module.named_parameters(remove_duplicate=False)]

    def capture(self) -> tuple[Any, Any]:
        engine = self.value
        module = engine.module.state_dict()
        parameters = {name: module.pop(name) for name in self._names
                      if name in module and (self._is_replicated or self._is_stage_3)}
        return parameters if self._is_replicated else {}, {
            "module": module, "frozen": self._frozen_shards(), "optimizer": engine.optimizer.state_dict(),
            "scheduler": engine.lr_scheduler and engine.lr_scheduler.state_dict(),
            "counters": {name: getattr(engine, name) for name in _COUNTERS}, "training": get_modes(engine)[0]}

    def load(self, replicated: Any, own: Any) -> None:
        engine, optimizer = self.value, self.value.optimizer
        if self._is_stage_3:  # the parameters come from the optimizer's shards
            optimizer.checkpoint_event_prologue()
        own["module"].update(replicated)
        engine.module.load_state_dict(own["module"], strict=not self._is_stage_3)
        for name, shard in self._frozen_shards().items():
            shard.copy_(own["frozen"][name])
        if hasattr(optimizer, "dp_process_group"):  # it takes the states of all ranks, and reads only its own
            states = [own["optimizer"]] * optimizer.dp_process_group.size()
            optimizer.load_state_dict(states, load_from_fp32_weights=True)
        else:
            optimizer.load_state_dict(own["optimizer"])
        if self._is_stage_3:
            optimizer.checkpoint_event_epilogue()
        if engine.lr_scheduler:
            engine.lr_scheduler.load_state_dict(own["scheduler"])
        set_modes(engine, own.get("training", []), [])
        for name, count in own["counters"].items():
            setattr(engine, name, count)
        self.steps = engine.global_steps

    def poll(self) -> tuple[int, bool]:
        """The steps since the last call, and whether gradients wait for the next step."""
        steps, self.steps = self.value.global_steps - self.steps, self.value.global_steps
        return steps, self.value.micro_steps % self.value.gradient_accumulation_steps() != 0

    def _frozen_shards(self) -> dict[str, Any]:
        return {name: one.ds_tensor.data for name, one in self.value.module.named_parameters()
                if self._is_stage_3 and not one.requires_grad}
