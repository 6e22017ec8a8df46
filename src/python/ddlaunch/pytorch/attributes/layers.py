"""Finds the plain data that a training changes in the layers of a model.

The check is cheap enough to run on every layer at each snapshot.
"""
from __future__ import annotations

import contextlib
from typing import Any

from . import values
from .owners import DEEPSPEED_ATTRIBUTE, Place

_SCALARS = {type(None), bool, int, float, str}


class Layer:
    """Detects changes in the attributes of one layer, whose class is the program's or PyTorch's.

    Tensors that the layer keeps outside its state_dict() are never saved.
    """

    def __init__(self, path: str, module: Any, inspector: values.Inspector) -> None:
        self._path, self._module, self._inspector = path, module, inspector
        self._first_marks = {key: self._mark(one) for key, one in self._members().items()}

    def plain_data(self) -> dict[Place, Any]:
        return {Place(self._path, key): one for key, one in self._members().items() if self._is_plain(one)}

    def changes(self) -> tuple[dict[Place, Any], bool]:
        """Returns the plain data that may have changed, and whether another attribute has, such as a tensor cache."""
        plain, has_cache = {}, False
        for key, value in self._members().items():
            is_changed = key not in self._first_marks or self._first_marks[key] != self._mark(value)
            if (is_changed or issubclass(type(value), values.MUTABLE)) and self._is_plain(value):
                plain[Place(self._path, key)] = value
            else:
                has_cache |= is_changed
        return plain, has_cache

    def _members(self) -> dict[str, Any]:
        """Returns the layer's own attributes and non-persistent buffers, by name.

        Booleans are left out, since Accelerate and other libraries set such flags on a model when they prepare it.
        """
        module = self._module
        own = {key for key, one in vars(module).items() if type(one) is not bool}
        own -= values.inherited_names(module.__class__)
        members = {key: vars(module)[key] for key in sorted(own) if not DEEPSPEED_ATTRIBUTE.match(key)}
        return {**members, **{key: module._buffers.get(key) for key in module._non_persistent_buffers_set}}

    def _is_plain(self, value: Any) -> bool:
        parts = self._inspector.parts_of(value)
        if parts is None:
            return self._inspector.is_too_large(value)
        return not values.is_array(value) and values.are_scalars(parts)

    def _mark(self, value: Any) -> Any:
        """Returns a summary that changes when the value, or a tensor in it, is replaced or resized.

        The summary holds no reference to the value, unless that is a scalar.
        """
        if type(value) in _SCALARS:
            return (value,)  # In a tuple, a NaN compares equal to itself, so it does not look changed.
        with contextlib.suppress(Exception):  # An unusual object may raise when it is inspected.
            arrays = [value] if values.is_array(value) else values.arrays_in(self._inspector.parts_of(value) or [])
            length = len(value) if isinstance(value, (*values.MUTABLE, tuple)) else None
            return id(value), length, [(id(one), values.shape_of(one)) for one in arrays]
        return id(value)
