"""Snapshots: a training's state, seconds old, that outlives a worker and a node. <ddlaunch/snapshots.hpp> says more."""
from __future__ import annotations

import contextlib
import ctypes
import enum
import errno
import io
import itertools
import os
import re
import sys
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ._buffers import MemoryFile, Sink, borrowed, raw_buffers
from ._elastic import Round
from ._library import (
    OK,
    Error,
    RawExpectedSum,
    RawSnapshotOptions,
    RawTrainingChoice,
    RawWorld,
    error_of,
    library,
    milliseconds,
    unsigned,
)
from ._torch_results import results
from ._world import World

OWN, REPLICATED = 0, 1
_INTERPRETER_SWITCH = re.compile(r"-[bBEIOPqsSuv]+")
_CHILD_COMMAND = re.compile(r"(-[WX] ?\S+ )*(-c (import sys; )?from multiprocessing\.|-m \S*popen_loky_posix )")


class Fact(enum.IntEnum):
    """As ddl_training_fact in <ddlaunch/detail/training.h>."""

    ARGUMENT, MODEL, CALL, MODULE, SETTINGS, OUTPUT, CHECKPOINT, LEGACY_IDENTITY, REMARKS, TRAIT = range(10)
    VARIABLE, FRESH_STATE = range(10, 12)


def identity_text(identity: str) -> str:
    """As the library gets it."""
    return ascii(identity)[1:-1]


def _reason() -> str:
    return str(library.ddl_last_error(), errors="replace")


def is_debugging() -> bool:
    """Whether the user has named a snapshot to start from. The training's files must then stay as they are."""
    return bool(os.environ.get("DDLAUNCH_DEBUG_SNAPSHOT"))


def _check(status: int) -> None:
    if status != OK:
        raise error_of(status, _reason())


class _Handle:
    """Frees a snapshot when neither it, nor a part, nor a view of its data is in use."""

    def __init__(self, raw: ctypes.c_void_p) -> None:
        self._as_parameter_ = raw
        weakref.finalize(self, library.ddl_snapshot_free, raw).atexit = False


class PartReader:
    """One part of a snapshot. `data` is a memoryview of what was written, and needs no copy."""

    def __init__(self, handle: _Handle, part: int) -> None:
        self._handle, self._part = handle, part
        raw = library.ddl_snapshot_bytes(handle, part)
        memory: Any = (ctypes.c_char * raw.size).from_address(raw.data) if raw.size else (ctypes.c_char * 0)()
        memory.handle = handle
        self.data = memoryview(memory).cast("B")

    def open(self) -> io.BufferedReader:
        """The data as a file, for torch.load or pickle.load."""
        return io.BufferedReader(MemoryFile(self.data))

    def read_memory(self, offset: int, buffers: Sequence[tuple[int, int]]) -> None:
        """Fills memory of the host or a CUDA device, given as addresses and sizes."""
        raw = raw_buffers(buffers)
        _check(library.ddl_snapshot_read(self._handle, self._part, unsigned("the offset", offset), raw, len(raw)))

    def folder(self) -> str:
        """The files that were left in the writer's folder. They are removed with the snapshot's last reference."""
        path = library.ddl_snapshot_folder(self._handle, self._part)
        if path is None:
            raise Error(_reason())
        return os.fsdecode(path)


class Snapshot:
    """What resume() has found: `step`, `world_size`, `from_memory`, and the parts `own` and `replicated`."""

    def __init__(self, raw: ctypes.c_void_p) -> None:
        self._handle = handle = _Handle(raw)
        self.has_pieces: bool = library.ddl_snapshot_has_pieces(handle) != 0
        self.step: int = library.ddl_snapshot_step(handle)
        self.world_size: int = library.ddl_snapshot_world_size(handle)
        self.from_memory: bool = library.ddl_snapshot_from_memory(handle) != 0
        self.own, self.replicated = PartReader(handle, OWN), PartReader(handle, REPLICATED)


