"""What a rank's own part says about each named object: a list of its tensors, and the pickles of its entries.

The piece `.state.tensors.NAME` has the list as JSON. `.state.entries.NAME` is a pickle of the holder's kind and a dict
of pickles.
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
    """The library's name for a type of PyTorch."""
    name = str(dtype).rpartition(".")[2]
    return _SAFETENSORS_TYPES.get(name, name)


@dataclasses.dataclass
class SavedTensor:
    name: str
    entry: str
    kind: int  # a Kind
    dtype: str
    shape: list[int]  # the global shape of its piece
    order: list[int]
    # It has an index only for a GPU that a load would not choose. That counts from the training's GPU, since a rank
    # may get other ones after a restart.
    device: str
    form: str  # "tensor", "parameter" or "array"
    requires_grad: bool
    distribution: dict[str, Any] | None  # see shards.distribution_of()
    follows_its_parameter: bool  # it is placed as Holder.parameter_of() is, or there is no such parameter
    same_as: str | None  # an earlier tensor of the record that has the same memory
    was_never_replaced: bool
    has_first_shape: bool  # its shape and type were those that it had when the program began
    checksum: int | None  # the checksum of a frozen tensor, which has no piece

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
    """The record's pieces by name."""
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
        self.tensors: dict[str, list[SavedTensor]] = collections.defaultdict(list)  # by entry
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
