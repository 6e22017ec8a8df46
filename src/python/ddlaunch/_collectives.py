"""Broadcast, all-gather, all-reduce and barrier for small values. <ddlaunch/collectives.h> documents the rules.

Each call blocks for at most `timeout` seconds, and then raises Timeout, which names the missing ranks. With None, a
worker of ddlaunch waits as long as it takes, because ddlaunch reports a hang. Under another launcher, None means 300.
The calls go through the job's key-value store. Each rank sends it a few requests and receives only the result, and
repeated calls do not make the store grow.
"""
from __future__ import annotations

import ctypes
import json
import numbers
import struct
from typing import Any

from ._library import OK, RawBytes, error_of, library, milliseconds

_REDUCTIONS = {"sum": 1, "product": 2, "min": 3, "max": 4}
_INT64, _DOUBLE = 19, 25
# This header precedes each encoded value. It says whether the value is JSON, and gives its size in bytes.
_HEADER = struct.Struct("<?Q")


def barrier(timeout: float | None = None) -> None:
    """Returns when all ranks have called it.

    Like broadcast, all_gather and all_reduce, it goes through the job's store, and works for up to 131,072 ranks. After
    `timeout` seconds it raises Timeout, which names at most 16 missing ranks. None means no limit in a worker of
    ddlaunch, and 300 under another launcher.
    """
    _check(library.ddl_barrier(milliseconds(timeout)))


def broadcast(value: Any, root: int, timeout: float | None = None) -> Any:
    """Returns the value of rank `root`: bytes, or anything that JSON can hold. Other ranks may pass None.

    Tuples arrive as lists. The limit is 4 MiB.
    """
    if not -2**31 <= root < 2**31:
        raise ValueError(f"the root must be a rank, not {root}")
    data, result = _encode(value), RawBytes()
    _check(library.ddl_broadcast_bytes(data, len(data), root, result, milliseconds(timeout)))
    return _decode(result)[0]


def all_gather(value: Any, timeout: float | None = None) -> list[Any]:
    """Returns the values of all ranks, in rank order. A value is bytes, or anything that JSON can hold.

    Tuples arrive as lists. The limit is 4 MiB for the values of all ranks together.
    """
    data, result = _encode(value), RawBytes()
    _check(library.ddl_all_gather_bytes(data, len(data), result, milliseconds(timeout)))
    return _decode(result)


def all_reduce(value: Any, reduction: str, timeout: float | None = None) -> Any:
    """Returns the "sum", "product", "min" or "max" of a number, or of each number in a list.

    The numbers are combined as 64-bit integers if all of them are integers, and otherwise as doubles.

    All ranks must pass the same type. The limit is 4 MiB for the values of all ranks together.
    """
    if reduction not in _REDUCTIONS:
        raise ValueError(f"the reduction must be one of {', '.join(_REDUCTIONS)}, not {reduction!r}")
    value = _plain(value) if hasattr(value, "tolist") else value
    is_list = isinstance(value, (list, tuple))
    items = value if is_list else [value]
    if not all(isinstance(item, numbers.Real) for item in items):
        raise TypeError("all_reduce takes a number or a flat list of numbers")
    whole = all(isinstance(item, numbers.Integral) for item in items)
    if whole and not all(-2**63 <= item < 2**63 for item in items):
        raise OverflowError("all_reduce takes integers of 64 bits")
    kind: Any = ctypes.c_int64 if whole else ctypes.c_double
    array = (kind * len(items))(*items)
    _check(library.ddl_all_reduce(array, array, len(array), _INT64 if whole else _DOUBLE, _REDUCTIONS[reduction],
                                  milliseconds(timeout)))
    return list(array) if is_list else array[0]


def _check(status: int) -> None:
    if status != OK:
        raise error_of(status, library.ddl_last_error().decode(errors="replace"))


def _plain(value: Any) -> Any:
    """Converts an array, a tensor or a NumPy scalar to Python lists and numbers. Raises TypeError for other objects."""
    if not hasattr(value, "tolist"):
        raise TypeError(f"a value is bytes, or anything that JSON can hold, not {type(value).__name__}")
    return value.tolist()


def _encode(value: Any) -> bytes:
    """Serializes a value as a header followed by raw bytes or JSON.

    Pickle is avoided, because anyone who can connect to the store could then run code in the workers.
    """
    is_json = not isinstance(value, (bytes, bytearray, memoryview))
    data = json.dumps(value, default=_plain).encode() if is_json else bytes(value)
    return _HEADER.pack(is_json, len(data)) + data


def _decode(result: RawBytes) -> list[Any]:
    data = ctypes.string_at(result.data, result.size)
    library.ddl_bytes_free(result)
    values, end = [], 0
    while end < len(data):
        is_json, size = _HEADER.unpack_from(data, end)
        start, end = end + _HEADER.size, end + _HEADER.size + size
        values.append(json.loads(data[start:end]) if is_json else data[start:end])
    return values
