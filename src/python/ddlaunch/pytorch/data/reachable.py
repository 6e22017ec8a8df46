"""Lists the objects that a data set, a transform or a collate function can reach, to find the state that they hold."""
from __future__ import annotations

import collections
import contextlib
import dis
import functools
import os
import random
import sys
import types
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch

from . import random_state

_MAX_DEPTH = 10
_MAX_OBJECTS = 4096
# A container is assumed to hold samples, and is not searched, if it has more items than this.
_MAX_OBJECT_ITEMS = 256
_MAX_DATA_ITEMS = 16  # This is the limit if its first item is plain data, and not an object such as a transform.
LEAVES = (type(None), int, float, str, bytes, types.ModuleType, torch.Tensor)
_SLOT = types.MemberDescriptorType
_QUEUES = (list, collections.deque)
# The objects of these packages lead to the rest of the process, and hold no state of the data.
_SKIPPED_PACKAGES = ("ddlaunch", "logging", "multiprocessing", "queue", "threading")
_SKIPPED_ATTRIBUTES = ("trainer", "_trainer", "_iterator")


def objects_below(roots: dict[str, Any]) -> dict[str, Any]:
    """Returns `roots` and the objects below them, each under its shortest path, such as "dataset.transforms[2].rng"."""
    return search(roots.items(), members_of, _MAX_OBJECTS)


def search(roots: Iterable[tuple[str, Any]], members: Callable[[Any], Iterable[tuple[str, Any]]],
           max_objects: int) -> dict[str, Any]:
    """Returns the objects that `members` leads to from `roots`, by their paths. The nearest objects come first."""
    found: dict[int, tuple[str, Any]] = {}
    waiting = collections.deque((path, root, 0) for path, root in roots)
    while waiting and len(found) < max_objects:
        path, value, depth = waiting.popleft()
        if id(value) in found:
            continue
        found[id(value)] = path, value
        with contextlib.suppress(Exception):  # Inspecting the program's objects may raise any exception.
            for suffix, member in members(value) if depth < _MAX_DEPTH else ():
                is_empty = type(member) in (dict, collections.OrderedDict, set) and not member
                if not is_empty and not issubclass(type(member), LEAVES):
                    waiting.append((path + suffix, member, depth + 1))
    return dict(found.values())


def generators_among(objects: dict[str, Any], on_gpus_too: bool = False) -> dict[str, Any]:
    """Returns the random generators on the CPU among `objects`, except the global ones, which each snapshot saves."""
    functions = (random.random, getattr(sys.modules.get("numpy.random"), "random", None))
    global_ones = [torch.default_generator, *(getattr(one, "__self__", None) for one in functions)]
    found = {}
    for path, value in objects.items():
        is_own = random_state.is_generator(value) and not any(value is one for one in global_ones)
        if is_own and (on_gpus_too or not isinstance(value, torch.Generator) or value.device.type == "cpu"):
            found[path] = value
    return found


def numbers_of(objects: dict[str, Any]) -> dict[str, float]:
    """Returns the numeric attributes and the lists' lengths of the program's own objects among `objects`, by path.

    Dicts and sets are left out, since those that grow are usually caches.
    """
    numbers = {}
    for path, value in objects.items():
        if _is_of_program(type(value).__module__):
            with contextlib.suppress(Exception):
                attributes = list(vars(value).items())
                numbers.update({f"{path}.{name}": one for name, one in attributes if type(one) in (int, float)})
                numbers.update({f"{path}.{name}": len(one) for name, one in attributes if type(one) in _QUEUES})
    return {path: one for path, one in numbers.items() if one == one}  # noqa: PLR0124 (NaN would look changed)


def members_of(value: Any) -> Iterator[tuple[str, Any]]:
    """Yields an object's attributes, the items of a short container, or a function's closure, with their suffixes.

    In the program's own code, it also yields class attributes and the global variables that a function names. It calls
    no property.
    """
    kind = type(value)
    if kind.__module__.partition(".")[0] in _SKIPPED_PACKAGES or random_state.is_generator(value):
        return
    if issubclass(kind, torch.nn.Module) and next(value.parameters(), None) is not None:
        return  # This is a model, and not a transform.
    if issubclass(kind, (dict, tuple, *_QUEUES)):
        yield from _items(value)
    if kind is types.FunctionType:
        yield from _used_by(value)
    elif kind is functools.partial:
        yield from ((".func", value.func), (".args", value.args), (".keywords", value.keywords))
    elif kind in (types.MethodType, types.BuiltinMethodType, staticmethod, classmethod):
        yield from ((f".{name}", getattr(value, name, None)) for name in ("__self__", "__func__"))
    elif not issubclass(kind, type) or _is_of_program(value.__module__):
        for name, member in list(getattr(value, "__dict__", {}).items()):
            if name not in _SKIPPED_ATTRIBUTES:
                yield f".{name}", member
        slots = (name for one in kind.__mro__ for name, member in vars(one).items() if type(member) is _SLOT)
        if hasattr(kind, "__slots__") and _is_of_program(kind.__module__):
            yield from ((f".{name}", getattr(value, name, None)) for name in slots)
        yield from ((f".({one.__name__})", one) for one in kind.__mro__ if _is_of_program(one.__module__))


def _items(container: Any) -> Iterator[tuple[str, Any]]:
    if 0 < len(container) <= _MAX_OBJECT_ITEMS:
        items = list(dict.items(container) if isinstance(container, dict) else enumerate(container))
        if len(items) <= _MAX_DATA_ITEMS or not issubclass(type(items[0][1]), (*LEAVES, dict, list, tuple)):
            yield from ((f"[{key!r}]", item) for key, item in items if type(key) in (int, str))


def _used_by(function: Any) -> Iterator[tuple[str, Any]]:
    code = function.__code__
    yield ".defaults", function.__defaults__
    if _is_of_program(function.__module__):
        yield from ((f".{name}", function.__globals__.get(name)) for name in _globals_in(code))
    for name, cell in zip(code.co_freevars, function.__closure__ or ()):  # noqa: B905
        yield f".{name}", cell.cell_contents


@functools.lru_cache(maxsize=32768)  # A cache that is smaller than one search never hits.
def _globals_in(code: types.CodeType) -> list[str]:
    names = [one.argval for one in dis.get_instructions(code) if one.opname == "LOAD_GLOBAL"]
    names += [name for one in code.co_consts if isinstance(one, types.CodeType) for name in _globals_in(one)]
    return list(dict.fromkeys(names))


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _is_of_program(module: str) -> bool:
    """Whether a module is the program's own, and not part of Python or of an installed package."""
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    is_installed = "-packages" in file or file.startswith(os.path.dirname(os.__file__))
    return module == "__main__" or (bool(file) and not is_installed and not module.startswith("ddlaunch."))
