"""Tells the C library about a training and its progress, and returns the library's decisions, such as whether to load.

The decisions are made in the library so that all languages follow the same rules (docs/reference/trainings.md).
"""
from __future__ import annotations

import hashlib
import os
import sys
import threading
import weakref
from collections.abc import Callable, Mapping
from typing import Any

from . import _program_files, _program_variables
from ._library import RawLifecycleOrder, library
from ._snapshots import Fact, Snapshots, _check


class Lifecycle:
    """Wraps the library calls that decide how a training starts and ends. <ddlaunch/detail/training.h> has them."""

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots

    def start(self, is_last_snapshot: bool = False, checkpoint_lead: int = 0) -> RawLifecycleOrder:
        """Returns the library's decision on how to start, such as whether to load the snapshot.

        All ranks must call this after Snapshots.resume(), even if no snapshot was found.
        """
        order = RawLifecycleOrder()
        _check(library.ddl_lifecycle_start(self._snapshots._handle, bool(is_last_snapshot), checkpoint_lead, order))
        return order

    def before_first_step(self) -> None:
        """Reports again which environment variables the program has read.

        A trainer's hooks may have read more variables since open_training() reported them.
        """
        if os.environ.get("RANK", "0") == "0":
            _describe_variables(self._snapshots, _program_files.own_modules())

    def wants_last_snapshot(self) -> bool:
        return bool(library.ddl_lifecycle_wants_last_snapshot(self._snapshots._handle))

    def repeats_stop(self) -> bool:
        return bool(library.ddl_lifecycle_repeats_stop(self._snapshots._handle))

    def leave(self) -> None:
        library.ddl_lifecycle_leave(self._snapshots._handle)


def digest(*values: Any) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]


def open_training(directory: str | os.PathLike, identity: str | None, model: str,
                  traits: Callable[[], Mapping[str, str | None]] = dict, fresh_state: Callable[[], str] = str,
                  **options: Any) -> Snapshots:
    """Opens the snapshots in `directory`, and tells the library the facts by which it recognizes this training.

    `model` describes the names and shapes of the state. Without an `identity`, the command line identifies the
    training. `traits` returns named texts that distinguish this training from others in the same launch, with None for
    a trait that is unknown. `fresh_state` describes the initial state. Only rank 0 calls these two functions.
    """
    snapshots = Snapshots(directory, identity=identity or "", **options)
    snapshots._describe(Fact.MODEL, digest(model))
    if os.environ.get("RANK", "0") == "0":
        if not identity:
            modules = _program_files.own_modules()
            _describe_files(snapshots, modules)
            _describe_variables(snapshots, modules)
            _describe_fresh_state(snapshots, fresh_state)
        for name, text in traits().items():
            if text is not None:
                snapshots._describe(Fact.TRAIT, f"{name}={text}")
    return snapshots


def _describe_variables(snapshots: Snapshots, modules: dict[str, str]) -> None:
    for name in _program_variables.names_read_by(modules, _program_files.watched_code(), _program_files.source_of):
        snapshots._describe(Fact.VARIABLE, name)


def _describe_fresh_state(snapshots: Snapshots, describe: Callable[[], str]) -> None:
    try:
        text = describe() if snapshots.enabled else ""
    # The program's objects may raise anything. A random text keeps the unknown state from matching any other state.
    except Exception:
        text = os.urandom(8).hex()
    snapshots._describe(Fact.FRESH_STATE, digest(text))


def _describe_files(snapshots: Snapshots, modules: dict[str, str]) -> None:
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
            # Only the thread that opened the snapshots may call the library, so other threads and forks skip this.
            still_open._describe(fact, value)

    named = [argument.rpartition("=")[2] for argument in sys.argv[1:]]
    _program_files.when_written(named, lambda path: describe_later(Fact.OUTPUT, path))
    _program_files.when_run(set(map(os.path.dirname, modules.values())),
                            lambda path: describe_later(Fact.MODULE, f"{_program_files.name_of_code(path)}={path}"))
