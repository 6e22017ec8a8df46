"""Detects a resumed loop that counts its batches or epochs itself, and so starts again from 0.

Such a loop should take its counters from Batches.index and Batches.epoch.
"""
from __future__ import annotations

import contextlib

from .instances import instances_of


def likely_cause(epoch: int, index: int, known: frozenset[str]) -> str:
    """Returns a hint for the user on why a resume may differ from the earlier run, or "" if there is none.

    Call this during the loop's first fetch. `known` says which of the properties "epoch" and "index" of Batches the
    program has read since the load.
    """
    if index and "index" not in known and _has_new_enumerate():
        return f"enumerate() begins anew, but the epoch goes on at batch {index}; use enumerate(batches, batches.index)"
    if epoch and "epoch" not in known:
        return f"the loop may count its epochs from 0, but epoch {epoch} goes on; use range(batches.epoch, epochs)"
    return ""


def _has_new_enumerate() -> bool:
    """Whether an enumerate() that counts from 0 or 1 is waiting for its first item."""
    for one in instances_of(enumerate):
        # __reduce__() raises SystemError for an enumerate object that is still being constructed.
        with contextlib.suppress(SystemError):
            source, count = one.__reduce__()[1]
            if count == 0 or (count == 1 and getattr(source, "gi_running", False)):
                return True
    return False
