"""Detects loaders that keep an iterator from one pass to the next instead of starting each pass anew.

A resume finds its position by reading the epoch again from its start, which gives other batches with such a loader.
This module only looks at attributes. It never advances an iterator, and keeps none alive that has worker processes.
"""
from __future__ import annotations

import inspect
import itertools
import weakref
from dataclasses import dataclass
from typing import Any

from torch.utils.data import RandomSampler, SubsetRandomSampler, WeightedRandomSampler

from . import own_state
from .loader import PARTS_IN_WORKERS, Loader, has_state, is_a, members_of


@dataclass(frozen=True)
class Flaw:
    """A reason why a resume can give other batches than an uninterrupted run, with advice for the user."""

    cause: str
    remedy: str
    is_certain: bool = False


UNORDERED = Flaw("the order of the loader's batches depends on the speed of its workers", "set in_order=True")


@dataclass
class _Mark:
    identity: Any  # A value that changes if the iterator is replaced or reset.
    # A count that grows as the iterator is read. It is None if the iterator has no such count and may have been read.
    progress: int | None


class KeptIterators:
    """Detects an iterator inside a loader that continues from an earlier pass.

    Construct it before a pass begins, and call find() once the pass has yielded a batch.
    """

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
            # An unused iterator in a loader without a length is harmless: it may serve a single endless epoch.
            if has_moved and (has_epochs or before.progress != 0):
                owner = type(self._loader.parts[path]).__name__
                return Flaw(f"{owner} keeps its iterator `{name}` from one epoch to the next",
                            "make a new one in each __iter__(), or use a plain DataLoader with persistent workers",
                            is_certain=has_epochs and self._shuffles_ahead())
        return None

    def _shuffles_ahead(self) -> bool:
        """Whether the workers' first tasks make the loader draw an epoch's order while the previous epoch runs."""
        samplers = [part for path, part in self._loader.parts.items() if path.endswith("sampler")]
        kinds = (RandomSampler, SubsetRandomSampler, WeightedRandomSampler)
        is_shuffled = any(isinstance(one, kinds) or getattr(one, "shuffle", None) is True for one in samplers)
        return self._loader.has_workers and is_shuffled


def find_used_iterator(outer: Any, has_given_batches: bool, is_after_look: bool) -> Flaw | None:
    """Returns a Flaw if the loader `outer` is itself an iterator, and has been read before this pass.

    `has_given_batches` says whether an earlier pass has taken batches from it without reaching its end.
    `is_after_look` says that this can only have been a look at a batch, which a resume would make at another place.
    """
    if not _cannot_restart(outer) or has_state(outer):
        return None
    # A new itertools.cycle cannot be told from a used one, so it gets no mark.
    mark = None if isinstance(outer, itertools.cycle) else _mark_of(outer)
    if has_given_batches or (mark and mark.progress != 0):
        return Flaw(f"the {'generator' if inspect.isgenerator(outer) else 'iterator'} in Batches was read before the "
                    "loop began its epoch", "read it only in the loop, or give Batches a loader that starts anew",
                    is_certain=has_given_batches and is_after_look)
    return None


def _cannot_restart(value: Any) -> bool:
    """Whether `value` is an iterator whose __iter__() just returns self, so that it cannot start over."""
    kind = type(value)
    code = getattr(getattr(kind, "__iter__", None), "__code__", None)
    only_returns = not code.co_names if code else kind.__module__ in ("builtins", "itertools")
    return only_returns and hasattr(kind, "__next__")


def _marks_in(loader: Loader) -> dict[tuple[str, str], _Mark]:
    if _cannot_restart(loader.outer) or own_state.keeper(loader) is not None:
        return {}
    marks = {}
    for path, part in loader.parts.items():
        is_in_workers = loader.has_workers and path.startswith(PARTS_IN_WORKERS)
        for name, value in () if is_in_workers or has_state(part) else members_of(part):
            if mark := _mark_of(value):
                marks[path, name] = mark
    return marks


def _mark_of(value: Any) -> _Mark | None:
    """Returns the identity and progress of a generator, a DataLoader iterator or a cycle, and otherwise None.

    Other iterators are ignored, since they may be rewound in place, as a file is by seek().
    """
    if not hasattr(type(value), "__next__"):
        return None
    if inspect.isgenerator(value):
        is_begun = inspect.getgeneratorstate(value) in (inspect.GEN_SUSPENDED, inspect.GEN_RUNNING)
        return _Mark(weakref.ref(value), None if is_begun else 0)
    # With persistent workers, a DataLoader reuses its iterator, so the sampler's iterator identifies the pass.
    if is_a(value, "torch.utils.data.dataloader", "_BaseDataLoaderIter"):
        return _Mark(getattr(value, "_sampler_iter", None), getattr(value, "_num_yielded", 0))
    if isinstance(value, itertools.cycle):
        return _Mark(id(value), None)
    return None
