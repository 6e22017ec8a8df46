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
        values = list(itertools.islice(_values(batch, 0), _MAX_VALUES))
        self._samples = list(map(_sample, values))
        inner = (one for value in values for one in _values(_attributes_of(value), 0) if _is_array(one))
        self._inner_samples = list(map(_sample, itertools.islice(inner, _MAX_VALUES)))
        self._full_digest = ""

    def digest(self) -> str:
        return _digest(self._samples)

    def full_digest(self) -> str:
        """Returns digest(), followed by a digest of the arrays in the batch's own objects if it has any."""
        if not self._full_digest:
            self._full_digest = self.digest() + (_digest(self._inner_samples) if self._inner_samples else "")
        return self._full_digest

    def shares_array_with(self, other: Fingerprint) -> bool:
        theirs = _plain(other._samples)
        return any(isinstance(one, list) and one in theirs for one in _plain(self._samples))


def _plain(samples: list[Any]) -> list[Any]:
    return [one.tolist() if isinstance(one, torch.Tensor) else one for one in samples]


def _digest(samples: list[Any]) -> str:
    return hashlib.sha256(repr(_plain(samples)).encode()).hexdigest()[:16]


def _is_array(value: Any) -> bool:
    return isinstance(value, torch.Tensor) or is_a(value, "numpy", "ndarray")


def _attributes_of(value: Any) -> Any:
    return () if _is_array(value) or not type(value).__dictoffset__ else vars(value)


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
