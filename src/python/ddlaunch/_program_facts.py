"""Tells the library about the running program: its files, the variables that it reads, and where it opens a training.

The library decides from these facts which stored training a call continues (docs/reference/trainings.md).
"""
from __future__ import annotations

import dis
import enum
import functools
import os
import sys
import threading
from collections.abc import Callable
from types import CodeType, FrameType

from . import _program_files, _program_variables


class Fact(enum.IntEnum):
    """The kinds of information about a training that Snapshots._describe() can pass to the library.

    The values mirror ddl_training_fact in <ddlaunch/detail/training.h>.
    """

    ARGUMENT, MODEL, MODULE, SETTINGS, OUTPUT, CHECKPOINT, LEGACY_IDENTITY, REMARKS, TRAIT = range(9)
    VARIABLE, FRESH_STATE, CONTINUES_RESUMABLE, SEED = range(9, 13)


Describe = Callable[[Fact, str], None]


def describe_variables(describe: Describe) -> None:
    modules = _program_files.own_modules()
    for name in _program_variables.names_read_by(modules, _program_files.watched_code(), _program_files.source_of):
        describe(Fact.VARIABLE, name)


def describe_files(describe: Describe) -> None:
    """Reports the program's files now, and those that this thread writes or runs later."""
    modules = _program_files.own_modules()
    for name, path in modules.items():
        describe(Fact.MODULE, f"{name}={path}")
    for path in _program_files.settings_files():
        describe(Fact.SETTINGS, path)
    for path in _program_files.written_files():
        describe(Fact.OUTPUT, path)

    thread = os.getpid(), threading.get_ident()

    def describe_later(fact: Fact, value: str) -> None:
        # Only the thread that opened the snapshots may call the library, so other threads and forks skip this.
        if (os.getpid(), threading.get_ident()) == thread:
            describe(fact, value)

    named = [argument.rpartition("=")[2] for argument in sys.argv[1:]]
    _program_files.when_written(named, lambda path: describe_later(Fact.OUTPUT, path))
    _program_files.when_run(set(map(os.path.dirname, modules.values())),
                            lambda path: describe_later(Fact.MODULE, f"{_program_files.name_of_code(path)}={path}"))


def call_site() -> str:
    """Returns the place of the present call in the program. The first word says how often the program can get there.

    It is "once" if no caller is in a loop, and no other thread or process can have started this code several times.
    """
    frame: FrameType | None = sys._getframe()
    places, is_in_loop = [], False
    while frame:
        # The package `fire` calls a script's main function from the loop in which it parses the arguments. The loops
        # that fork the ranks repeat no training either.
        module = str(frame.f_globals.get("__name__"))
        forks_ranks = module in ("torch.multiprocessing.spawn", "multiprocessing.forkserver")
        if module.partition(".")[0] not in (__package__, "fire") and not forks_ranks:
            places.append(f"{frame.f_code.co_name}:{frame.f_lasti}")
            is_in_loop = is_in_loop or any(first <= frame.f_lasti <= last for first, last in _loops_of(frame.f_code))
        # The frames outside the main module belong to whatever has started the script, such as the preloader.
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") == "__main__":
            break
        frame = frame.f_back
    is_child = "multiprocessing" in sys.modules and sys.modules["multiprocessing"].parent_process()
    kind = "loop" if is_in_loop or not frame else "unknown" if is_child or _has_wrapper() else "once"
    return " ".join([kind, *places])


@functools.lru_cache
def _loops_of(code: CodeType) -> list[tuple[int, int]]:
    """Returns the ranges of bytecode that a jump can repeat.

    Since Python 3.12, an exception's handler lies at the end of the code, and jumps back without making a loop. So only
    the code before the first handler is searched.
    """
    loops = []
    for instruction in dis.get_instructions(code):
        if instruction.opname == "PUSH_EXC_INFO" and sys.version_info >= (3, 12):
            break
        if instruction.opcode in dis.hasjrel + dis.hasjabs and instruction.argval <= instruction.offset:
            loops.append((instruction.argval, instruction.offset))
    return loops


def _has_wrapper() -> bool:
    """Whether this process was started by a worker, such as a shell script, rather than by the agent."""
    try:
        with open(f"/proc/{os.getppid()}/environ", "rb") as file:
            return b"DDLAUNCH_GENERATION=" in file.read()
    except OSError:
        return False
