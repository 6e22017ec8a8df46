"""The preloader: imports a program's heavy packages once, and forks its workers.

`start` checks the interpreter, then executes the workers' own command line with `server` as its sitecustomize. The
server never returns from there, but each fork does. So it is Python itself that runs the program, with no frame of
ours below it.

The files are embedded in the launcher between triple single quotes. They run on CPython 3.8 and newer.
"""
from __future__ import annotations

import os
from typing import NamedTuple, NoReturn

# A variable that only makes room for a worker's own in /proc/PID/environ.
PADDING = "DDLAUNCH_PRELOAD_PADDING"


class Refusal(Exception):
    """Why workers have to start as usual."""


class Settings(NamedTuple):
    heavy: list[str]
    listed: list[str]  # by --preload
    varying: list[str]  # names of the variables that differ between ranks or rounds
    most: int | None  # so many imports went well before one was refused
    is_module: bool
    target: str
    command: list[str]
    python_path: str | None
    control: int  # the socket to the agent
    archive: int

    @property
    def folder(self) -> str:
        """What Python puts first in sys.path."""
        return os.getcwd() if self.is_module else os.path.dirname(os.path.realpath(self.target))


def read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def variables(block: bytes) -> dict[str, str]:
    entries = (os.fsdecode(entry).partition("=") for entry in block.split(b"\0"))
    return {name: value for name, _, value in entries if name}


def reason(error: BaseException) -> str:
    return (str(error) if isinstance(error, Refusal) else f"{type(error).__name__}: {error}")[:500]


def leave(socket: int, message: str) -> NoReturn:
    """Without exit handlers: those belong to the workers."""
    try:
        os.write(socket, message.encode(errors="replace"))
    finally:
        os._exit(0)
