"""A pass under Trainer or Lightning. They count the epochs themselves, and fetch a step's batches before it begins."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .loader import Loader
from .position import Pass


def moved(position: dict[str, Any] | None, batch: int) -> dict[str, Any]:
    """The same epoch at another batch. Without a position, the generators are left as they are."""
    if position is None:
        return {"batch": batch, "start": {}}
    if batch == position["batch"]:
        return position
    before = position["before"]
    kept = {number: before[old] for number, old in ((0, 0), (batch, position["batch"])) if old in before}
    return {"batch": batch, "start": position["start"], "before": kept}


class Epoch(Pass):
    """Make it just before iter(loader), and then call begin() with that iterator, or resume_at()."""

    def __init__(self, loader: Any, depth: int, is_stateful: bool = False) -> None:
        super().__init__(Loader(loader), depth=depth, uses_own_state=is_stateful)
        self._is_stateful = is_stateful
        self.note_start()

    def position_before(self, unused: int) -> dict[str, Any] | None:
        """Returns None at the first batch of a stateful loader, whose state is ambiguous."""
        if self._is_stateful and self.fetches == unused:
            return None
        return dict(self.position(unused))

    def resume_at(self, position: Any, is_first_epoch: bool, on_mismatch: Callable[[str], None]) -> None:
        begin = position["start"]
        begin = begin(self._loader) if callable(begin) else dict(begin)  # converting an old start needs the loader
        begin.pop("epochs", None)
        position = {**position, "start": begin}
        position.pop("generators", None)  # they are from after the unused fetches
        if position.pop("layout", {}).get("ranks") != self.layout["ranks"]:  # this may be another rank's position
            position.pop("digests", None)
            begin.pop("states", None)
            begin.pop("workers", None)
            begin.pop("inner_workers", None)
        if not is_first_epoch:
            begin.setdefault("workers", [])
        self.resume(position)
        if self.mismatch:
            on_mismatch(self.mismatch)
