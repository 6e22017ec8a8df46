"""Writes a worker's imports to the record (record.py). It runs only when Python loads a module."""
from __future__ import annotations

import os
import sys
import time
from _thread import get_ident

from . import (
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

# Besides the imports' own time. Later imports are a small part of a start, and a fork that differs there loses more.
OBSERVED_SECONDS = 120
SECONDS_FOR_A_LIBRARY = 0.01  # a quicker import is not worth a look at the mapped files
IN_A_FUNCTION = 1 << 30  # stands for a line that only a call can have reached


class Observer:
    def __init__(self, settings: Settings, rank: int, known: Container[str] = ()) -> None:
        """`known`: in a fork, the modules that the record has for this rank."""
        self.settings, self.rank, self.known = settings, rank, known
        self.owner: object = os.getpid(), get_ident()
        self.deadline = time.monotonic() + OBSERVED_SECONDS
        self.unwritten_seconds = 0.0
        self.threshold = WORTHWHILE_SECONDS / 10 if known else WORTHWHILE_SECONDS
        self.entries: list[list] = []  # with the fields of record.Entry
        self.stack: list[list] = []  # position in `entries`, when it began, seconds of its imports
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
        """No error of ours may reach the program."""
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
        is_installed, callers, view = self.settings.is_library(place), None, None
        if not self.stack or self.entries[self.stack[-1][0]][0].partition(".")[0] != spec.name.partition(".")[0]:
            callers = self.callers()
            main = namespace(sys.modules.get("__main__")).get("__file__")
            self.patch = self.patch if self.stack else inputs.patch(self.settings)
            changes = inputs.changes(self.settings)
            if self.patch:
                changes[inputs.PATCH] = self.patch
            now = changes, [*map(str, sys.path)], [*map(str, sys.argv[:1])], str(main or "")
            view, self.view = None if now == self.view else now, now
        for file in {*(callers or ()), *(() if is_installed else [place])} - self.program.keys():
            self.program[file] = digest_of(file)
        self.entries.append([str(spec.name), place, view, callers, 0.0, 0])
        if is_installed:
            if not self.stack:
                self.settings.append("news", "+")
            self.stack.append([len(self.entries) - 1, time.monotonic(), 0.0])
        return is_installed

    def callers(self) -> dict[str, int]:
        """The line that each file of the program has reached."""
        lines = {"": IN_A_FUNCTION} if self.known or self.stack else {}
        frame: Any = None if lines else sys._getframe()
        while frame:
            file = frame.f_code.co_filename
            is_main = frame.f_globals.get("__name__") == "__main__"
            if is_main or not (file.startswith("<frozen ") or self.settings.is_library(file)):
                lines.setdefault(file, frame.f_lineno if frame.f_code.co_name == "<module>" else IN_A_FUNCTION)
            frame = frame.f_back
        return lines

    def exit(self, loaded: bool) -> None:
        position, began, inner_seconds = self.stack.pop()
        seconds = time.monotonic() - began
        self.entries[position][-2:] = seconds - inner_seconds if loaded else None, len(self.entries) - position - 1
        if self.threshold and not self.known and self.entries[position][0].partition(".")[0] == "ddlaunch":
            self.threshold += seconds - inner_seconds  # our own package alone is not worth a preloader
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
