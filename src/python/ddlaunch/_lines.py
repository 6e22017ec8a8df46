"""Sends the package's messages about snapshots to the agent, which prints them and writes them to the --events file."""
from __future__ import annotations

import functools
import os
from collections.abc import Iterable

from ._library import library

MAX_NAMES = 8  # A message lists at most this many names.


def say(line: str) -> None:
    """Prints an informational message. Like warn(), this does nothing on ranks other than 0."""
    _tell(line, is_warning=False)


def warn(line: str) -> None:
    _tell(line, is_warning=True)


warn_once = functools.lru_cache(maxsize=None)(warn)


def quoted_names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def some_names(names: list[str]) -> str:
    more = f" and {len(names) - MAX_NAMES} more" if len(names) > MAX_NAMES else ""
    return quoted_names(names[:MAX_NAMES]) + more


def _tell(line: str, is_warning: bool) -> None:
    if os.environ.get("RANK", "0") == "0":
        library.ddl_tell_user(is_warning, f"snapshots: {line}".encode(errors="replace"))
