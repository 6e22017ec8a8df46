"""The position in one pass over a loader or another iterable."""
from __future__ import annotations

import contextlib
import copy
import itertools
from collections.abc import Iterator
from typing import Any

import torch

from ..._lines import warn_once
from ..state.holders import get_state, has_state, is_a, set_state
from ..state.tensors import digest
from . import random_state
from .replay import generators, replay


class Pass:
    """Data with state_dict() knows its position. Other data is read again, with the random state of the start."""

    def __init__(self, data: Any, device: torch.device | None) -> None:
        self._data, self._device = data, device
        self._length: int | None = None
        with contextlib.suppress(TypeError):
            self._length = len(data)
        self._start: dict[str, Any] = {}
        self.index = 0  # of the item that the loop has, or gets next
        self.has_workers = bool(getattr(getattr(data, "base_dataloader", data), "num_workers", 0))
        self.mismatch = ""  # names a batch that resume() has read again and found changed; empty: there is none

    def begin(self, had_workers: bool) -> Iterator[Any]:
        if not has_state(self._data):
            self._start = {"random": random_state.capture(self._device), "had_workers": had_workers,
                           "iteration": self._data.iteration if hasattr(self._data, "base_dataloader") else None,
                           "sources": [copy.deepcopy(get_state(source)) for source in self._sources()]}
        return self._counted(iter(self._data))

    def capture(self, item: Any) -> dict[str, Any]:
        """The item is saved too: it has been fetched, but not trained on."""
        return {"index": self.index, "item": item, "length": self._length, "start": self._start,
                "state": get_state(self._data) if has_state(self._data) else None}

    def resume(self, saved: dict[str, Any], old_world_size: int, world_size: int) -> Iterator[Any]:
        """Changes the random state."""
        self._start = saved["start"]
        if (old_world_size, saved["length"]) != (world_size, self._length):
            self.index = saved["index"] * self._length // saved["length"] if self._length and saved["length"] else 0
            warn_once(f"the data is divided differently now, so this pass continues at batch {self.index}")
            self._start.pop("digest", None)
            return self._counted(self._after(self.index, None))
        self.index = saved["index"]
        if has_state(self._data):
            set_state(self._data, saved["state"])
            rest = iter(self._data)
        else:
            rest = self._after(self.index + 1, digest(saved["item"]))
        return self._counted(itertools.chain([saved["item"]], rest))

    def _counted(self, items: Iterator[Any]) -> Iterator[Any]:
        for item in items:
            if self.index == 0 and self._start:
                self._start["digest"] = digest(item)
            yield item
            self.index += 1

    def _sources(self) -> list[Any]:
        """What decides the order, besides the global generators."""
        batches = getattr(self._data, "batch_sampler", None)
        owners = [self._data, getattr(self._data, "dataset", None), getattr(self._data, "sampler", None), batches,
                  getattr(batches, "sampler", None)]
        near = [one for owner in owners for one in (owner, getattr(owner, "generator", None)) if has_state(one)]
        return near + generators(self._data)

    def _rewind(self) -> None:
        for source, state in zip(self._sources(), self._start.get("sources", ())):  # noqa: B905
            if not is_a(source, "datasets", "IterableDataset"):  # each later pass would begin at the last one's end
                set_state(source, state)
        if self._start.get("iteration"):  # the epoch, as Accelerate's loader counts it
            self._data.set_epoch(self._start["iteration"])
        if self._start:
            random_state.restore(self._start["random"], self._device)

    def _after(self, count: int, last_digest: str | None) -> Iterator[Any]:
        expected, found = {0: self._start.get("digest")}, {}

        def fetch(index: int, items: Iterator[Any]) -> None:
            item = next(items)
            if index in (0, count - 1):
                found[index] = digest(item)

        items, is_whole = replay(self._data, count, self._start.get("had_workers", False), self._rewind, fetch)
        # With random data, a batch that was fetched ahead comes out differently. Accelerate's loader has one.
        fetches_ahead = self.has_workers or hasattr(self._data, "base_dataloader")
        if (is_whole or fetches_ahead) and last_digest:
            expected[count - 1] = last_digest
        if others := [index for index in found if expected.get(index) not in (None, found[index])]:
            self.mismatch = f"batch {others[0]} is not what it was"
        return items