class PartWriter(Sink):
    """One part of the snapshot that is being taken: a file that can only be appended to."""

    def __init__(self, snapshots: Snapshots, part: int) -> None:
        super().__init__(lambda raw: _check(library.ddl_snapshots_write(snapshots._handle, part, raw, len(raw))))
        self._snapshots, self._part = snapshots, part
        self.is_wanted: bool = library.ddl_snapshots_writes(snapshots._handle, part) != 0

    def write_async(self, data: Any) -> None:
        """As write(), but the data is copied after the snapshot's block, and must stay as it is until wait_copied().

        All ranks may call it for the replicated part, with equal data. The ranks of a node then share the copying."""
        raw = self._snapshots._borrowed.enter_context(borrowed(data))
        self.write_memory_async([(raw.data or 0, raw.size)])

    def write_memory_async(self, buffers: Sequence[tuple[int, int]]) -> None:
        """The same for memory of the host or a CUDA device, given as addresses and sizes. The caller keeps it alive."""
        raw = raw_buffers(buffers)
        _check(library.ddl_snapshots_write_async(self._snapshots._handle, self._part, raw, len(raw)))
        self._size += sum(size for _, size in buffers)

    def folder(self) -> str:
        """An empty folder for a writer that wants a path. What it leaves there becomes part of the snapshot."""
        path = library.ddl_snapshots_folder(self._snapshots._handle, self._part)
        if path is None:
            raise OSError(errno.ENOSPC, _reason())
        return os.fsdecode(path)

    def _expect_sums(self, sums: Sequence[tuple[int, int, int]]) -> None:
        """Takes offsets, sizes and sums; <ddlaunch/detail/training.h> has the contract."""
        raw = (RawExpectedSum * len(sums))(*itertools.starmap(RawExpectedSum, sums))
        _check(library.ddl_snapshots_expect_sums(self._snapshots._handle, self._part, raw, len(raw)))


class SnapshotWriter:
    """The parts `own` and `replicated`. The second is written by one rank of each node, where it `is_wanted`."""

    def __init__(self, snapshots: Snapshots) -> None:
        self.own, self.replicated = PartWriter(snapshots, OWN), PartWriter(snapshots, REPLICATED)


