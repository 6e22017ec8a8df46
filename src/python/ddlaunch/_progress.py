"""Signs of life, by which the launcher tells which rank hangs, and in what; <ddlaunch/progress.hpp> says more."""
from ._library import library

heartbeat = library.ddl_heartbeat  # without a frame of its own: it is called in each step


def expect_heartbeats(within):
    """The longest time in seconds from now to the next heartbeat(), and between any two after it; None: no limit."""
    library.ddl_expect_heartbeats(round((within or 0) * 1000))


class section:  # noqa: N801  (used like a function)
    """`with ddlaunch.section("load", 30): …` may take 30 s; without a limit, as long as it likes."""

    def __init__(self, name, limit=None):
        self._name, self._limit = name.encode(), round((limit or 0) * 1000)

    def __enter__(self):
        library.ddl_section_enter(self._name, self._limit)

    def __exit__(self, *_):
        library.ddl_section_leave()
