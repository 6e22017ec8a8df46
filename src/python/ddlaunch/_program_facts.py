"""Tells the library about the running program: its files, the variables that it reads, and where it opens a training.

The library decides from these facts which stored training a call continues (docs/reference/trainings.md).
"""
from __future__ import annotations

import contextlib
import dis
import enum
import functools
import os
import sys
import threading
import traceback
from collections.abc import Callable
from types import CodeType, FrameType

from . import _program_files, _program_variables
from ._after_import import after_import

_TORCH_SPAWN = "torch.multiprocessing.spawn"
_SITE_OF_SPAWN = "ddlaunch_site"
_RUN_ONE_COMMAND = (b"time", b"timeout", b"uv")  # Unlike a shell, these programs start their child only once.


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
        forks_ranks = module in (_TORCH_SPAWN, "multiprocessing.forkserver")
        if module.partition(".")[0] not in (__package__, "fire") and not forks_ranks:
            places.append(f"{frame.f_code.co_name}:{frame.f_lasti}")
            is_in_loop = is_in_loop or any(first <= frame.f_lasti <= last for first, last in _loops_of(frame.f_code))
        # The frames outside the main module belong to whatever has started the script, such as the preloader.
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") == "__main__":
            break
        frame = frame.f_back
    return " ".join(["loop" if is_in_loop or not frame else _site_of_process(), *places])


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


def _site_of_process() -> str:
    """Returns how often a round can start this process, in the form of call_site()."""
    multiprocessing = sys.modules.get("multiprocessing")
    if not multiprocessing or not (parent := multiprocessing.parent_process()):
        return "unknown" if _has_wrapper() else "once"
    # A grandchild inherits the entry too, so only that of the parent counts.
    sites = getattr(multiprocessing.current_process(), "_config", {}).get(_SITE_OF_SPAWN)
    return str(sites.get(parent.pid, "unknown")) if isinstance(sites, dict) else "unknown"


class _SiteOfSpawn:
    """Tells the only child of a blocking torch.multiprocessing.spawn() where its parent has made that call.

    multiprocessing pickles this object with the parent's configuration, while the parent starts a child.
    """

    def __reduce__(self) -> tuple[type, tuple[dict[int, str]]]:
        frames = [one for one, _ in traceback.walk_stack(None) if one.f_globals.get("__name__") == _TORCH_SPAWN]
        is_only_child = any(one.f_locals.get("nprocs") == 1 and one.f_locals.get("join") for one in frames)
        return dict, ({os.getpid(): call_site()} if is_only_child else {},)


def _pass_site_to_children(_module: str) -> None:
    getattr(sys.modules["multiprocessing"].current_process(), "_config", {})[_SITE_OF_SPAWN] = _SiteOfSpawn()


def _has_wrapper() -> bool:
    """Whether a worker that may repeat a command, such as a shell script, stands between the agent and this process."""
    pid = os.getppid()
    with contextlib.suppress(OSError):
        while b"DDLAUNCH_GENERATION=" in _read(f"/proc/{pid}/environ"):
            name, _, status = _read(f"/proc/{pid}/stat").partition(b"(")[2].rpartition(b")")
            if name not in _RUN_ONE_COMMAND:
                return True
            pid = int(status.split()[1])
    return False


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


after_import([_TORCH_SPAWN], _pass_site_to_children)
