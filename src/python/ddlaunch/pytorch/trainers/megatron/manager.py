"""Replaces NVIDIA's LocalCheckpointManager, through which Megatron saves and loads its sharded state dict.

Each ShardedTensor becomes a Block of the snapshot: a part of a global tensor, which any rank can load by its key.
Everything else is pickled with the rank's small values. For each ShardedObject, a one-element block stores the saving
rank's number under the object's key, so that another rank can find out whose values hold the object.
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
    """Holds Megatron's sharded tensors for a snapshot, as the `blocks` that Manager sets.

    capture() and load() do nothing, since Megatron's own code builds the state dict and loads its objects from it.
    """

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
        """Returns the optimizers' master weights and moments.

        The model's own weights are left out, since an overlapped all-gather may be writing them between two steps.
        """
        return optimizers.masters_and_moments(self.inner_optimizers)


class Manager:
    """The checkpoint manager that Megatron calls. Its public methods imitate NVIDIA's LocalCheckpointManager."""

    def __init__(self, training: TrainerSession, holder: ShardedState) -> None:
        self._training, self._holder = training, holder
        self.local_ckpt_dir = training.directory
        self.values: dict[str, Any] = {}  # Everything in the last saved state dict except the sharded tensors.

    @staticmethod
    def from_state_dict(state: dict[str, Any], **_: Any) -> tuple[dict[str, Any], None]:
        """Replaces MCoreTensorAwareStateDict.from_state_dict(), which would gather all ranks' shard metadata."""
        return state, None

    def save(self, state: dict[str, Any], _iteration: int, **_: Any) -> None:
        """Splits `state` into blocks and small values. The snapshot copies the tensors after Megatron's save returns.
        """
        shards: list[Any] = []
        common = _without_shards(state, shards)
        blocks, objects, rank = [], {}, torch.tensor([own_rank()], device="cpu")
        for shard in shards:
            if isinstance(shard, mapping.ShardedTensor):
                blocks.append(_block_of(shard))
            else:
                objects[shard.unique_key] = shard.data
        self._holder.blocks = blocks + [_owner_block(key, rank) for key in objects]
        # Copy the arguments, so that the saved ones keep the overrides that are in force only during this save.
        common["args"] = copy.copy(common["args"])
        self.values = {"common": common, "objects": objects}

    def find_latest(self) -> int:
        return self._training.step

    def load(self) -> tuple[Manager, str]:
        return self, self.local_ckpt_dir

    def to_state_dict(self, wanted: dict[str, Any] | None, **_: Any) -> dict[str, Any]:
        """Returns the saved state dict.

        Megatron calls this twice: first without `wanted` to read its arguments, and then with the shards that it needs.
        """
        state: dict[str, Any] = dict_list_map_outplace(lambda value: value, self._training.values["common"])
        if wanted:
            wanted, unsaved, factories = load_preprocess(wanted)
            merge(state, unsaved)
            merge(state, self._read(extract_sharded_base(wanted)[0]))
            state = mapping.apply_factory_merges(state, factories)
        return state

    def _read(self, sharded: dict[str, Any]) -> Any:
        """Loads the tensors of `sharded` in place. Returns the same structure with each shard replaced by its data."""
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

    Megatron's save_preprocess() does the same in five passes, which would pause the training 20% longer per snapshot.
    """
    if isinstance(value, mapping.ShardedTensorFactory):
        return _without_shards(value.build(), shards)
    if isinstance(value, (mapping.ShardedTensor, mapping.ShardedObject)):
        shards.append(value)
        return _REMOVED
    if isinstance(value, dict) and value:
        _clear_padding(value)
        members = {key: _without_shards(one, shards) for key, one in value.items()}
        return {key: one for key, one in members.items() if one is not _REMOVED} or _REMOVED
    if isinstance(value, list) and value:
        items = [_without_shards(one, shards) for one in value]
        return [one for one in items if one is not _REMOVED] or _REMOVED
    return _REMOVED if isinstance(value, mapping.LocalNonpersistentObject) else value


def _clear_padding(state: dict[Any, Any]) -> None:
    """Megatron stores uninitialised tensors between a bucket's weights. Their contents must not be taken for NaN."""
    flag = state.get("padding")
    if isinstance(flag, mapping.LocalNonpersistentObject) and flag.unwrap() is True:
        for shard in state.values():
            if isinstance(shard, mapping.ShardedTensor):
                shard.data.zero_()


def _block_of(shard: Any) -> Block:
    """Converts a ShardedTensor to a Block.

    Megatron stacks the tensors of equal layers along extra leading axes, so these axes are added to the local tensor.
    """
    local = shard.data.detach()
    for _ in range(shard.prepend_axis_num):
        local = local.unsqueeze(0)
    return Block(shard.key, local, tuple(shard.global_shape), tuple(shard.global_offset))


def _owner_block(key: str, rank: torch.Tensor) -> Block:
    return Block(f".owner.{key}", rank, (1,), (0,))
