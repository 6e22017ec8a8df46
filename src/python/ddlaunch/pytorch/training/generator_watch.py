"""Detects the random generators that a loop draws from but has not passed to its Training.

The garbage collector does not list PyTorch's generators, so the search starts at the program's variables. That also
leaves out the generators that libraries keep for themselves, as for the names of temporary files.
"""
from __future__ import annotations

import collections
import contextlib
import inspect
import itertools
import sys
import traceback
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

import torch

from ... import _program_files
from ..attributes.changes import has_no_state
from ..attributes.values import is_our_iterator
from ..data import random_state, reachable
from ..data.loader import is_a

_SEARCH_STEPS = (1, 4, 16, 256, 4096)  # The search runs after these steps, since objects may create generators late.
_EARLY_STEPS = 17  # Generators are compared after each of this many first steps, and later only at snapshots.
_MAX_MEMBERS = 16  # At most this many members of a list or a set are searched, and of a dict 16 times as many.
_MAX_OBJECTS = 20_000  # One search looks at no more objects than this.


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
        self._seen.update({id(one): one for one in random_state.global_generators().values()})
        objects = reachable.search(_variables(), _members_of, _MAX_OBJECTS)
        for path, generator in reachable.generators_among(objects, on_gpus_too=True).items():
            if id(generator) not in self._seen:
                self._seen[id(generator)] = generator
                self._watched[path] = generator, _mark_of(generator)


def _mark_of(generator: Any) -> tuple[int | None, str]:
    """Returns the generator's seed, which only PyTorch's tell, and a checksum of its state."""
    seed = generator.initial_seed() if isinstance(generator, torch.Generator) else None
    with contextlib.suppress(RuntimeError):  # The state of a GPU's generator cannot be read during a graph's capture.
        return seed, random_state.checksum({"": random_state.get_state(generator)})
    return seed, ""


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


def _members_of(value: Any) -> Iterable[tuple[str, Any]]:
    """Returns the members that the search of a data set follows, and those that only a loop's variables have."""
    kind = type(value)
    # A loader's iterator holds the generator of its present order, which a resume draws again.
    if issubclass(kind, reachable.LEAVES) or is_a(value, "torch.utils.data.dataloader", "_BaseDataLoaderIter"):
        return ()
    if issubclass(kind, dict):
        return [(f"[{key!r}]", one) for key, one in itertools.islice(dict.items(value), 16 * _MAX_MEMBERS)]
    if issubclass(kind, (list, tuple, set, collections.deque)):
        return [(f"[{index}]", one) for index, one in enumerate(itertools.islice(value, _MAX_MEMBERS))]
    if kind is types.GeneratorType:
        return () if is_our_iterator(value) else _as_attributes(inspect.getgeneratorlocals(value))
    if issubclass(kind, torch.nn.Module):
        return _as_attributes({**vars(value), **value._modules})
    return () if has_no_state(value) and not callable(value) else reachable.members_of(value)


def _as_attributes(values: dict[str, Any]) -> list[tuple[str, Any]]:
    return [(f".{name}", one) for name, one in values.items()]
