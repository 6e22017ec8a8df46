"""Defines the functions that a snapshot's pickles call to rebuild NumPy and PyTorch values.

A snapshot file may call them with any arguments. Existing snapshots refer to this module and its functions by name, so
neither may be renamed. The functions that only raise are placeholders, which the loader replaces while it unpickles.
"""
from __future__ import annotations

import datetime
import importlib
import pickle
from typing import Any

import torch

from ..._pieces import Misfit

CONSTANTS = (torch.dtype, torch.layout, torch.memory_format, torch.qscheme)
# NumPy, PyTorch and copy.deepcopy() look for these in the object itself. Some are methods, and some give an address.
_SPECIAL_PREFIXES = ("__reduce", "__deepcopy", "__setstate", "__tensor", "__array__", "__array_interface",
                     "__array_struct", "__cuda_array", "__dlpack")
_FIELD_TYPES = (type(None), bool, int, float, complex, str, bytes, datetime.date, datetime.datetime, datetime.timedelta)


class Refused(Misfit, pickle.UnpicklingError):
    """Raised if a pickle needs something that the program has not allowed."""


def refuse_special_attributes(target: Any) -> None:
    for name in getattr(target, "__dict__", ()):
        if isinstance(name, str) and name.startswith(_SPECIAL_PREFIXES):
            raise Refused(f"loading it would set the special attribute {name}")


def refuse_foreign_item(dtype: Any, item: Any) -> None:
    """Refuses an item that NumPy would have to convert to `dtype`, since it would ask the item for an address."""
    numpy = importlib.import_module("numpy")
    if dtype.names is not None and type(item) is tuple and len(item) == len(dtype.names):
        for place, member in enumerate(item):
            refuse_foreign_item(dtype[place], member)
    elif dtype.kind != "O" and type(item) not in _FIELD_TYPES:
        is_of_numpy = type(item) in (numpy.ndarray, dtype.type)
        if not is_of_numpy or item.dtype != dtype.base:
            raise Refused(f"loading it would convert an object of {type(item).__name__} to an item of an array")


def tensor(name: str) -> Any:
    """A placeholder for a tensor that is stored outside the pickle under `name`. The loader replaces this function."""
    raise pickle.UnpicklingError(f"the tensor `{name}` is not loaded")


def distributed(name: str, _local: Any, _distribution: dict[str, Any]) -> Any:
    """A placeholder for a DTensor whose local shard wraps other tensors. The loader replaces this function."""
    raise pickle.UnpicklingError(f"the tensor `{name}` has no mesh")


def serialized(_data: bytes) -> Any:
    """A placeholder for a tensor that only torch.save() can write, such as a sparse one. unpickle() replaces it."""
    raise pickle.UnpicklingError("a tensor is not loaded")


def wrapper(kind: Any, inner: dict[str, Any], context: Any, shape: Any, stride: Any) -> Any:
    return kind.__tensor_unflatten__(inner, context, shape, stride)


def subclass(kind: Any, plain: torch.Tensor, attributes: dict[str, Any]) -> Any:
    result = torch.Tensor.as_subclass(plain, kind)
    vars(result).update(attributes)
    refuse_special_attributes(result)
    return result


def torch_constant(name: str) -> Any:
    value = vars(torch).get(name)
    if not isinstance(value, CONSTANTS):
        raise pickle.UnpicklingError(f"torch.{name} is no type or layout")
    return value


def numpy_dtype(description: Any) -> Any:
    return importlib.import_module("numpy.lib.format").descr_to_dtype(description)


def numpy_array(dtype: Any, shape: tuple[int, ...], data: bytes | list[Any]) -> Any:
    """Rebuilds a NumPy array from its bytes, or from a list of its items if the array holds Python objects."""
    numpy = importlib.import_module("numpy")
    if isinstance(data, bytes) and data:
        return numpy.frombuffer(data, dtype).reshape(shape).copy()
    array = numpy.zeros(shape, dtype)
    for index, item in enumerate(data):
        refuse_foreign_item(array.dtype, item)
        array.reshape(-1)[index] = item
    return array


def numpy_scalar(dtype: Any, data: bytes) -> Any:
    return numpy_array(dtype, (), data)[()]
