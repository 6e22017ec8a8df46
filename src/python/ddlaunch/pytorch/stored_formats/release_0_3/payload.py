"""Reads one part of a snapshot in the format of release 0.3.0, which has no table of named tensors.

A part holds the sizes of two pickles, the pickles, and then the tensors' memory. The first pickle describes the
tensors. The second is the state, with an index in place of each tensor.
"""
from __future__ import annotations

import ctypes
import hashlib
import io
import pickle
import struct
from collections.abc import Callable
from typing import Any

import torch

from ...._snapshots import PartReader
from ...state.shards import wrap_shard
from ...state.tensors import ADDRESSABLE, is_dtensor, is_strided
from ...state.unpickling import Permits, Unpickler, unpickle

_MODULE_IN_RELEASE_0_3 = "ddlaunch._tensors"
_SIZES = struct.Struct("<QQ")


def read_state(part: PartReader, permits: Permits, device: torch.device | None = None,
               on_host: Callable[[Any], Any] | None = None) -> Any:
    """Returns the state that is saved in `part`, with its tensors copied into newly allocated memory.

    Tensors that were saved from an accelerator go to `device`, or else to the current device. `on_host` is a function
    that takes the state and returns the members whose tensors stay on the host, because the caller copies them itself.
    Raises Misfit if the state needs a class or function that `permits` does not allow.
    """
    table_size, state_size = _SIZES.unpack_from(part.data)
    state_start = _SIZES.size + table_size
    shapes, views = unpickle(bytes(part.data[_SIZES.size:state_start]), Permits())
    pickled = bytes(part.data[state_start:state_start + state_size])
    places = [device if device and device.type == kind else torch.device(kind) for _, kind, _ in shapes]
    blocks = []
    for number, (dtype, kind, size) in enumerate(shapes):
        is_direct = kind in ADDRESSABLE and not on_host
        blocks.append(torch.empty(size, dtype=getattr(torch, dtype), device=places[number] if is_direct else "cpu"))
    memory = [(one.data_ptr(), one.numel() * one.element_size()) for one in blocks if one.numel()]
    part.read_memory(state_start + state_size, memory)
    staying = set()
    if on_host:
        selected = _Pickler(on_host(_unpickle(pickled, permits, blocks, views)), without_memo=False)
        staying = {one.untyped_storage().data_ptr() for one in selected.tensors}
    blocks = [one if one.data_ptr() in staying else one.to(places[number]) for number, one in enumerate(blocks)]
    return _unpickle(pickled, permits, blocks, views)


def _unpickle(pickled: bytes, permits: Permits, blocks: list[torch.Tensor], views: Any) -> Any:
    tensors = [blocks[block].as_strided(shape, stride, offset).detach().requires_grad_(requires_grad)
               for block, offset, shape, stride, requires_grad in views]
    try:
        return _Unpickler(io.BytesIO(pickled), permits, {"_tensor": tensors.__getitem__, "_dtensor": _dtensor}).load()
    finally:
        # The unpickler refers to this list until the garbage collector runs, so release the tensors now.
        tensors.clear()


class _Unpickler(Unpickler):
    """Also accepts the functions through which release 0.3.0 pickled tensors."""

    def find_class(self, module: str, name: str) -> Any:
        if module in (_MODULE_IN_RELEASE_0_3, __name__) and name in self._replacements:
            return self.callable(self._replacements[name])
        return super().find_class(module, name)


def digest(state: Any) -> str | None:
    """Returns a hash of a small value, such as a batch, including its tensors. Returns None if pickling fails."""
    try:
        pickler = _Pickler(state, without_memo=True)
    except (pickle.PicklingError, AttributeError, TypeError, ValueError, RecursionError):
        return None
    copies = [tensor.detach().cpu().contiguous() for tensor in pickler.tensors]
    memory = [ctypes.string_at(one.data_ptr(), one.numel() * one.element_size()) for one in copies]
    return hashlib.sha256(b"".join([pickler.data, *memory])).hexdigest()


def _tensor(number: int) -> torch.Tensor:
    raise pickle.UnpicklingError(f"tensor {number} can only be loaded by read_state()")


def _dtensor(local: torch.Tensor, mesh: Any, placements: Any, shape: Any, stride: Any) -> torch.Tensor:
    return wrap_shard(local, mesh, placements, shape, stride)


class _Pickler(pickle.Pickler):
    """Pickles `state` into `data`, but collects its plain tensors in `tensors` instead of pickling their values.

    `without_memo` turns off pickle's memo, so that the bytes do not depend on whether equal values are the same object.
    """

    def __init__(self, state: Any, without_memo: bool) -> None:
        file = io.BytesIO()
        super().__init__(file, protocol=4)
        self.fast = without_memo
        self.tensors: list[torch.Tensor] = []
        self.dump(state)
        self.data = file.getvalue()

    def reducer_override(self, value: Any) -> Any:
        if type(value) is torch.Tensor:
            if not is_strided(value):
                return NotImplemented
            self.tensors.append(value)
            return _tensor, (len(self.tensors) - 1,)
        if is_dtensor(value):
            return _dtensor, (value.to_local(), value.device_mesh, value.placements, tuple(value.shape), value.stride())
        return NotImplemented
