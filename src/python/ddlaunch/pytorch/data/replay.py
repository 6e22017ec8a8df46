"""Reads the batches of a pass again up to a saved position, and tells the user of its progress if that takes long."""
from __future__ import annotations

import time
from collections.abc import Callable

from ..._lines import say
from ..._progress import heartbeat
from .marks import Marks

_SECONDS_BEFORE_FIRST_LINE = 5
_SECONDS_BETWEEN_LINES = 30


def replay(count: int, fetch: Callable[[int], None], marks: Marks, cause: str) -> None:
    """Calls `fetch` with the number of each of the first `count` batches that `marks` does not leave out.

    `cause` says why no more batches can be left out, if that is known.
    """
    loaded, began, next_line = 0, 0.0, float("inf")
    while (number := loaded + marks.left_out) < count:
        if (now := time.monotonic()) > next_line:
            seconds = (now - began) / max(loaded - 1, 1) * (count - number)
            say(f"reading batches again to find the position in the data: {number} of {count} are done, and about "
                f"{seconds:.0f} s are left{cause and '; '}{cause}")
            next_line, cause = now + _SECONDS_BETWEEN_LINES, ""
        fetch(number)
        heartbeat()
        if not loaded:  # Start the clock after the first batch, whose time includes starting the workers.
            began = time.monotonic()
            next_line = began + _SECONDS_BEFORE_FIRST_LINE
        loaded += 1
