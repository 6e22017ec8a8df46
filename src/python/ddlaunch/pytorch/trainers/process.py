"""Recognizes the attributes that belong to a process rather than to its training: times, signals and set-ups."""
from __future__ import annotations

import datetime
import functools
import inspect
import re
import signal
import time
from collections.abc import Callable
from typing import Any

from .values import assigned_names

# Snapshots store these names. On Linux, perf_counter() reads the same clock as monotonic().
CLOCKS: dict[str, Callable[[], Any]] = {
    "time": time.time, "time_ns": time.time_ns, "monotonic": time.monotonic, "monotonic_ns": time.monotonic_ns,
    "now": datetime.datetime.now,
    "now_in_utc": lambda: datetime.datetime.now(datetime.timezone.utc)}  # noqa: UP017 (needs Python 3.11)
_CLOCK_FUNCTIONS = {*CLOCKS, "perf_counter", "perf_counter_ns", "default_timer"}
_RUN_AT_EACH_START = {"__init__", "setup", "configure_model", "on_fit_start", "on_train_start", "on_train_begin"}


class Times:
    """Tells a clock's reading from other numbers: it lies between the last snapshot's reading and the present one."""

    def __init__(self) -> None:
        self._known: dict[Any, tuple[Any, str]] = {}  # the last reading that each attribute had, and its clock
        self.on_snapshot()

    def on_snapshot(self) -> None:
        self._since = {name: read() for name, read in CLOCKS.items()}

    def clock_of(self, place: Any, value: Any, is_timed: bool) -> str:
        """Returns the name of the clock whose reading the value is, or an empty text.

        Sums may pass through the small readings of monotonic(), so those also need `is_timed`, from timed_names()."""
        for name, since in self._since.items():
            is_alike = type(value) is type(since) and getattr(value, "tzinfo", None) is getattr(since, "tzinfo", None)
            if is_alike and (is_timed or "monotonic" not in name) and since <= value <= CLOCKS[name]():
                self._known[place] = value, name
        reading, name = self._known.get(place, (None, ""))
        return name if reading is value else ""


@functools.lru_cache(maxsize=256)
def timed_names(kind: Any) -> set[str]:
    """Returns the attributes that a class assigns in methods that also read a clock."""
    timed = [one for one in _methods(kind) if _CLOCK_FUNCTIONS & set(one.__code__.co_names)]
    return set().union(*map(assigned_names, timed))


@functools.lru_cache(maxsize=256)
def names_beside_hooks(kind: Any) -> set[str]:
    """Returns the names in the methods that install a hook during the training. A counter there may decide when."""
    codes = [one.__code__ for one in _methods(kind) if one.__name__ not in _RUN_AT_EACH_START]
    installing = [one for one in codes if any(re.fullmatch(r"register_\w*hook", name) for name in one.co_names)]
    return {name for one in installing for name in one.co_names}


def _methods(kind: Any) -> list[Any]:
    functions = [one for base in kind.__mro__ for one in vars(base).values() if inspect.isfunction(one)]
    return list(filter(inspect.isfunction, map(inspect.unwrap, functions)))


def signalled_names() -> set[str]:
    """Returns the attributes that the handlers of signals assign. Lightning combines several handlers in one object."""
    installed = map(signal.getsignal, signal.valid_signals())
    handlers = [one for handler in installed for one in getattr(handler, "signal_handlers", [handler])]
    return set().union(*(assigned_names(getattr(one, "__func__", one)) for one in handlers))
