"""A small sample of a batch, which tells whether the batch is the same when it is read again."""
from __future__ import annotations

import hashlib
import itertools
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from .loader import is_a

_MAX_VALUES = 8
_MAX_ELEMENTS = 128
_MAX_DEPTH = 4


class Fingerprint:
    """Holds a few values from a batch, for comparison with another batch.

    The constructor copies the values, since the program may change the batch in place. It does not wait for the GPU.
    Only the methods that read the values do.
    """

    def __init__(self, batch: Any) -> None:
        self._samples = [_sample(value) for value in itertools.islice(_values(batch, 0), _MAX_VALUES)]
        self._digest = ""

    def digest(self) -> str:
        self._digest = self._digest or hashlib.sha256(repr(self._plain_samples()).encode()).hexdigest()[:16]
        return self._digest

    def shares_array_with(self, other: Fingerprint) -> bool:
        theirs = other._plain_samples()
        return any(isinstance(one, list) and one in theirs for one in self._plain_samples())

    def _plain_samples(self) -> list[Any]:
        return [one.tolist() if isinstance(one, torch.Tensor) else one for one in self._samples]


def _values(batch: Any, depth: int) -> Iterator[Any]:
    if depth == _MAX_DEPTH or not isinstance(batch, (Mapping, list, tuple)):
        yield batch
        return
    # Sort the keys, since keys that come from a set have a different order in each process.
    if isinstance(batch, Mapping):
        batch = [batch[key] for key in sorted(batch, key=str)]
    for item in batch:
        yield from _values(item, depth + 1)


def _sample(value: Any) -> Any:
    if type(value) is torch.Tensor:
        is_plain = value.layout == torch.strided and not (value.is_nested or value.is_quantized or value.is_meta)
        return value.detach().view(-1)[_inside(value.numel())].clone() if is_plain and value.is_contiguous() else None
    if is_a(value, "numpy", "ndarray") and not value.dtype.hasobject:
        return value.flat[_inside(value.size)].tolist()
    if isinstance(value, (str, bytes)):
        return value[_inside(len(value))]
    return value if isinstance(value, (int, float)) else None


def _inside(size: int) -> slice:
    """Returns the slice of a flat array to sample, which begins about 3/7 of the way in.

    That avoids the start and the middle. A row of the batch begins there, often with a fixed prompt or image border.
    """
    first = max(size - _MAX_ELEMENTS, 0) * 3 // 7
    return slice(first, first + _MAX_ELEMENTS)
