"""Detects objects that a training loop changes in place, such as a reader, a meter or a dict with a counter.

It serves for values that have no fingerprint, because they are not plain data or are too large. Their changes are found
by comparing summaries, made by outline(), which reach down to the members of an object's members.
"""
from __future__ import annotations

import collections
import inspect
import itertools
import random
from collections.abc import Collection
from typing import Any

import torch

_DEPTH = 3
_MAX_MEMBERS = 32  # At most this many members are compared in one object or container.
_MAX_TENSORS = 4  # At most this many parameters are compared in one module.
_MAX_ELEMENTS = 1024  # At most this many elements are compared in one array.
# Objects from these packages are ignored. They only log a training's progress, or matter only within this process.
_NO_STATE = ("tqdm", "rich", "logging", "io", "_io", "contextlib", "threading", "wandb", "tensorboardX", "ddlaunch",
             "torch.utils.tensorboard", "torch.amp.autocast_mode", "torch.profiler")


def outline(value: Any, restored: Collection[int], depth: int = _DEPTH) -> Any:
    """Returns a summary of `value` that differs after most changes to the value.

    `restored` holds the ids of the objects that a snapshot restores. Those objects are left out of the summary.
    """
    try:
        return _outline(value, restored, depth)
    except Exception:  # an odd object, such as a dead proxy or a nested tensor, must not end the training
        return None


def _outline(value: Any, restored: Collection[int], depth: int) -> Any:
    if value is None or isinstance(value, (bool, int, float, str)):
        return repr(value)  # The text is compared instead of the value, because NaN is not equal to itself.
    if id(value) in restored or not depth or has_no_state(value):
        return None
    if isinstance(value, torch.Tensor):
        return _outline_of_tensor(value)
    if isinstance(value, torch.nn.Module):
        own = (one for one in value.parameters() if id(one) not in restored)
        return [_outline_of_tensor(one) for one in itertools.islice(own, _MAX_TENSORS)]
    if isinstance(value, (dict, list, tuple, set, collections.deque)):
        members = value.values() if isinstance(value, dict) else value
        first = [outline(one, restored, depth - 1) for one in list(itertools.islice(members, _MAX_MEMBERS))]
        # The members' identities show an assignment anywhere in a long container, and are quick to read.
        is_long = depth == _DEPTH and len(value) > _MAX_MEMBERS
        return len(value), first, hash(tuple(map(id, members))) if is_long else None
    if isinstance(value, random.Random) or type(value).__module__.startswith("numpy"):
        return _outline_of_numbers(value)
    attributes = list(vars(value).items())[:_MAX_MEMBERS]
    return {name: outline(one, restored, depth - 1) for name, one in attributes}


def has_changed(before: Any, now: Any) -> bool:
    """Whether two results of outline() differ.

    Only attributes that both results have are compared, since an attribute that appears later is usually a cache.
    """
    if isinstance(before, dict) and isinstance(now, dict):
        return any(has_changed(before[name], now[name]) for name in before.keys() & now.keys())
    return bool(before != now)


def has_no_state(value: Any) -> bool:
    if inspect.isroutine(value) or inspect.isclass(value) or inspect.ismodule(value):
        return True
    return f"{type(value).__module__}.".startswith(tuple(f"{name}." for name in _NO_STATE))


def _outline_of_numbers(value: Any) -> Any:
    """Returns a summary of a random generator's state, or of a NumPy array's first elements."""
    if isinstance(value, random.Random):
        return hash(value.getstate())
    if hasattr(value, "flat"):
        return value.flat[:_MAX_ELEMENTS].tobytes()
    return repr(value.bit_generator.state if hasattr(value, "bit_generator") else value.get_state())


def _outline_of_tensor(tensor: torch.Tensor) -> Any:
    """Returns a tensor's version counter and its first element, or None for an unusual kind of tensor.

    The element is included because a write through `.data` does not increment the version counter.
    """
    if type(tensor) not in (torch.Tensor, torch.nn.Parameter) or tensor.layout != torch.strided or tensor.is_meta:
        return None
    version = None if tensor.is_inference() else tensor._version
    return version, repr(tensor.detach()[(0,) * tensor.dim()].item()) if tensor.numel() else None
