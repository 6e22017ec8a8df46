"""Keeps a growing list of log entries in snapshots."""
from __future__ import annotations

import io
import pickle
from typing import Any

import torch

from ..state.permits import Permits
from ..state.unpickling import Unpickler

_LOGS_PER_BLOCK = 100


class History:
    """Serializes a growing list of log entries for snapshots.

    Older entries are pickled only once and cached as bytes, so that each snapshot merely copies those bytes.
    """

    def __init__(self, permits: Permits) -> None:
        self._permits = permits
        self._blocks, self._count, self._last = bytearray(), 0, None

    def capture(self, entries: list[Any]) -> dict[str, Any]:
        if self._count and (len(entries) < self._count or entries[self._count - 1] is not self._last):
            self._blocks, self._count = bytearray(), 0  # The program has removed entries, so the cache is invalid.
        if len(entries) - self._count > 2 * _LOGS_PER_BLOCK:
            # The newest entries are not cached, since a callback may still edit them.
            block = entries[self._count:-_LOGS_PER_BLOCK]
            # Build a new buffer rather than append, since a snapshot may still be reading the old buffer.
            self._blocks = self._blocks + self._pickle(block)
            self._count, self._last = self._count + len(block), block[-1]
        older = torch.frombuffer(self._blocks, dtype=torch.uint8) if self._blocks else None
        return {"older": older, "newest": self._pickle(entries[self._count:])}

    @staticmethod
    def pickles_of(kept: dict[str, Any]) -> bytes:
        """Returns the pickles in a result of capture(), one after the other."""
        older = b"" if kept["older"] is None else kept["older"].cpu().numpy().tobytes()
        return bytes(older + kept["newest"])

    def entries_of(self, kept: dict[str, Any]) -> list[Any]:
        data = self.pickles_of(kept)
        file, entries = io.BytesIO(data), []
        while file.tell() < len(data):
            entries += Unpickler(file, self._permits, {}).load()
        return entries

    def _pickle(self, entries: list[Any]) -> bytes:
        data = pickle.dumps(entries)
        self._permits.warn_if_refused("the trainer's logs", data)
        return data
