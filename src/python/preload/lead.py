"""Decides whether a round that begins during the preloader's imports should wait for them, or start fresh."""
from __future__ import annotations

from . import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Container

    from .record import Choice

SLOWDOWN = 1.5  # a watched import takes about a fifth longer than a worker's, and the rest is a margin


class Lead:
    """Compares what the preloader has left to import with what a fresh worker would import, by the recorded times."""

    def __init__(self, choice: Choice, loaded: Container[str]) -> None:
        chosen = {one.name: one.seconds for entry, inner in choice.steps() for one in (entry, *inner)}
        self.missing = {name: seconds for name, seconds in chosen.items() if name not in loaded}
        self.fresh_seconds, self.missing_seconds = sum(chosen.values()), sum(self.missing.values())

    def on_loaded(self, name: str) -> None:
        self.missing_seconds -= self.missing.pop(name, 0)

    def longest_wait(self) -> int:
        """In whole seconds. It is 0 if fresh workers would be ready first."""
        return int(self.fresh_seconds) + 1 if SLOWDOWN * self.missing_seconds < self.fresh_seconds else 0
