"""Finds iterators that go on from before a pass. A replay needs a loader that begins each pass anew.

It only looks at attributes, and never moves an iterator or keeps one alive that has workers.
"""
from __future__ import annotations

import inspect
import itertools
import weakref
from dataclasses import dataclass
from typing import Any

from . import own_state
from .loader import Loader, has_state, is_a, members_of


@dataclass(frozen=True)
class Flaw:
    """A reason why a resume can give other batches."""

    cause: str
    remedy: str


@dataclass
class _Mark:
    identity: Any  # it differs if the iterator is replaced or reset
    progress: int | None  # it grows when the iterator is read; None: it was begun, but shows no progress


class KeptIterators:
    """Make it before a pass begins, and call find() once the pass has given a batch."""

    def __init__(self, loader: Loader) -> None:
        self._loader = loader
        self._marks = _marks_in(loader)

    def find(self) -> Flaw | None:
        has_epochs = self._loader.length() is not None
        for (path, name), now in _marks_in(self._loader).items():
            before = self._marks.get((path, name))
            if before is None or before.identity != now.identity:
                continue
            has_moved = now.progress is None or now.progress > (before.progress or 0)
            if has_moved and (has_epochs or before.progress != 0):  # a fresh one may serve one endless epoch
                owner = type(self._loader.parts[path]).__name__
                return Flaw(f"{owner} keeps its iterator `{name}` from one epoch to the next",
                            "make a new one in each __iter__(), or use a plain DataLoader with persistent workers")
        return None


def find_used_iterator(outer: Any, has_given_batches: bool) -> Flaw | None:
    """Looks at a loader that is itself an iterator. `has_given_batches` tells of earlier passes that it did not end."""
    if not _cannot_restart(outer) or has_state(outer):
        return None
    mark = None if isinstance(outer, itertools.cycle) else _mark_of(outer)  # a fresh cycle looks like a used one
    if has_given_batches or (mark and mark.progress != 0):
        return Flaw(f"the {'generator' if inspect.isgenerator(outer) else 'iterator'} in Batches was read before the "
                    "loop began its epoch", "read it only in the loop, or give Batches a loader that starts anew")
    return None


def _cannot_restart(value: Any) -> bool:
    """Whether it is an iterator whose __iter__() only returns it."""
    kind = type(value)
    code = getattr(getattr(kind, "__iter__", None), "__code__", None)
    only_returns = not code.co_names if code else kind.__module__ in ("builtins", "itertools")
    return only_returns and hasattr(kind, "__next__")


def _marks_in(loader: Loader) -> dict[tuple[str, str], _Mark]:
    if _cannot_restart(loader.outer) or own_state.keeper(loader) is not None:
        return {}
    marks = {}
    for path, part in loader.parts.items():
        is_in_workers = loader.has_workers and path.startswith(("loader.dataset", "loader.collate_fn"))
        for name, value in () if is_in_workers or has_state(part) else members_of(part):
            if mark := _mark_of(value):
                marks[path, name] = mark
    return marks


def _mark_of(value: Any) -> _Mark | None:
    """Returns None for all but the known kinds of iterators. A file, for one, is often read after a seek()."""
    if not hasattr(type(value), "__next__"):
        return None
    if inspect.isgenerator(value):
        is_begun = inspect.getgeneratorstate(value) in (inspect.GEN_SUSPENDED, inspect.GEN_RUNNING)
        return _Mark(weakref.ref(value), None if is_begun else 0)
    if is_a(value, "torch.utils.data.dataloader", "_BaseDataLoaderIter"):  # persistent workers reset theirs in place
        return _Mark(getattr(value, "_sampler_iter", None), getattr(value, "_num_yielded", 0))
    if isinstance(value, itertools.cycle):
        return _Mark(id(value), None)
    return None
