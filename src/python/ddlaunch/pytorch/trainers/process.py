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
    "time_s": lambda: int(time.time()), "time_ms": lambda: int(time.time() * 1000),
    "now": datetime.datetime.now,
    "now_in_utc": lambda: datetime.datetime.now(datetime.timezone.utc)}  # noqa: UP017 (needs Python 3.11)
_WEEK = 7 * 24 * 3600
# A deadline may lie this far ahead. The readings of monotonic() are too small to tell a deadline from other numbers.
_MAX_LEADS = {"time": _WEEK, "time_s": _WEEK, "time_ms": _WEEK * 10**3, "time_ns": _WEEK * 10**9,
              "now": datetime.timedelta(seconds=_WEEK), "now_in_utc": datetime.timedelta(seconds=_WEEK)}
_CLOCK_FUNCTIONS = {*CLOCKS, "perf_counter", "perf_counter_ns", "default_timer"}
_RUN_AT_EACH_START = {"__init__", "setup", "configure_model", "on_fit_start", "on_train_start", "on_train_begin"}


class Times:
    """Tells a clock's reading from other numbers: it lies between the last snapshot's reading and the present one."""

    def __init__(self) -> None:
        self._known: dict[Any, tuple[Any, str, Any]] = {}  # each attribute's last reading, with its clock and lead
        self.on_snapshot()

    def on_snapshot(self) -> None:
        self._since = {name: read() for name, read in CLOCKS.items()}

    def clock_of(self, place: Any, value: Any, is_timed: bool) -> tuple[str, Any]:
        """Returns the name of the clock whose reading the value is, or an empty text, and a deadline's lead or None.

        Sums may look like deadlines or readings of monotonic(), so those need `is_timed`, from timed_names()."""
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
