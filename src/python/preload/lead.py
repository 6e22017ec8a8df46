"""Decides whether a round that begins during the preloader's imports should wait for them, or start workers normally.
"""
from __future__ import annotations

from . import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Container

    from .record import Choice

# The preloader's imports are assumed to take this many times as long as a worker's. Tracing makes them about 20%
# slower, and the rest is a safety margin.
SLOWDOWN = 1.5


class Lead:
    """Compares the recorded time of the imports that the preloader has left with that of a normal worker's imports."""

    def __init__(self, choice: Choice, loaded: Container[str]) -> None:
        chosen = {one.name: one.seconds for entry, inner in choice.steps() for one in (entry, *inner)}
        self.missing = {name: seconds for name, seconds in chosen.items() if name not in loaded}
        self.fresh_seconds, self.missing_seconds = sum(chosen.values()), sum(self.missing.values())

    def on_loaded(self, name: str) -> None:
        self.missing_seconds -= self.missing.pop(name, 0)

    def longest_wait(self) -> int:
        """Returns how many seconds a round should wait for the preloader, or 0 if normal workers would start sooner."""
        return int(self.fresh_seconds) + 1 if SLOWDOWN * self.missing_seconds < self.fresh_seconds else 0
