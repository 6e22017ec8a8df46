"""Decides whether a snapshot may use spare memory of the GPU, and lets PyTorch's allocator take that memory back.

Before the allocator reports a lack of memory, it frees all cached blocks and tries again. So this module leaves a small
block of the library's, the tripwire, in the cache of a released pool. When the allocator frees that block, the library
first moves its copies to the host (src/state/memory/gpu_copy.hpp).
"""
from __future__ import annotations

import ctypes
import functools
from typing import Any

import torch

from ..._library import library
from .tensors import is_capturing_a_graph

# An earlier release may free a pool's block without calling the pool's allocator.
_FIRST_RELEASE = (2, 11)
# A context, its kernels and NCCL's buffers take up to about this much of a GPU outside PyTorch's allocator.
_MAX_OTHER_BYTES = 6 << 30
_devices_without_tripwire: set[int] = set()


def may_copy_within_gpu(device: torch.device | None) -> bool:
    """Whether PyTorch's allocator is the only large user of the device, and can take a copy's memory back.

    Another process or allocator could not do that. A program that limits its share of the GPU expects such users.
    """
    if not device or device.type != "cuda" or device.index in _devices_without_tripwire or not _has_caching_pools():
        return False
    try:
        if is_capturing_a_graph() or torch.cuda.get_per_process_memory_fraction(device) < 1:
            return False
        free, total = torch.cuda.mem_get_info(device)
        if total - free - torch.cuda.memory_reserved(device) > _MAX_OTHER_BYTES:
            return False
        if library.ddl_has_tripwire(device.index) or _set_tripwire(device):
            return True
    except (RuntimeError, AttributeError):  # Some settings of the allocator forbid pools.
        pass
    _devices_without_tripwire.add(device.index)
    return False


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _has_caching_pools() -> bool:
    release = tuple(int(number) for number in torch.__version__.split(".")[:2])
    return release >= _FIRST_RELEASE and not torch.version.hip and torch.cuda.get_allocator_backend() == "native"


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _tripwire_allocator() -> Any:
    return torch.cuda.memory.CUDAPluggableAllocator(library._name, "ddl_allocate_tripwire", "ddl_free_tripwire")


def _set_tripwire(device: torch.device) -> bool:
    """Returns whether the allocator has taken its block from the library."""
    release_pool = torch.cuda.memory._cuda_releasePool
    with torch.cuda.device(device):
        pool = torch.cuda.MemPool(_tripwire_allocator().allocator())
        # The pool's destructor would free the block. It also aborts the process while another pool is in use. So the
        # object lives for ever, and the pool is released by hand.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(pool))
        try:
            with torch.cuda.use_mem_pool(pool):
                torch.UntypedStorage(1, device=device)
        finally:
            release_pool(device.index, pool.id)
    return bool(library.ddl_has_tripwire(device.index))
