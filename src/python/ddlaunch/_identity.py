"""Opens the snapshots of an adapter's training, and tells the library what says which training that is.

The library decides, by the same rules for all languages (docs/reference/trainings.md).
"""
from __future__ import annotations

import collections
import hashlib
import os
import sys
import threading
import weakref
from typing import Any

from . import _program_files
from ._snapshots import Fact, Snapshots

_calls: collections.Counter[tuple[str, ...]] = collections.Counter()


def digest(*values: Any) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]


def open_training(directory: str | os.PathLike, identity: str | None, model: str, **options: Any) -> Snapshots:
    """`model` describes the names and shapes of the state. Without an `identity`, the command names the training."""
    snapshots = Snapshots(directory, identity=identity or "", **options)
    generation = os.environ.get("DDLAUNCH_GENERATION", "")  # under run_elastic, each round counts its calls anew
    training = (generation, os.path.abspath(directory), identity or "", model)
    snapshots._describe(Fact.MODEL, digest(model))
    snapshots._describe(Fact.CALL, str(_calls[training]))
    _calls[training] += 1
    if not identity and os.environ.get("RANK", "0") == "0":
        _describe_files(snapshots)
    return snapshots


def _describe_files(snapshots: Snapshots) -> None:
    modules = _program_files.own_modules()
    for name, path in modules.items():
        snapshots._describe(Fact.MODULE, f"{name}={path}")
    for path in _program_files.settings_files():
        snapshots._describe(Fact.SETTINGS, path)
    for path in _program_files.written_files():
        snapshots._describe(Fact.OUTPUT, path)

    reference, thread = weakref.ref(snapshots), (os.getpid(), threading.get_ident())

    def describe_later(fact: Fact, value: str) -> None:
        still_open = reference()
        if still_open and still_open._handle and (os.getpid(), threading.get_ident()) == thread:
            still_open._describe(fact, value)  # the library serves one thread

    named = [argument.rpartition("=")[2] for argument in sys.argv[1:]]
    _program_files.when_written(named, lambda path: describe_later(Fact.OUTPUT, path))
    _program_files.when_run(set(map(os.path.dirname, modules.values())),
                            lambda path: describe_later(Fact.MODULE, f"{_program_files.name_of_code(path)}={path}"))
