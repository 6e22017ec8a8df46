"""Finds the folders that the program lists and never writes to. A new entry in such a folder means that the data has
grown, and so explains steps that differ after a resume.

The audit hook in _program_files.py calls on_listing() and on_write(), in any thread.
"""
from __future__ import annotations

import contextlib
import os
import sys
import time
import zlib
from collections.abc import Callable

from ._notes import LIST, PUT, ask_agent

_MAX_FOLDERS = 1000
# describe() lists the folders once more, and leaves out those that it has not reached after this time.
_MAX_SECONDS = 0.2

_listed: dict[str, None] = {}  # The folders in the order in which the program has listed them first.
_written: set[str] = set()  # The folders in or below which the program has written.
_listeners: list[Callable[[str], None]] = []


def on_listing(folder: str, is_foreign: Callable[[str], bool]) -> None:
    folder = os.path.normpath(folder)
    # Python itself lists the folders from which it imports, and those in which it looks for installed packages.
    if folder in _listed or len(_listed) == _MAX_FOLDERS or sys.path_importer_cache.get(folder):
        return
    if folder not in map(os.path.abspath, sys.path) and not is_foreign(folder):
        _listed[folder] = None
        for listener in _listeners:
            listener(folder)


def on_write(path: str) -> None:
    """Notes that the program creates, changes or removes `path`."""
    path = os.path.normpath(path)
    while path not in _written and (path in _listed or len(_written) < 100 * _MAX_FOLDERS):
        _written.add(path)
        if path in _listed:
            # A restarted program lists the folder before it writes there again, so the agents have to remember this.
            ask_agent(PUT, _note_key(path), "yes")
        path = os.path.dirname(path)


def describe(report: Callable[[str, str], None]) -> None:
    """Calls `report(name, entries)` for each such folder, now and when the program lists another.

    The name contains the launch's id, since a later launch does not know which folders this one has written to.
    """
    launch = ask_agent(LIST, "launch-id")

    def describe_folder(folder: str) -> None:
        if folder not in _written and not ask_agent(LIST, _note_key(folder)):
            with contextlib.suppress(OSError):
                report(f"{launch} {folder}", "".join(f"{name}/" for name in sorted(os.listdir(folder))))

    end = time.monotonic() + _MAX_SECONDS
    for folder in list(_listed):
        if time.monotonic() < end:
            describe_folder(folder)
    _listeners[:] = [describe_folder]


def _note_key(folder: str) -> str:
    return f"written-folder/{zlib.crc32(os.fsencode(folder))}/"
