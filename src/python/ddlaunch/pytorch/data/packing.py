"""Packs samples and states into bytes, which can be unpacked without running any code that a snapshot could name."""
from __future__ import annotations

import ctypes
import importlib
import io
import pickle
from typing import Any

import torch

from .loader import is_a

MAX_BYTES = 256 << 20  # The limit for the states of all of a loader's workers, since each snapshot holds them.
_CLASSES = {"collections": ("OrderedDict", "deque"), "builtins": ("complex",), "decimal": ("Decimal",),
            "datetime": ("date", "datetime", "time", "timedelta", "timezone")}


def pack(value: Any, max_bytes: int) -> bytes:
    """Packs plain data, tensors, arrays and Arrow tables. Raises PicklingError for other or for too large values."""
    file = _LimitedFile(max_bytes)
    _Pickler(file, protocol=4).dump(value)
    return file.getvalue()


def unpack(data: bytes) -> Any:
    return _Unpickler(io.BytesIO(data)).load()


class _LimitedFile(io.BytesIO):
    def __init__(self, max_bytes: int) -> None:
        super().__init__()
        self._max_bytes = max_bytes

    def write(self, data: Any) -> int:
        if self.tell() + len(data) > self._max_bytes:
            raise pickle.PicklingError(f"it has more than {self._max_bytes >> 20} MiB")
        return super().write(data)


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        if type(value) is torch.Tensor and value.device.type == "cpu":
            dense = value.contiguous()
            data = ctypes.string_at(dense.data_ptr(), dense.numel() * dense.element_size())
            return _tensor, (str(value.dtype).rpartition(".")[2], tuple(value.shape), data)
        if type(value).__module__ == "numpy" and value.dtype.kind not in "OV":
            return _array, (value.dtype.str, value.shape, value.tobytes(), is_a(value, "numpy", "generic"))
        if is_a(value, "pyarrow", "Table"):
            file = io.BytesIO()
            with importlib.import_module("pyarrow.ipc").new_stream(file, value.schema) as writer:
                writer.write_table(value)
            return _table, (file.getvalue(),)
        kind = value if isinstance(value, type) else type(value)
        if any(value is one for one in _BUILDERS.values()) or kind.__name__ in _CLASSES.get(kind.__module__, ()):
            return NotImplemented
        raise pickle.PicklingError(f"it holds a {kind.__name__}")


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if name in _CLASSES.get(module, ()):
            return super().find_class(module, name)
        if module != __name__ or name not in _BUILDERS:
            raise pickle.UnpicklingError(f"{module}.{name} is not allowed in the position of a loader")
        return _BUILDERS[name]


def _tensor(dtype: str, shape: tuple[int, ...], data: bytes) -> torch.Tensor:
    kind = getattr(torch, dtype)
    return (torch.frombuffer(bytearray(data), dtype=kind) if data else torch.empty(0, dtype=kind)).reshape(shape)


def _array(dtype: str, shape: tuple[int, ...], data: bytes, is_scalar: bool) -> Any:
    array = importlib.import_module("numpy").frombuffer(data, dtype).reshape(shape).copy()
    return array[()] if is_scalar else array


def _table(data: bytes) -> Any:
    return importlib.import_module("pyarrow.ipc").open_stream(data).read_all()


# Snapshots store the names of this module and of these functions.
_BUILDERS = {one.__name__: one for one in (_tensor, _array, _table)}
