"""Defines the inputs of an import: the things that it can read and that may differ between two processes.

An Input is one of:

- the name of an environment variable, as bytes;
- a tuple of a path and a flag, which is true if the path is a folder whose list of files was read;
- one of the strings below, each of which names a property of the process.
"""
from __future__ import annotations

import os
import sys

from . import FRAMEWORKS, TYPE_CHECKING, Settings, is_standard, namespace, version_of

if TYPE_CHECKING:
    from typing import Any, Union
    Input = Union[bytes, str, tuple[str, bool]]  # noqa: UP007

DIRECTORY = "the working directory"
ARGUMENTS = "sys.argv"
DTYPE = "PyTorch's default dtype"
CPUS = "its cpus"
PATCH = "a patch"  # This input stands for a function or module that has been replaced, as patch() finds it.
STREAMS = ("sys.stdout", "sys.stderr")
TERMINALS = ("whether stdin is a terminal", "whether stdout is a terminal", "whether stderr is a terminal")
OFTEN_PATCHED = (*FRAMEWORKS, "torch.cuda", "torch.distributed", "torch.jit", "torch.nn", "torch.nn.functional",
                 "torch.optim", "torch.utils.checkpoint", "torch.utils.data")
# A function in OFTEN_PATCHED that comes from one of these packages is no patch.
NO_PATCHERS = (*FRAMEWORKS, "ddlaunch", "typing_extensions")

environment: dict[bytes, bytes] = vars(os.environ)["_data"]


def text(key: Input) -> str:
    return "$" + os.fsdecode(key) if isinstance(key, bytes) else key if isinstance(key, str) else key[0]


def directory() -> str:
    try:
        return os.getcwd()
    except OSError:
        return ""


def loaded_torch() -> dict:
    """Returns the namespace of the module torch, or {} if its import has not finished."""
    torch = namespace(sys.modules.get("torch"))
    return {} if getattr(torch.get("__spec__"), "_initializing", True) else torch


def value(key: Input) -> Any:
    if isinstance(key, bytes):
        return environment.get(key)
    if isinstance(key, tuple):
        return (not key[1] and os.path.isdir(key[0])) or version_of(key[0])
    if key == DIRECTORY:
        return directory()
    if key == ARGUMENTS:
        return list.__getitem__(sys.argv, slice(1, None)) if isinstance(sys.argv, list) else None
    if key == DTYPE:
        return str(loaded_torch().get("get_default_dtype", lambda: "torch.float32")())
    if key in STREAMS:
        return getattr(sys, key[4:]) is getattr(sys, f"__{key[4:]}__")
    return os.sched_getaffinity(0) if key == CPUS else os.isatty(TERMINALS.index(key))


def changes(settings: Settings) -> dict[Input, Any]:
    """Returns the inputs that have changed since the process started. A stream that is a terminal counts as changed.

    A variable maps to its new value or None, and any other input to True.
    """
    start = settings.environment
    changed: dict[Input, Any] = {key: environment.get(key) for key, _ in environment.items() ^ start.items()}
    usual = {DIRECTORY: settings.directory, ARGUMENTS: settings.arguments, DTYPE: "torch.float32", CPUS: settings.cpus,
             **dict.fromkeys(STREAMS, True), **dict.fromkeys(TERMINALS, False)}
    changed.update((key, True) for key, normal in usual.items() if value(key) != normal)
    return changed


def patch() -> str:
    """Returns the name of something that the program or one of its packages has monkey-patched, or "".

    That is a module that is blocked with None in sys.modules, or a framework's function that other code has replaced.
    """
    def is_foreign(function: Any) -> bool:
        file, package = function.__code__.co_filename, str(function.__globals__.get("__name__")).partition(".")[0]
        return not (package in NO_PATCHERS or file.startswith("<") or is_standard(file))

    names = [name for name, module in list(sys.modules.items()) if module is None]
    for name in OFTEN_PATCHED:
        names += [f"{name}.{key}" for key, one in list(namespace(sys.modules.get(name)).items())
                  if type(one) is type(patch) and is_foreign(one)]
    return min(names, default="")


def set_variable(name: bytes, content: bytes | None) -> None:
    if content is None:
        os.environb.pop(name, None)
    else:
        os.environb[name] = content
