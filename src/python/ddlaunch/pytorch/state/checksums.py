"""Computes checksums of tensors on the tensors' own device. The checksums detect accidental changes, not tampering."""
from __future__ import annotations

import ctypes
import hashlib
import math
import os
from collections.abc import Callable
from typing import Any

import torch

from .copy_errors import CopyFailed, copying, warn_on_this_rank
from .shards import Box
from .tensors import as_summable

# The row length of the matrix in memory_checksum(). A row has an odd number of 64-bit words, because flipping the sign
# bit in an even number of words would leave their sum unchanged.
_ROW_BYTES = 8 * 1021
_CHUNK_ELEMENTS = 1 << 17  # box_checksum() processes this many elements at a time, to limit its temporary memory.
# Chunks are larger on a GPU, where launching the kernels for a small chunk takes longer than running them.
_DEVICE_CHUNK_ELEMENTS = 1 << 20
_INTEGERS = {1: torch.uint8, 2: torch.int16, 4: torch.int32, 8: torch.int64}


def digest_of(*values: Any) -> int:
    """Returns a 56-bit hash of the values' ascii() representation."""
    return int.from_bytes(hashlib.sha256(ascii(values).encode()).digest()[:7], "little")


def memory_checksum(tensor: torch.Tensor) -> int:
    """Returns a checksum of a tensor's memory, dtype and shape. It takes about as long as copying the tensor.

    The memory is viewed as a matrix of 64-bit words, and the sums of its rows and columns are hashed.
    """
    dense = as_summable(tensor)
    hashed, rows = [dense], dense.numel() * dense.element_size() // _ROW_BYTES
    if rows:
        data = dense.as_strided((dense.numel(),), (1,)).view(torch.uint8)
        if (data.storage_offset() | data.data_ptr()) % 8:
            data = data.clone()
        words = data[:rows * _ROW_BYTES].view(torch.int64).view(rows, -1)
        hashed = [words.sum(0), words.sum(1), data[rows * _ROW_BYTES:]]
    state = hashlib.sha256()
    for part in hashed:
        copy = part.cpu()
        state.update(ctypes.string_at(copy.data_ptr(), copy.numel() * copy.element_size()))
    return digest_of(state.hexdigest(), tensor.dtype, tuple(tensor.shape))


def on_device_or_host(checksum: Callable[[torch.Tensor], int], tensor: torch.Tensor) -> int:
    """Returns checksum(tensor). If the GPU fails to compute it, as when it is full, the host computes the same number.

    Raises CopyFailed if the tensor cannot be copied to the host either."""
    try:
        with copying(tensor.device):
            return checksum(tensor)
    except CopyFailed:
        warn_on_this_rank("the GPU could not compute a checksum, so the host does that, which is slower")
    with copying(tensor.device):
        return checksum(as_summable(tensor).cpu())


def checksum_or_random(tensor: torch.Tensor) -> int:
    """Returns memory_checksum(), or a random number if the tensor cannot be read. The tensor then counts as changed.

    Raising CopyFailed instead could leave other ranks waiting for this rank's result."""
    try:
        return on_device_or_host(memory_checksum, tensor)
    except CopyFailed:
        warn_on_this_rank("a tensor could not be read for its checksum, so that tensor counts as different")
        return digest_of(os.urandom(8))


def box_checksum(tensor: torch.Tensor, box: Box) -> int:
    """Returns the checksum of `tensor`, which is the block `box` of a larger tensor.

    Each element is weighted by its index in the larger tensor. So the checksums of all blocks add up to the same number
    modulo 2**64, however the larger tensor is sharded.
    """
    if not tensor.numel():
        return 0
    values = as_summable(tensor)
    values = torch.view_as_real(values) if values.is_complex() else values
    bits = torch.atleast_1d(values).view(_INTEGERS[values.element_size()])
    offsets = [*box.offsets, 0]
    inner = [_weights(axis, offsets[axis], bits.size(axis), bits.device) for axis in range(1, bits.dim())]
    chunk_elements = _DEVICE_CHUNK_ELEMENTS if bits.is_cuda else _CHUNK_ELEMENTS
    rows = max(1, chunk_elements // math.prod(bits.shape[1:]))
    total: Any = 0
    for start in range(0, len(bits), rows):
        chunk = bits[start:start + rows]
        for weight in reversed(inner):
            chunk = (chunk * weight).sum(-1)
        total = total + (chunk * _weights(0, offsets[0] + start, len(chunk), bits.device)).sum()
    return int(total) % 2**64


def _weights(axis: int, start: int, count: int, device: torch.device) -> torch.Tensor:
    """Returns pseudo-random odd weights for `count` indices along `axis`, beginning at the index `start`.

    The formula must never change, because existing snapshots hold checksums that were computed with it.
    """
    numbers = torch.arange(start + 1, start + 1 + count, device=device)
    for turn in range(3):
        numbers *= digest_of(axis, turn) | 1
        numbers ^= numbers >> 29
    return numbers | 1
