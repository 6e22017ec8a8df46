"""The preloader speeds up restarts: it imports a program's packages once, and forks the workers of later rounds.

In automatic mode, the first workers record their imports, and the preloader chooses from that record. With --preload,
the user can list the modules instead. The main modules of this package are:

    observer   runs in a worker, and records which modules it loads under which environment variables
    record     chooses from the record what to preload: the known frameworks, and what they import
    library    imports the chosen modules, logs what each reads and does, and rejects those that forks cannot share
    lead       decides whether a round should wait for the preloader's imports
    server     forks the workers when the agent asks for them
    replay     runs in a forked worker, and hands out a module when the program imports it, after checking its log
    recorder   runs in any worker of a job with --hang-timeout, and dumps PyTorch's flight recorder on request

All of them are started from `sitecustomize`, in a Python that has the workers' own command line. The server never
returns from `sitecustomize`, but each fork does. So Python itself runs the program, with no frame of ours on the stack.

The code runs on CPython 3.8 and newer. It adds no audit hook, because Python cannot remove one.
"""
from __future__ import annotations

import _imp
import os
import sys
from _io import FileIO  # This package uses FileIO directly, since the program may have replaced open().

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

# This variable tells sitecustomize what the process is for. Its value is the local rank of a worker to observe,
# "recorder", or "server" followed by the server's arguments.
ROLE = "DDLAUNCH_PRELOAD_ROLE"
# This variable only reserves space in the server's /proc/PID/environ, which a fork overwrites with its own variables.
PADDING = "DDLAUNCH_PRELOAD_PADDING"
STANDARD_LIBRARY = os.path.dirname(os.__file__) + "/"
FILE_LOADERS = ("SourceFileLoader", "SourcelessFileLoader", "ExtensionFileLoader")
# Without a list from --preload, only these packages and their imports are preloaded.
FRAMEWORKS = ("torch", "numpy", "scipy", "pandas", "transformers", "datasets", "accelerate")
# If a worker's imports take less time than this, no preloader is worth starting.
WORTHWHILE_SECONDS = 0.5

# The namespace of Python's import machinery, whose functions we wrap.
machinery = vars(sys.modules["_frozen_importlib"])


class Refusal(Exception):
    """Raised if preloading is not possible, so that workers must start normally. The message gives the reason."""


class Settings:
    """The settings that the agent has written into `folder` (see preloader.cpp), and how this Python was started."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        listed, varying, observers, kind, self.target, *self.command = os.fsdecode(
            read(f"{folder}/settings")).split("\0")
        # The modules that the user has listed with --preload. The list is empty in automatic mode.
        self.listed = listed.split(",") if listed else []
        self.varying = varying.split(",")  # The names of the environment variables that differ between ranks or rounds.
        # The number of workers that record their imports. They are the lowest local ranks.
        self.observers = int(observers)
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
        """Appends a line to the file "record" or "excluded", or to the pipe "news", which the agent reads.

        Write errors are ignored, since they only make later starts slower.
        """
        try:
            flags = os.O_WRONLY | os.O_APPEND | os.O_NONBLOCK | (os.O_CREAT if name == "excluded" else 0)
            with FileIO(os.open(f"{self.folder}/{name}", flags, 0o600), "w") as file:
                file.write(text.replace("\n", " ").encode(errors="replace") + b"\n")
        except OSError:
            return


def ddlaunch_folders() -> tuple[str, ...]:
    """Returns the folders of ddlaunch's Python package. --snapshots and PYTHONPATH can put it outside site-packages."""
    folders = [f"{entry}/ddlaunch/" for entry in sys.path]
    if hook := os.environ.get("DDLAUNCH_HOOK"):
        folders.append(os.path.dirname(hook) + "/")
    return tuple(folder for folder in folders if os.path.isfile(folder + "_trainer_hook.py"))


def is_standard(place: str) -> bool:
    is_file = place.startswith(STANDARD_LIBRARY) and "-packages/" not in place
    return is_file or place.startswith(("built-in", "frozen"))


def place_of(spec: Any) -> str:
    """Returns a module's file, or the first folder of a namespace package, or "" if it has neither."""
    if getattr(spec, "has_location", False) and type(spec.loader).__name__ not in FILE_LOADERS:
        return "an import hook"
    origin = getattr(spec, "origin", None)
    if isinstance(origin, str) and origin != "namespace":
        return origin
    return next(iter(getattr(spec, "submodule_search_locations", None) or ()), "")


def namespace(module: object) -> dict:
    """Returns a module's __dict__ without triggering a lazy load, or {} if the object is not a real module."""
    return object.__getattribute__(module, "__dict__") if issubclass(type(module), type(os)) else {}


def version_of(file: str) -> tuple[int, int, int] | None:
    try:
        facts = os.stat(file)
    except (OSError, ValueError):
        return None
    return facts.st_ino, facts.st_size, facts.st_mtime_ns


def digest_of(file: str) -> bytes:
    """Returns a hash of the file's content, which is the same on all nodes, or b"" if there is no such file."""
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
    """Sends `message` to the agent and exits. It skips the exit handlers, which only the workers should run."""
    try:
        os.write(socket, message.encode(errors="replace"))
    finally:
        os._exit(0)
