"""The position in an epoch's data, for a loader that has no way to tell it.

An epoch is replayed: the random generators get the state that they had at its start, which gives the same order, and
the used batches are dropped. The last fetches, which may have run ahead of the training, get their random state too.
"""
from __future__ import annotations

import contextlib
import copy
import time
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader, IterableDataset

from ..._lines import warn
from ..._progress import heartbeat
from ..trainers.common import replaced
from . import random_state

# Only loading the used batches brings back the random state of a loader's workers. It is given up if it takes longer.
_MAX_REPLAY_SECONDS = 10


def moved(position: dict[str, Any] | None, batch: int) -> dict[str, Any]:
    """The same epoch at another batch. Without a position, the generators are left as they are."""
    if position is None:
        return {"batch": batch, "start": None, "before": {}, "loader": None}
    before = position["before"]
    return position if batch == position["batch"] else {
        "batch": batch, "start": position["start"], "loader": None,
        "before": {number: before[old] for number, old in ((0, 0), (batch, position["batch"])) if old in before}}


def generators(source: Any) -> list[torch.Generator]:
    """Of a loader and its samplers."""
    own = [source.generator] if isinstance(getattr(source, "generator", None), torch.Generator) else []
    inner = (getattr(source, name, None) for name in ("sampler", "batch_sampler"))
    return own + [one for sampler in inner if sampler is not None and sampler is not source
                  for one in generators(sampler)]


class _Indices:
    """A batch sampler that leaves out the batches between batch 0 and `first`, so that they are not loaded."""

    def __init__(self, sampler: Any) -> None:
        self._sampler, self.first, self.left_out = sampler, 0, 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._sampler, name)

    def __len__(self) -> int:
        return len(self._sampler)

    def __iter__(self) -> Iterator[Any]:
        for number, indices in enumerate(self._sampler):
            if 0 < number < self.first:
                self.left_out += 1
            else:
                yield indices


def replay(loader: Any, count: int, had_workers: bool, rewind: Callable[[], None],
           fetch: Callable[[int, Iterator[Any]], Any]) -> tuple[Iterator[Any], bool]:
    """The batches after the first `count`, and whether all of those were loaded, each by `fetch` with its number.

    `rewind` restores what decides the order. The first batch is always loaded, since it may draw the order, and so are
    the last two, since a loader may fetch one ahead.
    """
    base = getattr(loader, "base_dataloader", loader)  # Accelerate wraps the loader
    can_skip = (getattr(type(base), "__iter__", None) is DataLoader.__iter__ and base.batch_sampler is not None
                and not isinstance(base.dataset, IterableDataset) and type(loader).__name__ != "DataLoaderDispatcher")
    indices = _Indices(base.batch_sampler if can_skip else None)
    with replaced(base, "batch_sampler", indices) if can_skip else contextlib.nullcontext():
        if had_workers and getattr(base, "persistent_workers", False):
            iter(base)  # only their start draws a seed
        rewind()
        batches, loaded, began = iter(loader), 0, 0.0
        is_skipping = can_skip and not base.num_workers
        try:
            while (number := loaded + indices.left_out) < count:
                spent = time.monotonic() - began if began else 0
                if can_skip and not is_skipping and spent > 1 and spent * count > _MAX_REPLAY_SECONDS * number:
                    is_skipping = True
                    warn(f"skipping {count} batches without loading them; loader workers will draw other random "
                         "numbers")
                indices.first = count - 2 if is_skipping else 0
                fetch(number, batches)
                heartbeat()
                loaded, began = loaded + 1, began or time.monotonic()
        except StopIteration:
            warn(f"the data has ended after {number} batches, but {count} were done before the restart")
    indices.first = 0  # persistent workers keep this sampler
    return batches, not is_skipping


class Epoch:
    """An iterator over one epoch. Make it just before iter(loader), and then call begin() or resume().

    `depth` is the most fetches that position() is asked to go back. With `is_stateful`, the loader's own state_dict()
    takes the place of a replay.
    """

    def __init__(self, loader: Any, depth: int, is_stateful: bool = False) -> None:
        self._loader, self._depth, self._is_stateful = loader, depth, is_stateful
        self._start = random_state.capture(), [one.get_state() for one in generators(loader)]
        self._before: dict[int, Any] = {}  # the random state before the first fetch and the last ones
        self._states: dict[int, Any] = {}  # likewise the loader's
        self._batches: Iterator[Any] = iter(())
        self.fetches = 0

    def begin(self, batches: Iterator[Any]) -> None:
        self._batches = batches

    def __iter__(self) -> Epoch:
        return self

    def __next__(self) -> Any:
        number = self.fetches
        self.fetches += 1
        if number in self._before:
            random_state.restore(self._before[number])
        else:
            self._before[number] = random_state.capture()
        if self._is_stateful and number > 0 and number not in self._states:
            self._states[number] = copy.deepcopy(self._loader.state_dict())
        if (old := number - self._depth - 1) > 0:
            self._before.pop(old, None)
            self._states.pop(old, None)
        return next(self._batches)

    def position(self, unused: int) -> dict[str, Any] | None:
        """Before the last `unused` fetches. None at the first batch of a stateful loader, whose state is ambiguous."""
        batch = self.fetches - unused
        if self._is_stateful and batch == 0:
            return None
        return {"batch": batch, "start": self._start, "before": dict(self._before), "loader": self._states.get(batch)}

    def resume(self, position: dict[str, Any], is_first_epoch: bool) -> None:
        batch, self._before = position["batch"], dict(position["before"])
        if position["loader"] is not None:
            self._loader.load_state_dict(position["loader"])
            self._batches, self.fetches, self._states = iter(self._loader), batch, {batch: position["loader"]}
            return

        def rewind() -> None:
            if position["start"]:
                self._start = saved_random, generator_states = position["start"]
                random_state.restore(saved_random)
                for generator, state in zip(generators(self._loader), generator_states):  # noqa: B905
                    generator.set_state(state)

        def fetch(number: int, batches: Iterator[Any]) -> None:
            self.fetches, self._batches = number, batches
            next(self)

        self._batches, _ = replay(self._loader, batch, not is_first_epoch, rewind, fetch)
        self.fetches = batch
        self._before = {number: state for number, state in self._before.items() if not 0 < number < batch - 1}
