"""Separates PyTorch errors that only make a snapshot fail from errors that have broken the program's CUDA context.

The C++ library does the same for its own copies. This module covers the copies that PyTorch makes for a snapshot.
"""
from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

import torch

from ..._library import Error, library


class CopyFailed(Exception):
    """A tensor could not be read, for example because the GPU is full. The training can go on."""

    def __repr__(self) -> str:
        """Returns only the message. A failed snapshot's warning quotes repr(), where the class name would not help."""
        return str(self)


@contextlib.contextmanager
def copying(device: Any) -> Iterator[None]:
    """Turns PyTorch's errors in the `with` block into CopyFailed, unless they have broken the CUDA context.

    `device` may be None. The block must not contain collective calls, since an error may end it on only one rank.
    """
    try:
        yield
    except (RuntimeError, MemoryError) as error:
        if isinstance(error, Error) or _is_context_broken(device):
            raise
        raise CopyFailed(str(error).partition("\n")[0] or repr(error)) from error


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def warn_on_this_rank(line: str) -> None:
    """Prints a warning once, on any rank. The usual warn() prints only on rank 0, but a copy may fail on any rank."""
    library.ddl_tell_user(True, f"snapshots: {line}".encode(errors="replace"))


def _is_context_broken(device: Any) -> bool:
    """Whether the device's CUDA context is unusable. It tries to synchronize, since every call fails in that case."""
    try:
        if device and device.type == "cuda":
            torch.cuda.synchronize(device)
    except RuntimeError:
        return True
    return False
