"""Recognizes the attributes that describe the process rather than the training, and so must not simply be restored.

They are clock readings, values that signal handlers assign, and counters that decide when a hook is installed.
"""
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

# The clocks whose readings are recognized. Snapshots store these keys. perf_counter() needs no entry, since on Linux it
# reads the same clock as monotonic().
CLOCKS: dict[str, Callable[[], Any]] = {
    "time": time.time, "time_ns": time.time_ns, "monotonic": time.monotonic, "monotonic_ns": time.monotonic_ns,
    "time_s": lambda: int(time.time()), "time_ms": lambda: int(time.time() * 1000),
    "now": datetime.datetime.now,
    "now_in_utc": lambda: datetime.datetime.now(datetime.timezone.utc)}  # noqa: UP017 (needs Python 3.11)
_WEEK = 7 * 24 * 3600
# A value counts as a deadline if it is at most this far ahead of the clock. monotonic() has no entry, since its
# readings are so small that a deadline cannot be told from other numbers.
_MAX_LEADS = {"time": _WEEK, "time_s": _WEEK, "time_ms": _WEEK * 10**3, "time_ns": _WEEK * 10**9,
              "now": datetime.timedelta(seconds=_WEEK), "now_in_utc": datetime.timedelta(seconds=_WEEK)}
_CLOCK_FUNCTIONS = {*CLOCKS, "perf_counter", "perf_counter_ns", "default_timer"}
_RUN_AT_EACH_START = {"__init__", "setup", "configure_model", "on_fit_start", "on_train_start", "on_train_begin"}


class Times:
    """Recognizes attributes that hold a clock reading.

    A value counts as a reading if it lies between the clock's value at the last snapshot and its value now.
    """

    def __init__(self) -> None:
        # For each attribute, this has its last recognized reading, the clock's name, and the time left if it is a
        # deadline.
        self._known: dict[Any, tuple[Any, str, Any]] = {}
        self.on_snapshot()

    def on_snapshot(self) -> None:
        self._since = {name: read() for name, read in CLOCKS.items()}

    def clock_of(self, place: Any, value: Any, is_timed: bool) -> tuple[str, Any]:
        """Returns the name of the clock that `value` was read from, and the time left if `value` is a deadline.

        The name is "" if the value is no reading, and the time left is None if it is no deadline. An ordinary sum can
        look like a deadline or a reading of monotonic(). So those two are recognized only with `is_timed`, which says
        that the attribute is in timed_names().
        """
        for name, since in self._since.items():
            is_alike = type(value) is type(since) and getattr(value, "tzinfo", None) is getattr(since, "tzinfo", None)
            if is_alike and (is_timed or "monotonic" not in name) and since <= value:
                if value <= (now := CLOCKS[name]()):
                    self._known[place] = value, name, None
                elif is_timed and name in _MAX_LEADS and value <= now + _MAX_LEADS[name]:
                    self._known[place] = value, name, value - since
        reading, name, lead = self._known.get(place, (None, "", None))
        return (name, lead) if reading is value else ("", None)


@functools.lru_cache(maxsize=256)
def timed_names(kind: Any) -> set[str]:
    """Returns the attributes that a class assigns in methods that also read a clock."""
    timed = [one for one in _methods(kind) if _CLOCK_FUNCTIONS & set(one.__code__.co_names)]
    return set().union(*map(assigned_names, timed))


@functools.lru_cache(maxsize=256)
def names_beside_hooks(kind: Any) -> set[str]:
    """Returns the names used by those methods of a class that install a PyTorch hook during the training.

    A counter among these names may decide when the hook is installed. Restoring it would skip the installation.
    """
    codes = [one.__code__ for one in _methods(kind) if one.__name__ not in _RUN_AT_EACH_START]
    installing = [one for one in codes if any(re.fullmatch(r"register_\w*hook", name) for name in one.co_names)]
    return {name for one in installing for name in one.co_names}


def _methods(kind: Any) -> list[Any]:
    functions = [one for base in kind.__mro__ for one in vars(base).values() if inspect.isfunction(one)]
    return list(filter(inspect.isfunction, map(inspect.unwrap, functions)))


def signalled_names() -> set[str]:
    """Returns the names of the attributes that the installed signal handlers assign.

    Lightning combines several handlers in one object, whose `signal_handlers` are examined one by one.
    """
    installed = map(signal.getsignal, signal.valid_signals())
    handlers = [one for handler in installed for one in getattr(handler, "signal_handlers", [handler])]
    return set().union(*(assigned_names(getattr(one, "__func__", one)) for one in handlers))
