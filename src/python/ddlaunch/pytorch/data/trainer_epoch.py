"""Tracks one pass over the training loader for Hugging Face's Trainer and for Lightning.

Unlike a loop over ddlaunch.Batches, these count the epochs themselves, and fetch a step's batches before the step.
"""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .loader import Loader
from .position import Pass


def moved(position: dict[str, Any] | None, batch: int) -> dict[str, Any]:
    """Returns a position in the same epoch as `position`, but at the index `batch`.

    If `position` is None, the result has no random state, so resuming from it leaves the generators as they are.
    """
    if position is None:
        return {"batch": batch, "start": {}}
    if batch == position["batch"]:
        return position
    before = position["before"]
    kept = {number: before[old] for number, old in ((0, 0), (batch, position["batch"])) if old in before}
    return {"batch": batch, "start": position["start"], "before": kept}


class Epoch(Pass):
    """One epoch of a trainer's loader.

    Construct it just before iter(loader). Then call either begin() or resume_at().
    """

    def __init__(self, loader: Any, depth: int, is_stateful: bool = False) -> None:
        super().__init__(Loader(loader), depth=depth, uses_own_state=is_stateful)
        self._is_stateful = is_stateful
        self.note_start()

    def position_before(self, unused: int) -> dict[str, Any] | None:
        """Returns the position before the last `unused` fetches.

        Returns None if that is the first batch of a loader with state_dict(), whose state is ambiguous at that point.
        """
        if self._is_stateful and self.fetches == unused:
            return None
        return dict(self.position(unused))

    def resume_at(self, position: Any, is_first_epoch: bool, on_mismatch: Callable[[str], None]) -> None:
        begin = position["start"]
        # In a snapshot of an old format, the start is a function that needs the loader to convert itself.
        is_of_old_format = callable(begin)
        begin = begin(self._loader) if is_of_old_format else dict(begin)
        begin.pop("epochs", None)
        position = {**position, "start": begin}
        # At another world size the position may have been saved by another rank, so drop what is specific to a rank.
        ranks = position.pop("layout", {}).get("ranks")
        if ranks != self.layout["ranks"]:
            for key in ("generators", "digests", "marks"):
                position.pop(key, None)
            for key in ("states", "workers", "inner_workers"):
                begin.pop(key, None)
            position["before"] = {number: self._common(one) for number, one in position.get("before", {}).items()}
            position["start"] = begin = self._common(begin)
        if not is_first_epoch:
            begin.setdefault("workers", [])
        self.resume(position, is_repeatable=is_of_old_format or ranks == self.layout["ranks"])
        if self.mismatch:
            on_mismatch(self.mismatch)

    def _common(self, states: dict[str, Any]) -> dict[str, Any]:
        """Returns `states` without the generators deep inside the loader, whose seeds may differ by rank."""
        generators = states.get("generators", {})
        kept = generators.keys() & self._loader.generators.by_path.keys()
        return {**states, "generators": {path: generators[path] for path in kept}}
