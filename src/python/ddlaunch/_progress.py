"""Signs of life, by which the launcher tells which rank hangs, and in what; <ddlaunch/progress.hpp> says more."""
from ._library import library

heartbeat = library.ddl_heartbeat  # without a frame of its own: it is called in each step


def expect_heartbeats(within):
    """The longest time in seconds from now to the next heartbeat(), and between any two after it; None: no limit.

    Heartbeats cover the time outside sections. A heartbeat inside a section restarts that section's timer. Each thread
    has its own limits, so a prefetch thread cannot hide a hang. A missed limit is reported within a second.

    Under run_elastic, limits that were set in a round end with it. One that was set before run_elastic pauses after a
    failure until the next heartbeat.
    """
    library.ddl_expect_heartbeats(round((within or 0) * 1000))


class section:  # noqa: N801  (used like a function)
    """`with ddlaunch.section("load", 30): …` may take 30 s; without a limit, as long as it likes.

    Give local work a shorter limit than the whole step, so that a stuck rank times out before those that wait for it.

    Neither a section nor a heartbeat makes a system call. `ddlaunch status` shows each section's mean time and the
    steps per second, and names a slow rank. It counts a section named "step" as a step, or else a heartbeat, or else
    the most frequent section.
    """

    def __init__(self, name, limit=None):
        self._name, self._limit = name.encode(), round((limit or 0) * 1000)

    def __enter__(self):
        library.ddl_section_enter(self._name, self._limit)

    def __exit__(self, *_):
        library.ddl_section_leave()
