"""The preloader: imports a program's installed packages once, and forks the workers of later rounds.

    observer   in a worker: writes to the record which modules it loads, and under which variables
    record     chooses from that what to preload: the program's opening imports, and known frameworks
    library    imports those, with a log of what each read and did, and refuses what a fork cannot share
    lead       tells whether a round should wait for those imports
    server     forks
    replay     in a fork: hands out a module when the program imports it, after checking its log
    recorder   in any worker of a job with --hang-timeout: dumps PyTorch's flight recorder on request

All begin in `sitecustomize`, under the workers' own command line. The server never returns from there, but each fork
does. So it is Python itself that runs the program, with no frame of ours below it.

The code runs on CPython 3.8 and newer. It adds no audit hook, because Python cannot remove one.
"""
from __future__ import annotations

import _imp
import os
import sys
from _io import FileIO  # the program may have replaced open()

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

# Tells sitecustomize what this process is: a local rank to observe, or "server" with its arguments.
ROLE = "DDLAUNCH_PRELOAD_ROLE"
# A variable that only makes room for a worker's own in /proc/PID/environ.
PADDING = "DDLAUNCH_PRELOAD_PADDING"
STANDARD_LIBRARY = os.path.dirname(os.__file__) + "/"
FILE_LOADERS = ("SourceFileLoader", "SourcelessFileLoader", "ExtensionFileLoader")
# These are preloaded, with what they import, even behind other statements of the program.
FRAMEWORKS = ("torch", "numpy", "scipy", "pandas", "transformers", "datasets", "accelerate")
# Imports that take less are not worth a preloader.
WORTHWHILE_SECONDS = 0.5

# The namespace of Python's import machinery, whose functions we wrap.
machinery = vars(sys.modules["_frozen_importlib"])


class Refusal(Exception):
    """Why workers have to start as usual."""


class Settings:
    """What the agent has written into its folder (preloader.cpp), and how this Python was started."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        listed, varying, observers, kind, self.target, *self.command = os.fsdecode(
            read(f"{folder}/settings")).split("\0")
        self.listed = listed.split(",") if listed else []  # by --preload
        self.varying = varying.split(",")  # names of the variables that differ between ranks or rounds
        self.observers = int(observers)  # the first local ranks
        self.is_module = kind == "module"
        self.installed = tuple(entry + "/" for entry in sys.path if entry.endswith(("site-packages", "dist-packages")))
        self.libraries = self.installed + ddlaunch_folders()
        self.note_start()

    def note_start(self) -> None:
        self.environment, self.arguments, self.directory = dict(os.environb), sys.argv[1:], os.getcwd()
        self.cpus = os.sched_getaffinity(0)

    def is_library(self, place: str) -> bool:
        """Whether a file or folder belongs to Python, an installed package or ddlaunch, and not to the program."""
        return (place + "/").startswith(self.libraries) or is_standard(place + "/")

    def append(self, name: str, text: str) -> None:
        """A line for the file "record" or "excluded", or for the pipe "news". A failure costs only speed."""
        try:
            flags = os.O_WRONLY | os.O_APPEND | os.O_NONBLOCK | (os.O_CREAT if name == "excluded" else 0)
            with FileIO(os.open(f"{self.folder}/{name}", flags, 0o600), "w") as file:
                file.write(text.replace("\n", " ").encode(errors="replace") + b"\n")
        except OSError:
            return


def ddlaunch_folders() -> tuple[str, ...]:
    """Where ddlaunch's Python package is found. --snapshots and PYTHONPATH can name places outside site-packages."""
    folders = [f"{entry}/ddlaunch/" for entry in sys.path]
    if hook := os.environ.get("DDLAUNCH_HOOK"):
        folders.append(os.path.dirname(hook) + "/")
    return tuple(folder for folder in folders if os.path.isfile(folder + "_trainer_hook.py"))


def is_standard(place: str) -> bool:
    is_file = place.startswith(STANDARD_LIBRARY) and "-packages/" not in place
    return is_file or place.startswith(("built-in", "frozen"))


def place_of(spec: Any) -> str:
    """The file of a module, or the first folder of a namespace package. Empty if it has neither."""
    if getattr(spec, "has_location", False) and type(spec.loader).__name__ not in FILE_LOADERS:
        return "an import hook"
    origin = getattr(spec, "origin", None)
    if isinstance(origin, str) and origin != "namespace":
        return origin
    return next(iter(getattr(spec, "submodule_search_locations", None) or ()), "")


def namespace(module: object) -> dict:
    """Without waking a module that loads lazily. Empty for what only poses as a module."""
    return object.__getattribute__(module, "__dict__") if issubclass(type(module), type(os)) else {}


def version_of(file: str) -> tuple[int, int, int] | None:
    try:
        facts = os.stat(file)
    except (OSError, ValueError):
        return None
    return facts.st_ino, facts.st_size, facts.st_mtime_ns


def digest_of(file: str) -> bytes:
    """The same on all nodes. Empty if there is no such file."""
    return _imp.source_hash(0, read(file)) if os.path.isfile(file) else b""


def mapped_files() -> set[str]:
    return {line[line.index("/"):] for line in os.fsdecode(read("/proc/self/maps")).splitlines() if "/" in line}


def read(path: str) -> bytes:
    with FileIO(path) as file:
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
