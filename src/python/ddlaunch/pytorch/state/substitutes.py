"""Defines harmless substitutes for the functions that ordinary pickles call to rebuild harmless values.

The originals would let a snapshot write to the internals of an array, unpickle anything, or create classes.
"""
from __future__ import annotations

import importlib
import io
import pickle
import pickletools
import typing
import warnings
from typing import Any

import torch

from . import rebuilding

_COUNT_BYTES = 8


def dtype_with_state(dtype: Any, state: tuple[Any, ...]) -> Any:
    """Returns the dtype that NumPy's __setstate__() would turn `dtype` into, but lets NumPy check that it is valid."""
    numpy = importlib.import_module("numpy")
    _version, order, subarray, names, fields, size = state[:6]
    if subarray:
        return numpy.dtype(subarray)
    if names:
        formats, offsets = [fields[name][0] for name in names], [fields[name][1] for name in names]
        return numpy.dtype({"names": names, "formats": formats, "offsets": offsets, "itemsize": size})
    if dtype.kind in "mM":
        unit, count = state[8][1][:2]
        dtype = numpy.dtype(f"{dtype.kind}8[{count}{unit.decode()}]")
    return dtype.newbyteorder(order) if order == ">" else dtype


def fill_array(array: Any, state: tuple[Any, ...]) -> None:
    """Gives its content to an empty array that _empty_array() has made."""
    _version, shape, dtype, _is_fortran, data = state
    numpy = importlib.import_module("numpy")
    # NumPy does not check the length of a list of objects.
    if array.size or (dtype.hasobject and len(data) != numpy.broadcast_to(0, shape).size):
        raise pickle.UnpicklingError("the description of a NumPy array is damaged")
    for item in data if dtype.hasobject else ():
        rebuilding.refuse_foreign_item(dtype, item)
    array.__setstate__(state)


def _empty_array(*_: Any) -> Any:
    return importlib.import_module("numpy").empty(0)


def _array_from_buffer(data: Any, dtype: Any, shape: Any, order: str) -> Any:
    return importlib.import_module("numpy").frombuffer(data, dtype).reshape(shape, order=order).copy(order="K")


def _dtype(name: str, *_: Any) -> Any:
    return importlib.import_module("numpy").dtype("O" if name == "O8" else name)


def _type_of_constant(value: Any) -> type:
    if value is not None and value is not Ellipsis:
        raise pickle.UnpicklingError("type() is not allowed")
    return type(value)


def _annotation(generic: Any, arguments: Any) -> Any:
    """Rebuilds an annotation such as Dict[str, int], which OmegaConf keeps. A text would be code, and is refused."""
    members = arguments if isinstance(arguments, tuple) else (arguments,)
    is_generic = any(generic is getattr(typing, name) for name in ("Dict", "List", "Optional", "Tuple", "Union"))
    if not is_generic or any(isinstance(one, str) for one in members):
        raise pickle.UnpicklingError("getitem() is not allowed")
    return generic[arguments]


def _storage(saved: bytes) -> Any:
    """Reads a tensor's storage from the format before PyTorch 1.6, which torch.load() reads only by unpickling it.

    The format has five pickles, of which the fourth names the class and the device, and then a count and the memory.
    """
    file = io.BytesIO(saved)
    pickles = [[(code.name, argument) for code, argument, _ in pickletools.genops(file)] for _ in range(5)]
    kinds = [str(argument).split()[1] for code, argument in pickles[3] if code == "GLOBAL"]
    texts = [argument for code, argument in pickles[3] if code == "BINUNICODE"]
    if len(kinds) != 1 or not kinds[0].endswith("Storage") or len(texts) != 3:
        raise pickle.UnpicklingError("the description of a tensor is damaged")
    data = bytearray(file.read()[_COUNT_BYTES:])
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # PyTorch has deprecated the typed storages that its pickles still use.
        dtype = getattr(vars(torch)[kinds[0]], "dtype", torch.uint8)
        values = torch.frombuffer(data, dtype=dtype) if data else torch.empty(0, dtype=dtype)
        return values.to(texts[2], copy=True).storage()


def _tensor_with_attributes(rebuild: Any, kind: Any, arguments: Any, attributes: Any) -> Any:
    return rebuilding.subclass(kind, rebuild(*arguments), attributes or {})


def _bytes_of(text: str, _encoding: str) -> bytes:
    return text.encode("latin1")


SUBSTITUTES: dict[str, Any] = {
    "_codecs.encode": _bytes_of,
    "_operator.getitem": _annotation,
    "builtins.type": _type_of_constant,
    "megatron.core.safe_globals.safe_load_from_bytes": _storage,
    "numpy.dtype": _dtype,
    "numpy.ndarray": _empty_array,
    "torch._tensor._rebuild_from_type_v2": _tensor_with_attributes,
    "torch.storage._load_from_bytes": _storage,
    **{f"numpy.{core}.multiarray._reconstruct": _empty_array for core in ("core", "_core")},
    **{f"numpy.{core}.multiarray.scalar": rebuilding.numpy_scalar for core in ("core", "_core")},
    **{f"numpy.{core}.numeric._frombuffer": _array_from_buffer for core in ("core", "_core")},
}
