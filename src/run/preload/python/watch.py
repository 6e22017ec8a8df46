"""Notices when an import asks for something that differs between workers."""
from __future__ import annotations

import os
import random
import sys
import weakref
from collections.abc import Callable
from types import FrameType
from typing import Any, NoReturn

# They go through all variables, to pick their own or to pass them to a short-lived program.
LISTS_VARIABLES = ("tqdm", "platform", "subprocess", "ctypes", "networkx")
# They do not keep the pid, or keep it to notice a fork.
HANDLES_FORKS = ("tempfile", "logging", "multiprocessing", "asyncio", "uuid", "psutil", "filelock")


def asking_package() -> str:
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_globals.get("__name__") in (__name__, "os", "collections.abc", "_collections_abc"):
        frame = frame.f_back
    return str(frame.f_globals.get("__name__")).partition(".")[0] if frame else ""


class Watch:
    """Calls `refuse` at once: with a made-up rank, the import might go on to do harm."""

    def __init__(self, varying: list[str], refuse: Callable[[str], NoReturn]) -> None:
        self.varying = varying
        self.refuse = refuse
        self.originals: list[tuple[Any, str, Any, Any]] = []
        self.unseeded: weakref.WeakSet[random.Random] = weakref.WeakSet()
        self.taken_for_files: set[int] = set()  # streams of which an import has asked whether they are terminals
        for name in varying:
            os.environ.setdefault(name, "0")  # so that a copy of the environment reads it
        for method in ("__getitem__", "__setitem__", "__delitem__"):
            self.observe(type(os.environ), method, self.on_variable)
        for function in ("getpid", "getppid"):
            self.observe(os, function, self.on_pid)
        self.observe(random.Random, "seed", self.on_seed)
        self.observe(os, "isatty", self.taken_for_files.add)
        for number, stream in enumerate((sys.stdin, sys.stdout, sys.stderr)):
            self.observe(stream, "isatty", lambda number=number: self.taken_for_files.add(number))

    def observe(self, owner: Any, name: str, notice: Callable[..., None]) -> None:
        original = getattr(owner, name)

        def observed(*arguments: Any, **keywords: Any) -> Any:
            if self.originals:  # `from os import getpid` keeps this function
                notice(*arguments, **keywords)
            return original(*arguments, **keywords)

        self.originals.append((owner, name, original, observed))
        setattr(owner, name, observed)

    def end(self) -> None:
        while self.originals:
            owner, name, original, observed = self.originals.pop()
            if getattr(owner, name) is observed:
                setattr(owner, name, original)

    def on_variable(self, _environment: object, name: str | bytes, *_value: object) -> None:
        if os.fsdecode(name) in self.varying and asking_package() not in LISTS_VARIABLES:
            self.refuse(f"uses {os.fsdecode(name)}, which differs between workers or rounds")

    def on_pid(self) -> None:
        if asking_package() not in HANDLES_FORKS:
            self.refuse("asks for the process id")

    def on_seed(self, generator: random.Random, a: object = None, version: int = 2) -> None:
        (self.unseeded.add if a is None else self.unseeded.discard)(generator)
