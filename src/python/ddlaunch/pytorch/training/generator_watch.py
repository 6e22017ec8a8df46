"""Detects the random generators that a loop draws from but has not passed to its Training.

The garbage collector does not list PyTorch's generators, so the search starts at the program's variables. That also
leaves out the generators that libraries keep for themselves, as for the names of temporary files.
"""
from __future__ import annotations

import collections
import contextlib
import functools
import inspect
import itertools
import random
import sys
import traceback
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

import torch

from ... import _program_files
from ..attributes.changes import has_no_state
from ..attributes.owners import slots_of
from ..attributes.values import is_our_iterator
from ..data import random_state
from ..data.loader import is_a
from ..state.classes import is_in_standard_library, is_installed

_SEARCH_STEPS = (1, 4, 16, 256, 4096)  # The search runs after these steps, since objects may create generators late.
_EARLY_STEPS = 17  # Generators are compared after each of this many first steps, and later only at snapshots.
_MAX_MEMBERS = 16  # At most this many members of a list or a set are searched, and of a dict 16 times as many.
_MAX_VALUES = 50_000  # One search looks at about this many values.
_LEAVES = (type(None), bool, int, float, str, bytes, torch.Tensor, types.ModuleType)


class GeneratorWatch:
    """Finds the generators outside the saved state whose state changes during the training.

    `find_held` is a slow function that returns the ids of all objects inside the saved state.
    """

    def __init__(self, find_held: Callable[[], Collection[int]]) -> None:
        self._find_held = find_held
        # Each generator that has not been reported, with the result of _mark_of(), by its path.
        self._watched: dict[str, tuple[Any, Any]] = {}
        self._seen: dict[int, Any] = {}

    def after_step(self, step: int) -> list[str]:
        """Returns the paths of the generators that have been found changed. `step` is 1 after the first step."""
        changed = self.find_changed() if step <= _EARLY_STEPS else []
        if step in _SEARCH_STEPS:
            with contextlib.suppress(Exception):  # Any object of the program may raise when it is inspected.
                self._search()
        return changed

    def find_changed(self) -> list[str]:
        """Returns the paths of the unnamed generators that have been drawn from since the last comparison."""
        changed = {}
        for path, (generator, (seed, state)) in self._watched.items():
            new_seed, new_state = mark = _mark_of(generator)
            self._watched[path] = generator, mark
            # A generator that the program has seeded anew, as it may in each step, has carried no state along.
            if new_state != state and new_seed == seed:
                changed[path] = generator
        held = self._find_held() if changed else ()
        for path in changed:
            del self._watched[path]
        return [path for path, generator in changed.items() if id(generator) not in held]

    def _search(self) -> None:
        self._seen.update({id(one): one for one in _global_generators()})
        for path, generator in _reachable_generators():
            if id(generator) not in self._seen:
                self._seen[id(generator)] = generator
                self._watched[path] = generator, _mark_of(generator)


def _mark_of(generator: Any) -> tuple[int | None, str]:
    """Returns the generator's seed, which only PyTorch's tell, and a checksum of its state."""
    seed = generator.initial_seed() if isinstance(generator, torch.Generator) else None
    with contextlib.suppress(RuntimeError):  # The state of a GPU's generator cannot be read during a graph's capture.
        return seed, random_state.checksum({"": random_state.get_state(generator)})
    return seed, ""


def _global_generators() -> list[Any]:
    """Returns the objects behind the generators that each snapshot saves."""
    methods = [random.random, getattr(sys.modules.get("numpy.random"), "rand", None)]
    return [*(getattr(one, "__self__", None) for one in methods), *random_state.global_generators().values()]


def _reachable_generators() -> Iterator[tuple[str, Any]]:
    """Yields each generator that the program's variables lead to, with the shortest path to it."""
    waiting = collections.deque(_variables())
    seen: dict[int, Any] = {}
    budget = _MAX_VALUES
    while waiting:
        path, value = waiting.popleft()
        if id(value) in seen:
            continue
        seen[id(value)] = value
        with contextlib.suppress(Exception):  # Any object of the program may raise when it is inspected.
            if random_state.is_generator(value):
                yield path, value
                continue
            members = list(_members_of(value)) if budget > 0 else []
            budget -= len(members)
            waiting += [(f"{path}.{key}", one) for key, one in members if not issubclass(type(one), _LEAVES)]


def variables_of_frames() -> Iterator[dict[str, Any]]:
    """Yields the global and local variables of each of the program's functions that is running, innermost first."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if frame.f_globals.get("__name__", "").startswith("ddlaunch."):
            continue
        local = frame.f_locals
        variables = {**frame.f_globals, **local}
        # Before Python 3.13, the frame keeps this copy of its variables, which would keep a deleted model alive. Empty
        # it, unless the program has it too, from locals().
        if frame.f_code.co_flags & inspect.CO_OPTIMIZED and type(local) is dict and sys.getrefcount(local) <= 3:
            local.clear()
        yield variables


def _variables() -> Iterator[tuple[str, Any]]:
    """Yields the variables of the functions that are running, and the global variables of the program's modules."""
    for variables in variables_of_frames():
        yield from variables.items()
    for module in _program_files.own_modules().keys() & sys.modules.keys():
        yield from ((f"{module}.{name}", one) for name, one in vars(sys.modules[module]).copy().items())


def _members_of(value: Any) -> Iterable[tuple[Any, Any]]:
    kind = type(value)
    # A loader's iterator holds the generator of its present order, which a resume draws again.
    if issubclass(kind, _LEAVES) or is_a(value, "torch.utils.data.dataloader", "_BaseDataLoaderIter"):
        return ()
    if issubclass(kind, dict):
        return itertools.islice(dict.items(value), 16 * _MAX_MEMBERS)
    if issubclass(kind, (list, tuple, set, collections.deque)):
        return enumerate(itertools.islice(value, _MAX_MEMBERS))
    if issubclass(kind, type):
        return () if is_installed(value) else vars(value).items()
    if kind is functools.partial:
        return [("func", value.func), *enumerate(value.args), *value.keywords.items()]
    if kind is types.FunctionType:
        cells = [one.cell_contents for one in value.__closure__ or ()]
        return [*zip(value.__code__.co_freevars, cells), *enumerate(value.__defaults__ or ())]  # noqa: B905
    if kind is types.GeneratorType:
        return () if is_our_iterator(value) else inspect.getgeneratorlocals(value).items()
    if inspect.isroutine(value):
        return [("__self__", getattr(value, "__self__", None))]
    is_library = is_in_standard_library(kind) and kind is not types.SimpleNamespace and kind.__module__ != "__main__"
    if is_library or has_no_state(value):
        return ()
    members = {**getattr(value, "__dict__", {}), **{name: getattr(value, name, None) for name in slots_of(kind)}}
    if isinstance(value, torch.nn.Module):
        # The layers are listed as members, and the empty tables of hooks are left out, which saves most of the time.
        members = {**{name: one for name, one in members.items() if not isinstance(one, dict) or one}, **value._modules}
    return members.items()
