"""Passes Python's bytes-like objects to the C library as raw buffers, and wraps the library's memory in file objects.
"""
from __future__ import annotations

import array
import contextlib
import ctypes
import io
import itertools
import os
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ._library import RawPart


class _Buffer(ctypes.Structure):
    """Mirrors CPython's Py_buffer struct. It is needed because ctypes cannot take the address of read-only data."""

    _fields_ = [("buf", ctypes.c_void_p), ("obj", ctypes.c_void_p), ("len", ctypes.c_ssize_t),
                ("rest", ctypes.c_void_p * 8)]


@contextlib.contextmanager
def borrowed(data: Any) -> Iterator[RawPart]:
    if getattr(getattr(data, "dtype", None), "hasobject", False):
        raise TypeError("an array of objects holds only their addresses: pickle it")
    buffer = _Buffer()
    # This call raises an exception if `data` is not a contiguous bytes-like object.
    ctypes.pythonapi["PyObject_GetBuffer"](ctypes.py_object(data), ctypes.byref(buffer), 0)
    try:
        yield RawPart(buffer.buf, buffer.len)
    finally:
        ctypes.pythonapi["PyBuffer_Release"](ctypes.byref(buffer))


def raw_buffers(buffers: Sequence[tuple[int, int]]) -> ctypes.Array[RawPart]:
    """Converts a list of (address, size) pairs to a C array of RawPart."""
    words = array.array("L", itertools.chain.from_iterable(buffers))
    return (RawPart * len(buffers)).from_buffer(words)


class Sink(io.RawIOBase):
    """A write-only file that passes the address and size of the written data to `append`, without copying the data."""

    def __init__(self, append: Callable[[ctypes.Array[RawPart]], None]) -> None:
        self._append, self._size = append, 0

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._size

    def write(self, data: Any) -> int:
        with borrowed(data) as raw:
            self.write_memory([(raw.data or 0, raw.size)])
            return int(raw.size)

    def write_memory(self, buffers: Sequence[tuple[int, int]]) -> None:
        """Appends blocks of host or CUDA device memory, which are given as (address, size) pairs."""
        self._append(raw_buffers(buffers))
        self._size += sum(size for _, size in buffers)


class MemoryFile(io.RawIOBase):
    """A read-only, seekable file over a memoryview. Unlike io.BytesIO, it does not copy the data."""

    def __init__(self, data: memoryview) -> None:
        self._data, self._offset = data, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        start = {os.SEEK_SET: 0, os.SEEK_CUR: self._offset, os.SEEK_END: len(self._data)}[whence]
        self._offset = max(0, start + offset)
        return self._offset

    def readinto(self, buffer: Any) -> int:
        piece = self._data[self._offset:self._offset + len(buffer)]
        buffer[:len(piece)] = piece
        self._offset += len(piece)
        return len(piece)
