"""Tells the library about the running program: its files, and the variables that it reads.

The library decides from these facts which stored training a call continues (docs/reference/trainings.md).
"""
from __future__ import annotations

import enum
import os
import sys
import threading
from collections.abc import Callable

from . import _program_files, _program_variables


class Fact(enum.IntEnum):
    """The kinds of information about a training that Snapshots._describe() can pass to the library.

    The values mirror ddl_training_fact in <ddlaunch/detail/training.h>.
    """

    ARGUMENT, MODEL, MODULE, SETTINGS, OUTPUT, CHECKPOINT, LEGACY_IDENTITY, REMARKS, TRAIT = range(9)
    VARIABLE, CONTINUES_RESUMABLE, SEED, READ_AFTER_SAVE = range(9, 13)


def describe_variables(describe: Callable[[Fact, str], None]) -> None:
    for name in _program_variables.names_read_by(_program_files.own_modules()):
        describe(Fact.VARIABLE, name)


def describe_files(describe: Callable[[Fact, str], None]) -> Callable[[], None]:
    """Reports the program's files now, and later each file that the program writes and each module that it runs.

    Only the thread that has opened the snapshots may call the library. So what other threads do is reported when this
    thread calls the returned function.
    """
    for name, path in _program_files.own_modules().items():
        describe(Fact.MODULE, f"{name}={path}")
        if _program_files.was_read_after_save(path):
            describe(Fact.READ_AFTER_SAVE, path)
    for path in _program_files.settings_files():
        describe(Fact.SETTINGS, path)
    for path in _program_files.written_files():
        describe(Fact.OUTPUT, path)

    thread = os.getpid(), threading.get_ident()
    pending: list[tuple[Fact, str]] = []

    def describe_pending() -> None:
        while pending and (os.getpid(), threading.get_ident()) == thread:
            describe(*pending.pop(0))

    def on_use(path: str, is_written: bool) -> None:
        pending.append((Fact.OUTPUT, path) if is_written else
                       (Fact.MODULE, f"{_program_files.name_of_code(path)}={path}"))
        describe_pending()

    _program_files.when_used([argument.rpartition("=")[2] for argument in sys.argv[1:]], on_use)
    return describe_pending
