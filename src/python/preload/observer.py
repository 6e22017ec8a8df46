"""Records a worker's imports in the file that record.py reads. Its code runs only while Python loads a module."""
from __future__ import annotations

import os
import sys
import time
from _thread import get_ident

from . import (
    FRAMEWORKS,
    TYPE_CHECKING,
    WORTHWHILE_SECONDS,
    Settings,
    digest_of,
    inputs,
    is_standard,
    machinery,
    mapped_files,
    namespace,
    place_of,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Container
    from typing import Any

# Imports are recorded for this long after the start, not counting the time of the imports themselves. Later imports are
# a small part of the start-up time, and a forked worker that fails its checks that late loses more work.
OBSERVED_SECONDS = 120
SECONDS_FOR_A_LIBRARY = 0.01  # The mapped shared libraries are recorded only after imports that took longer than this.


class Observer:
    def __init__(self, settings: Settings, rank: int, known: Container[str] = ()) -> None:
        """`known` is given in a forked worker, and names the modules that the record already has for this rank."""
        self.settings, self.rank, self.known = settings, rank, known
        self.owner: object = os.getpid(), get_ident()
        self.deadline = time.monotonic() + OBSERVED_SECONDS
        self.unwritten_seconds = 0.0
        self.threshold = WORTHWHILE_SECONDS / 10 if known else WORTHWHILE_SECONDS
        # The imports that are not yet written to the record. Each is a list of the arguments of record.Entry.
        self.entries: list[list] = []
        # For each import in progress, this has its index in `entries`, its start time, and the seconds spent in nested
        # imports.
        self.stack: list[list] = []
        self.view: object = None
        self.patch = ""
        self.program: dict[str, bytes] = {}
        self.original = machinery["_load_unlocked"]
        machinery["_load_unlocked"] = self.load

    def stop(self) -> None:
        self.owner = None
        if machinery["_load_unlocked"] == self.load:
            machinery["_load_unlocked"] = self.original

    def attempt(self, function: Callable, argument: object) -> bool:
        """Calls `function` if this is the observed thread. An error stops the observer, and never reaches the program.
        """
        try:
            return self.owner == (os.getpid(), get_ident()) and bool(function(argument))
        except Exception:
            self.stop()
            self.settings.append("news", "-")
            return False

    def load(self, spec: Any) -> Any:
        is_on_stack, loaded = self.attempt(self.enter, spec), False
        try:
            module, loaded = self.original(spec), True
            return module
        finally:
            if is_on_stack:
                self.attempt(self.exit, loaded)

    def enter(self, spec: Any) -> bool:
        if not self.stack and time.monotonic() > self.deadline:
            self.stop()
            return False
        place = place_of(spec)
        if not place or is_standard(place) or spec.name in self.known:
            return False
        is_installed, main, view = self.settings.is_library(place), None, None
        package = spec.name.partition(".")[0]
        if not self.stack or self.entries[self.stack[-1][0]][0].partition(".")[0] != package:
            main = namespace(sys.modules.get("__main__")).get("__file__")
            if package in FRAMEWORKS and not self.is_inside_framework():
                self.patch = inputs.patch()
            changes = inputs.changes(self.settings)
            if self.patch:
                changes[inputs.PATCH] = self.patch
            now = changes, [*map(str, sys.path)], [*map(str, sys.argv[:1])], str(main or "")
            view, self.view = None if now == self.view else now, now
        for file in {*([str(main)] if main else ()), *(() if is_installed else [place])} - self.program.keys():
            self.program[file] = digest_of(file)
        self.entries.append([str(spec.name), place, view, 0.0, 0])
        if is_installed:
            if not self.stack:
                self.settings.append("news", "+")
            self.stack.append([len(self.entries) - 1, time.monotonic(), 0.0])
        return is_installed

    def is_inside_framework(self) -> bool:
        return any(self.entries[position][0].partition(".")[0] in FRAMEWORKS for position, *_ in self.stack)

    def exit(self, loaded: bool) -> None:
        position, began, inner_seconds = self.stack.pop()
        seconds = time.monotonic() - began
        self.entries[position][-2:] = seconds - inner_seconds if loaded else None, len(self.entries) - position - 1
        if self.threshold and not self.known and self.entries[position][0].partition(".")[0] == "ddlaunch":
            # Importing ddlaunch does not count toward the threshold, since that alone is not worth a preloader.
            self.threshold += seconds - inner_seconds
        if self.stack:
            self.stack[-1][2] += seconds
            return
        self.deadline += seconds
        self.unwritten_seconds += seconds
        if self.unwritten_seconds >= self.threshold:
            mapped = mapped_files() if self.unwritten_seconds > SECONDS_FOR_A_LIBRARY else ()
            libraries = [file for file in mapped if "/lib" in file[file.rindex("/"):]]
            self.settings.append("record", ascii(("loaded", self.rank, self.entries, self.program, libraries)))
            self.entries, self.program, self.unwritten_seconds, self.threshold = [], {}, 0, 0
        self.settings.append("news", "-")
