"""Encodes and decodes records. A record lists one named object's tensors, and holds pickles of the rest of its state.

Each rank stores its records in its own part of a snapshot, as two named byte strings per object. `.state.tensors.NAME`
is the list of tensors as JSON. `.state.entries.NAME` is a pickle of the format version, the holder's kind and a dict
with one pickle for each top-level item of the state.
"""
from __future__ import annotations

import collections
import dataclasses
import functools
import json
import pickle
from collections.abc import Sequence
from typing import Any

import torch

from ..._library import Error
from ..._pieces import Kind, Misfit, Piece, load_bytes
from ..._snapshots import Snapshot
from .flattening import FlatState
from .holder import Block
from .rebuilding import torch_constant
from .shards import Box
from .unpickling import Permits, unpickle

_PREFIX = ".state."
_FORMAT = 1
_SAFETENSORS_TYPES = {
    "bool": "BOOL", "uint8": "U8", "int8": "I8", "uint16": "U16", "int16": "I16", "uint32": "U32", "int32": "I32",
    "uint64": "U64", "int64": "I64", "float16": "F16", "bfloat16": "BF16", "float32": "F32", "float64": "F64",
    "float8_e4m3fn": "F8_E4M3", "float8_e5m2": "F8_E5M2", "float8_e8m0fnu": "F8_E8M0", "complex64": "C64"}


def type_name(dtype: torch.dtype | str) -> str:
    """Returns the C library's name for a PyTorch dtype, such as "F32" for torch.float32."""
    name = str(dtype).rpartition(".")[2]
    return _SAFETENSORS_TYPES.get(name, name)


@dataclasses.dataclass
class SavedTensor:
    name: str
    entry: str
    kind: int  # A value of Kind, which says whether the tensor is replicated, a shard, or this rank's own.
    dtype: str
    shape: list[int]  # The shape of the whole tensor if `kind` is SHARD, and otherwise that of this rank's tensor.
    order: list[int]
    # The device type, such as "cuda". An index follows only if the tensor was on another GPU than a load would choose.
    # The index is relative to the training's GPU, since a rank may get other GPUs after a restart.
    device: str
    form: str  # The Python type to rebuild: "tensor", "parameter" or "array" (NumPy).
    requires_grad: bool
    distribution: dict[str, Any] | None  # For a DTensor, its global shape, mesh and placements.
    # True if the tensor has the same mesh and placements as the parameter that it belongs to, or belongs to none.
    follows_its_parameter: bool
    same_as: str | None  # The name of an earlier tensor in the record that shares this tensor's memory.
    was_never_replaced: bool
    has_first_shape: bool  # True if the tensor still had the shape and dtype that it had when the program began.
    checksum: int | None  # Set only for a frozen tensor whose values were left out of the snapshot.

    def is_consistent(self) -> bool:
        """Whether shape, order and distribution agree. If not, a load could overrun the tensor's memory."""
        if self.distribution and self.kind != Kind.OWN and self.distribution["shape"] != self.shape:
            return False
        return sorted(self.order) == list(range(len(self.shape)))

    def piece(self, box: Box | None, order: Sequence[int], position: int = 0) -> Piece:
        kind = Kind.SHARD if box else self.kind
        return Piece(self.name, type_name(self.dtype), element_bytes(self.dtype), kind,
                     self.shape, box.shape if box else None, box.offsets if box else None, order, position)


def piece_of(block: Block, order: Sequence[int]) -> Piece:
    local = block.local
    return Piece(block.name, type_name(local.dtype), local.element_size(), Kind.SHARD, block.global_shape, local.shape,
                 block.offsets, order)


@functools.lru_cache
def element_bytes(dtype: str) -> int:
    return int(torch.empty(0, dtype=torch_constant(dtype), device="cpu").element_size())


def encode_tensors(tensors: list[SavedTensor]) -> bytes:
    return json.dumps([list(vars(one).values()) for one in tensors], separators=(",", ":")).encode()


def encode_record(state: FlatState, tensors: bytes) -> dict[str, bytes]:
    """Returns the two byte strings that make up an object's record, keyed by their names in the snapshot."""
    entries = pickle.dumps((_FORMAT, state.holder.kind, state.pickles), protocol=4)
    return {f"{_PREFIX}tensors.{state.holder.name}": tensors, f"{_PREFIX}entries.{state.holder.name}": entries}


class ObjectRecord:
    """The saved state of one object on the rank `owner`."""

    def __init__(self, owner: int, tensors: bytes, entries: bytes) -> None:
        version, *content = unpickle(entries, Permits())
        if version != _FORMAT:
            raise Misfit(f"its state has format {version}, which needs a newer ddlaunch package")
        self.owner = owner
        self.kind: str = content[0]
        self.pickles: dict[str, bytes] = content[1]
        # The descriptions of the saved tensors, keyed by the entry of the state that contains them.
        self.tensors: dict[str, list[SavedTensor]] = collections.defaultdict(list)
        for row in json.loads(tensors):
            saved = SavedTensor(*row)
            if not saved.is_consistent():
                raise Error(f"the snapshot's description of `{saved.name}` is damaged")
            self.tensors[saved.entry].append(saved)


def read_records(snapshot: Snapshot, owner: int) -> dict[str, ObjectRecord]:
    """Returns the records that the rank `owner` saved, by object name."""
    data, records = load_bytes(snapshot, owner, _PREFIX), {}
    for key in sorted(data):
        what, _, name = key.partition(".")
        if what == "entries":
            records[name] = ObjectRecord(owner, data[f"tensors.{name}"], data[key])
    return records
