"""Reads the batches of a pass again up to a position, and decides when that takes too long.

Only loading them brings back the random state of workers, and whatever else a stream or a wrapper keeps to itself.
"""
from __future__ import annotations

import enum
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ..._lines import say, warn
from ..._progress import heartbeat

_MAX_SECONDS = 10
_SECONDS_FOR_AN_ESTIMATE = 1
# The fetch that jumps has the wrong random state. So it must not load the last batch, which is compared.
_LOADED_AFTER_A_JUMP = 2


class Shortcut(enum.Enum):
    """What can take the place of loading all batches."""

    NONE = enum.auto()
    EXACT_JUMP = enum.auto()  # leaving out indices loses nothing, so it is done at once
    JUMP = enum.auto()
    OWN_STATE = enum.auto()


class Indices:
    """Stands in for a batch sampler. Gives `batches`, without those between batch 0 and `first`.

    Batch 0 is always loaded, since its fetch may draw the order."""

    def __init__(self, batch_sampler: Any, batches: Callable[[], Iterable[Any]]) -> None:
        self._batch_sampler, self._batches = batch_sampler, batches
        self.first = self.left_out = 0
        self.was_read = False

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("_batch_sampler"), name)

    def __len__(self) -> int:
        return len(self._batch_sampler)

    def __iter__(self) -> Iterator[Any]:
        self.was_read = True
        return self._wanted(enumerate(self._batches()))

    def _wanted(self, numbered: Iterator[tuple[int, Any]]) -> Iterator[Any]:
        for number, indices in numbered:
            if 0 < number < self.first:
                self.left_out += 1
            else:
                yield indices


def replay(count: int, fetch: Callable[[int], None], indices: Indices, shortcut: Shortcut) -> bool:
    """Calls `fetch` with the number of each batch to load. False: it has given up in favour of the own state."""
    is_decided = shortcut is Shortcut.EXACT_JUMP
    if is_decided:
        indices.first = count - _LOADED_AFTER_A_JUMP
    loaded, began, is_announced = 0, 0.0, False
    while (number := loaded + indices.left_out) < count:
        spent = time.monotonic() - began if loaded else 0
        if spent > _SECONDS_FOR_AN_ESTIMATE and not is_decided:
            seconds = spent * count / number
            is_decided = seconds > _MAX_SECONDS
            if is_decided:
                warn(f"reading {count} batches again takes about {seconds:.0f} s; {_CONSEQUENCES[shortcut]}")
                if shortcut is Shortcut.OWN_STATE:
                    return False
                indices.first = count - _LOADED_AFTER_A_JUMP
            elif not is_announced:
                is_announced = True
                say(f"reading {count} batches again to find the position in the data")
        fetch(number)
        heartbeat()
        if not loaded:  # the first batch also waits for the workers' start
            began = time.monotonic()
        loaded += 1
    return True


_CONSEQUENCES = {
    Shortcut.NONE: "the job waits for that, since this loader cannot jump. To go on at once, give its data set "
                   "state_dict() and load_state_dict(), and load it with torchdata's StatefulDataLoader",
    Shortcut.JUMP: "the job skips them without loading them, so loader workers will draw other random numbers",
    Shortcut.OWN_STATE: "the job uses the data's state_dict() instead, which may lack the workers' random numbers and "
                        "the samples in a shuffle buffer",
}