class Snapshots:
    """For one round. The arguments are the same on all ranks; `place` is a Round under run_elastic.

    Snapshots of another `identity` are left alone. With `any_world_size`, a snapshot of another world size is loaded
    too, and rank r gets the own part of rank r % snapshot.world_size. Without ddlaunch, `enabled` is false.

    Put the program's settings into `identity`: without one, a launch resumes whatever is in the directory.
    `stall_budget` is the share of the time that snapshots may cost; with None their pace follows the job's faults.
    `disk_interval` is the least number of seconds between two writes to disk. The calls are those of
    <ddlaunch/snapshots.hpp>.
    """

    def __init__(self, directory: str | os.PathLike, place: Round | World | None = None, *, identity: str = "",
                 stall_budget: float | None = None, disk_interval: float = 300, any_world_size: bool = False) -> None:
        path = os.fsencode(directory)
        if b"\0" in path:
            raise ValueError("the directory's name contains a null byte")
        if (stall_budget is not None and not 0 < stall_budget <= 1) or not 0 < disk_interval < 2**31:
            raise ValueError("stall_budget must be above 0 and at most 1, and disk_interval a positive time")
        options = RawSnapshotOptions(identity_text(identity).encode(), stall_budget or 0,
                                     max(1, round(disk_interval)), any_world_size)
        if isinstance(place, Round):
            self._handle = library.ddl_round_open_snapshots(place._live(), path, options)
        else:  # another launcher's variables may be incomplete, and do not matter
            needs_world = "DDLAUNCH_GENERATION" in os.environ or is_debugging()
            world = place or (World.from_environment() if needs_world else None)
            self._handle = library.ddl_world_open_snapshots(world._raw if world else _alone(), path, options)
        if not self._handle:
            raise Error(_reason())
        self.enabled: bool = library.ddl_snapshots_enabled(self._handle) != 0
        self._borrowed = contextlib.ExitStack()  # keeps the data alive that is being copied
        self._close = weakref.finalize(self, library.ddl_snapshots_close, self._handle)
        for argument in _arguments():
            self._describe(Fact.ARGUMENT, argument)

    def resume(self, at_least: int = 0, timeout: float | None = None) -> Snapshot | None:
        """The newest complete snapshot, unless it is older than `at_least`. All ranks call it, once and first.

        Under --resume=latest it raises SystemExit(0) if the training has finished in an earlier launch."""
        if unsigned("at_least", at_least):
            self._describe(Fact.CHECKPOINT, "")
        self._choose(timeout)
        newest = ctypes.c_void_p()
        _check(library.ddl_snapshots_resume(self._handle, at_least, newest, milliseconds(timeout)))
        return Snapshot(newest) if newest else None

    def mark_loaded(self) -> None:
        """A failure from here on is not held against the snapshot. The first due() says so too."""
        library.ddl_snapshots_mark_loaded(self._handle)

    def due(self, step: int) -> bool:
        """Whether all ranks are to take a snapshot now, after `step` steps."""
        return bool(library.ddl_snapshots_due(self._handle, unsigned("the step", step)))

    def take(self, step: int, *values: Any) -> None:
        """Each value is contiguous bytes-like data, or a function that writes to the file it is given."""
        with self.taking(step) as writer:
            _write_all(writer.own, values, writer.own.write)

    def take_replicated(self, step: int, *values: Any) -> None:
        """The same for state that is equal on all ranks. It loads at any world size."""
        with self.taking(step) as writer:
            if writer.replicated.is_wanted:
                _write_all(writer.replicated, values, writer.replicated.write)

    def take_async(self, step: int, *values: Any) -> None:
        """As take(), but data is copied while the program goes on. What a function writes is copied at once.

            if snapshots.due(step):
                snapshots.take_async(step, weights)
            gradients = compute(weights)
            snapshots.wait_copied()
            weights -= gradients
        """
        with self.taking(step) as writer:
            _write_all(writer.own, values, writer.own.write_async)

    def take_replicated_async(self, step: int, *values: Any) -> None:
        """The same for state that is equal on all ranks. The ranks of a node share the copying."""
        with self.taking(step) as writer:
            if not writer.replicated.is_wanted:
                values = tuple(itertools.filterfalse(callable, values))
            _write_all(writer.replicated, values, writer.replicated.write_async)

    def wait_copied(self) -> None:
        """Waits for the copy, and confirms that its data has not changed. Without this call the snapshot fails."""
        with self._borrowed:
            _check(library.ddl_snapshots_wait_copied(self._handle))

    def abandon(self, reason: str) -> None:
        """In place of wait_copied(), if the data has changed: stops the copy, and makes its snapshot fail."""
        with self._borrowed:
            library.ddl_snapshots_abandon(self._handle, reason.encode(errors="replace"))

    @contextlib.contextmanager
    def taking(self, step: int) -> Iterator[SnapshotWriter]:
        """take() in steps. An exception makes the snapshot fail on all ranks; one for lack of space ends there."""
        _check(library.ddl_snapshots_begin(self._handle, unsigned("the step", step)))
        self._borrowed.close()
        try:
            yield SnapshotWriter(self)
        except BaseException as error:
            self.abandon(repr(error))
            if not isinstance(error, OSError) or error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
        else:
            results.report()
            _check(library.ddl_snapshots_done(self._handle))

    def wait(self) -> bool:
        """Until the last snapshot counts (True) or has failed."""
        counts = ctypes.c_int()
        _check(library.ddl_snapshots_wait(self._handle, counts))
        return bool(counts.value)

    def finish(self) -> None:
        """The training is over: if the job now succeeds, its snapshots are removed."""
        _check(library.ddl_snapshots_finish(self._handle))

    def close(self) -> None:
        """Waits for the last snapshot, and ends the library's threads. The end of the program does that too."""
        self._handle = None
        self._close()
        self._borrowed.close()

    # For the package's adapters; <ddlaunch/detail/training.h> has the contracts.

    def _describe(self, fact: Fact, value: str) -> None:
        _check(library.ddl_snapshots_describe(self._handle, fact, os.fsencode(value)))

    def _choose(self, timeout: float | None = None) -> RawTrainingChoice:
        choice = RawTrainingChoice()
        _check(library.ddl_snapshots_choose(self._handle, choice, milliseconds(timeout)))
        if choice.is_finished:
            raise SystemExit(0)
        return choice

    def _delay_stop(self) -> None:
        library.ddl_snapshots_delay_stop(self._handle)

    def _allow_stop(self) -> None:
        _check(library.ddl_snapshots_allow_stop(self._handle))


def _arguments() -> list[str]:
    """The command line behind the interpreter and its switches. The program may have taken arguments out of sys.argv,
    or have put others in."""
    present = [str(argument) for argument in sys.argv]
    typed = list(itertools.dropwhile(_INTERPRETER_SWITCH.fullmatch, getattr(sys, "orig_argv", [])[1:])) or present
    if _CHILD_COMMAND.match(" ".join(typed)):  # it has the numbers of pipes, while sys.argv is the parent's
        return present
    return typed + [argument for argument in present[1:] if argument not in typed]


def _alone() -> RawWorld:
    return RawWorld(world_size=1, local_world_size=1, nodes=1)


def _write_all(part: PartWriter, values: tuple[Any | Callable[[Any], object], ...],
               write: Callable[[Any], object]) -> None:
    for value in values:
        if callable(value):
            value(part)
        else:
            write(value)
