"""Reads the batches of a pass again up to a saved position, and takes a shortcut if that would take too long.

Really loading the batches is the only way to restore the random state of the loader's workers, and any other state
hidden in an iterable data set or a wrapper.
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
# After a jump over batches, this many are still loaded. The fetch that jumps has the wrong random state, so it must not
# be the one that loads the last batch, which is compared with the snapshot.
_LOADED_AFTER_A_JUMP = 2


class Shortcut(enum.Enum):
    """The ways to reach a position without loading all batches before it. A jump skips batches by their indices."""

    NONE = enum.auto()
    # A jump loses no state with this loader, so it is taken without trying to load all batches.
    EXACT_JUMP = enum.auto()
    JUMP = enum.auto()
    OWN_STATE = enum.auto()


class Indices:
    """Replaces a loader's batch sampler, so that a replay can skip batches without loading them.

    It yields the index lists from `batches`, except those after batch 0 and before batch `first`. Batch 0 is always
    loaded, since its fetch may draw the epoch's order.
    """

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
    """Replays `count` batches by calling `fetch` with the number of each batch that has to be loaded.

    Returns False if that would take too long and the caller should load the loader's own state instead.
    """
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
        if not loaded:  # Start the clock after the first batch, whose time includes starting the workers.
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
