"""Tracks one pass over the data for resumable(), whose snapshots fall between fetching a batch and training on it."""
from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

import torch
from torch.utils.data import RandomSampler, SubsetRandomSampler, WeightedRandomSampler

from ...._lines import warn_once
from ...data import resize
from ...data.loader import Loader
from ...data.position import Pass, Position, describe, index_of, skipping
from ...data.start import PassStart
from ...refusal import refuse
from ..release_0_3.positions import loop_position


def fixed_size_cause(data: Any) -> str | None:
    """Returns the reason why a position in `data` can be restored only at the current world size, or None.

    Data with a length can always be restored, since it can at least continue at the same fraction of its epoch.
    """
    loader = Loader(data)
    return resize.obstacle(loader) if loader.length() is None else None


class LoopPass:
    def __init__(self, data: Any, device: torch.device | None) -> None:
        self._loader = Loader(data)
        self._pass = Pass(self._loader, device)
        self.index = 0  # the index of the first item that the loop gets
        self.has_workers = self._loader.has_workers

    @property
    def mismatch(self) -> str:
        return self._pass.mismatch

    def begin(self, skipped: int = 0) -> Iterator[Any]:
        if skipped:
            self._pass.resume(skipping(skipped))
        else:
            self._pass.begin()
        return self._pass

    def capture(self, item: Any) -> dict[str, Any]:
        """Returns the data position to save, together with the batch `item` that has just been fetched.

        The batch must be saved, because the loader has already moved past it and cannot go back.
        """
        return {"item": item, "after": self._pass.position()}

    def resume(self, saved: dict[str, Any], old_world_size: int, world_size: int) -> Iterator[Any]:
        """Returns the remaining items of the saved pass, and sets `index`. Changes the global random state."""
        loader, current = self._loader, self._pass
        after = saved["after"] if "after" in saved else loop_position(loader, saved)
        before = after.copy()
        before["batch"] -= 1
        if old_world_size == world_size and not self._has_other_batches(after):
            current.resume(after)
            self.index = index_of(before)
            if "sampler" in current.start:
                loader.sampler.seek(resize.sampler_position(loader, current.start, current.layout, before["batch"]))
            return itertools.chain([saved["item"]], current)
        resize.announce_global_batch(loader, before)
        current.resume(resize.carried_over(loader, before) or self._at_the_same_share(before, old_world_size))
        self.index = current.index
        return current

    def _has_other_batches(self, position: Position) -> bool:
        # The lengths are not compared for ddlaunch's Sampler, whose length counts only the rest of the epoch.
        has_other_length = not self._loader.sampler and position["layout"]["length"] != self._loader.length()
        return has_other_length or resize.is_divided_differently(self._loader, position)

    def _at_the_same_share(self, position: Position, old_world_size: int) -> Position:
        layout, begin = describe(self._loader), position["start"].copy()
        length, old_length = layout["length"], position["layout"]["length"]
        if length is None or not old_length:
            refuse("resumable()",
                   f"the position in data without a length holds only for world size {old_world_size} and the batch "
                   "size that it had; launch with those, or start anew with --resume=never")
        batch = index_of(position) * length // old_length
        warn_once(f"the data is divided differently now, so this pass continues at batch {batch}; an unknown sampler "
                  "may repeat or miss samples")
        if layout["rank"] >= old_world_size:
            begin.pop("inner_workers", None)
            if "workers" in begin:
                begin["workers"] = []
            sampler = getattr(self._loader.batch_sampler, "sampler", None)
            if type(sampler) in (RandomSampler, SubsetRandomSampler, WeightedRandomSampler):
                # The saved generator states are dropped, or this new rank would shuffle in the same order as an old
                # rank.
                begin = PassStart(epochs=begin.get("epochs", {}))
                self._loader.generators.branch(position.get("generators", {}), batch)
        return Position(batch=batch, start=begin)
