"""Takes the place of NVIDIA's LocalCheckpointManager, through which Megatron saves and loads its sharded state dict.

Each ShardedTensor becomes a block of the snapshot. All else goes into the rank's small values. The library finds a
ShardedObject that another rank has saved by a tiny block, which has the object's key and that rank's number.
"""
from __future__ import annotations

import copy
import functools
from typing import Any

import torch
from megatron.core.dist_checkpointing import mapping
from megatron.core.dist_checkpointing.dict_utils import dict_list_map_outplace, merge, nested_values
from megatron.core.dist_checkpointing.state_dict_utils import load_preprocess
from megatron.core.dist_checkpointing.utils import extract_sharded_base

from ...state import megatron as optimizers
from ...state.holder import Block, Holder, Section
from ..start import own_rank
from ..training import TrainerSession
from .settings import setting

_REMOVED = object()


class ShardedState(Holder):
    """Has no entries, but only the blocks that the manager sets. Megatron loads its objects from them."""

    kind = "Megatron's sharded tensors"
    section = Section.TRAINED
    is_trained = True

    def __init__(self, chunks: list[Any], optimizer: Any) -> None:
        super().__init__("megatron", None)
        self._model = torch.nn.ModuleList(chunks)
        self.inner_optimizers = [one.optimizer for one in optimizers.members_of(optimizer)]
        if setting("data_parallel_random_init"):
            self.fixed_size_cause = "the random state of --data-parallel-random-init"

    def capture(self) -> dict[str, Any]:
        return {}

    def load(self, entries: dict[str, Any]) -> None:
        pass

    def steady_tensors(self) -> dict[str, Any]:
        return {**dict(self._model.named_parameters()), **optimizers.master_weights(self.inner_optimizers)}

    def trained_tensors(self) -> dict[str, Any]:
        """The model's own weights are left out, since an overlapped gather may be writing them between two steps."""
        return optimizers.masters_and_moments(self.inner_optimizers)


class Manager:
    """Megatron calls the public methods, which have NVIDIA's names."""

    def __init__(self, training: TrainerSession, holder: ShardedState) -> None:
        self._training, self._holder = training, holder
        self.local_ckpt_dir = training.directory
        self.values: dict[str, Any] = {}  # the small values of the last save

    @staticmethod
    def from_state_dict(state: dict[str, Any], **_: Any) -> tuple[dict[str, Any], None]:
        """Replaces the method of MCoreTensorAwareStateDict, in which each rank would gather all ranks' tables."""
        return state, None

    def save(self, state: dict[str, Any], _iteration: int, **_: Any) -> None:
        """Copies nothing. The snapshot that is being taken does that once Megatron's save has returned."""
        shards: list[Any] = []
        common = _without_shards(state, shards)
        blocks, objects, rank = [], {}, torch.tensor([own_rank()], device="cpu")
        for shard in shards:
            if isinstance(shard, mapping.ShardedTensor):
                blocks.append(_block_of(shard))
            else:
                objects[shard.unique_key] = shard.data
        self._holder.blocks = blocks + [_owner_block(key, rank) for key in objects]
        common["args"] = copy.copy(common["args"])  # they must keep the overrides that hold during this save
        self.values = {"common": common, "objects": objects}

    def find_latest(self) -> int:
        return self._training.step

    def load(self) -> tuple[Manager, str]:
        return self, self.local_ckpt_dir

    def to_state_dict(self, wanted: dict[str, Any] | None, **_: Any) -> dict[str, Any]:
        """Returns the saved state. Megatron calls this twice: without shards for its arguments, and then with them."""
        state: dict[str, Any] = dict_list_map_outplace(lambda value: value, self._training.values["common"])
        if wanted:
            wanted, unsaved, factories = load_preprocess(wanted)
            merge(state, unsaved)
            merge(state, self._read(extract_sharded_base(wanted)[0]))
            state = mapping.apply_factory_merges(state, factories)
        return state

    def _read(self, sharded: dict[str, Any]) -> Any:
        """Fills the tensors in place, and returns the same nesting with each shard's data."""
        objects = dict(self._training.values["objects"])
        blocks, owners = [], {}
        for shard in nested_values(sharded):
            if isinstance(shard, mapping.ShardedTensor):
                blocks.append(_block_of(shard))
            elif shard.unique_key not in objects:
                owners[shard.unique_key] = torch.empty(1, dtype=torch.int64, device="cpu")
        self._holder.blocks = blocks + [_owner_block(key, owner) for key, owner in owners.items()]
        self._training.load()
        self._holder.blocks = []

        values_of = functools.lru_cache(self._training.values_of)
        for key, owner in owners.items():
            objects[key] = values_of(int(owner))["objects"][key]
        return dict_list_map_outplace(
            lambda shard: shard.data if isinstance(shard, mapping.ShardedTensor) else objects[shard.unique_key],
            sharded)


def _without_shards(value: Any, shards: list[Any]) -> Any:
    """Moves the shards in `value` to `shards`, and returns the rest. A container that loses all members is removed too.

    Megatron's save_preprocess() does the same in five passes, which would add a fifth to a snapshot's stall."""
    if isinstance(value, mapping.ShardedTensorFactory):
        return _without_shards(value.build(), shards)
    if isinstance(value, (mapping.ShardedTensor, mapping.ShardedObject)):
        shards.append(value)
        return _REMOVED
    if isinstance(value, dict) and value:
        members = {key: _without_shards(one, shards) for key, one in value.items()}
        return {key: one for key, one in members.items() if one is not _REMOVED} or _REMOVED
    if isinstance(value, list) and value:
        items = [_without_shards(one, shards) for one in value]
        return [one for one in items if one is not _REMOVED] or _REMOVED
    return _REMOVED if isinstance(value, mapping.LocalNonpersistentObject) else value


def _block_of(shard: Any) -> Block:
    """Megatron stacks equal layers along leading axes that a layer's own tensor lacks."""
    local = shard.data.detach()
    for _ in range(shard.prepend_axis_num):
        local = local.unsqueeze(0)
    return Block(shard.key, local, tuple(shard.global_shape), tuple(shard.global_offset))


def _owner_block(key: str, rank: torch.Tensor) -> Block:
    return Block(f".owner.{key}", rank, (1,), (0,))
