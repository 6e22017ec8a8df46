"""Looks for a position that a resumed loop keeps outside Batches, and that therefore begins at 0 again."""
from __future__ import annotations

import contextlib

from .instances import instances_of


def likely_cause(epoch: int, index: int, known: frozenset[str]) -> str:
    """Returns a clause for a resume that differs, or "". Call it within the loop's first fetch.

    `known` has the names of the attributes of Batches that the program has read since the load."""
    if index and "index" not in known and _has_new_enumerate():
        return f"enumerate() begins anew, but the epoch goes on at batch {index}; use enumerate(batches, batches.index)"
    if epoch and "epoch" not in known:
        return f"the loop may count its epochs from 0, but epoch {epoch} goes on; use range(batches.epoch, epochs)"
    return ""


def _has_new_enumerate() -> bool:
    """Whether an enumerate() that counts from 0 or 1 is waiting for its first item."""
    for one in instances_of(enumerate):
        with contextlib.suppress(SystemError):  # it is still being made
            source, count = one.__reduce__()[1]
            if count == 0 or (count == 1 and getattr(source, "gi_running", False)):
                return True
    return False
