"""The Python API for snapshots, which are frequent copies of a training's state that survive a failed worker or node.

<ddlaunch/snapshots.hpp> documents the behaviour in detail.
"""
from __future__ import annotations

import contextlib
import ctypes
import errno
import functools
import io
import itertools
import os
import re
import sys
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from . import _listed_folders, _sudden_exit, _uploads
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
from ._program_facts import Fact, describe_files, describe_variables
from ._torch_results import results
from ._world import World

OWN, REPLICATED = 0, 1
_INTERPRETER_SWITCH = re.compile(r"-[bBEIOPqsSuv]+")
_CHILD_COMMAND = re.compile(r"(-[WX] ?\S+ )*(-c (import sys; )?from multiprocessing\.|-m \S*popen_loky_posix )")


def identity_text(identity: str) -> str:
    """Returns the identity in the form that is passed to the library, with non-ASCII characters escaped."""
    return ascii(identity)[1:-1]


def _reason() -> str:
    return str(library.ddl_last_error(), errors="replace")


def is_debugging() -> bool:
    """Whether the user has chosen a snapshot to debug from. Such a run must not change the training's files."""
    return bool(os.environ.get("DDLAUNCH_DEBUG_SNAPSHOT"))


def _check(status: int) -> None:
    if status != OK:
        raise error_of(status, _reason())


class _Handle:
    """Owns the library's handle of a loaded snapshot.

    The handle is freed once no Snapshot, PartReader or memoryview of the data refers to this object.
    """

    def __init__(self, raw: ctypes.c_void_p) -> None:
        self._as_parameter_ = raw
        weakref.finalize(self, library.ddl_snapshot_free, raw).atexit = False


class PartReader:
    """Reads one part of a snapshot. `data` is a memoryview of the saved bytes, which are not copied."""

    def __init__(self, handle: _Handle, part: int) -> None:
        self._handle, self._part = handle, part
        raw = library.ddl_snapshot_bytes(handle, part)
        memory: Any = (ctypes.c_char * raw.size).from_address(raw.data) if raw.size else (ctypes.c_char * 0)()
        memory.handle = handle
        self.data = memoryview(memory).cast("B")

    def open(self) -> io.BufferedReader:
        """Returns the data as a read-only file, for torch.load or pickle.load."""
        return io.BufferedReader(MemoryFile(self.data))

    def read_memory(self, offset: int, buffers: Sequence[tuple[int, int]]) -> None:
        """Copies the data from `offset` on into host or CUDA device buffers, given as (address, size) pairs."""
        raw = raw_buffers(buffers)
        _check(library.ddl_snapshot_read(self._handle, self._part, unsigned("the offset", offset), raw, len(raw)))

    def folder(self) -> str:
        """Returns the path of a folder with the files that the program wrote into PartWriter.folder().

        The files are removed when the last reference to the snapshot is dropped.
        """
        path = library.ddl_snapshot_folder(self._handle, self._part)
        if path is None:
            raise Error(_reason())
        return os.fsdecode(path)


class Snapshot:
    """A snapshot that Snapshots.resume() has found.

    It has the attributes `step`, `world_size` and `from_memory`. The part `own` holds this rank's data, and the part
    `replicated` holds the data that is equal on all ranks.
    """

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
        """Appends `data` like write(), but copies it in the background once the `with` block of taking() has ended.

        The data must not change until wait_copied(). For the replicated part, all ranks may call this with equal data.
        The ranks of a node then share the copying.
        """
        raw = self._snapshots._borrowed.enter_context(borrowed(data))
        self.write_memory_async([(raw.data or 0, raw.size)])

    def write_memory_async(self, buffers: Sequence[tuple[int, int]]) -> None:
        """Appends blocks of host or CUDA device memory, given as (address, size) pairs, and copies them later.

        The caller must keep the memory allocated and unchanged until wait_copied().
        """
        raw = raw_buffers(buffers)
        _check(library.ddl_snapshots_write_async(self._snapshots._handle, self._part, raw, len(raw)))
        self._size += sum(size for _, size in buffers)

    def folder(self) -> str:
        """Returns an empty folder, for saving code that needs a path. Files left there become part of the snapshot."""
        path = library.ddl_snapshots_folder(self._snapshots._handle, self._part)
        if path is None:
            raise OSError(errno.ENOSPC, _reason())
        return os.fsdecode(path)

    def _expect_sums(self, sums: Sequence[tuple[int, int, int]]) -> None:
        """Gives the library checksums of ranges of this part, as (offset, size, sum) tuples.

        The snapshot fails if the background copy yields other sums. <ddlaunch/detail/training.h> has the details.
        """
        raw = (RawExpectedSum * len(sums))(*itertools.starmap(RawExpectedSum, sums))
        _check(library.ddl_snapshots_expect_sums(self._snapshots._handle, self._part, raw, len(raw)))


class SnapshotWriter:
    """Holds the writers of a snapshot's two parts: `own` for this rank's data, and `replicated` for shared data.

    Only one rank of each node writes the replicated part. On that rank, `replicated.is_wanted` is true.
    """

    def __init__(self, snapshots: Snapshots) -> None:
        self.own, self.replicated = PartWriter(snapshots, OWN), PartWriter(snapshots, REPLICATED)


class Snapshots:
    """Takes snapshots of a training's state, and finds the snapshot to resume from.

    All ranks must pass the same arguments. Under run_elastic, pass the Round as `place`, and create a new object in
    each round. If the process was not started by ddlaunch, `enabled` is false.

    `identity` names the training in place of the program's arguments and files (docs/reference/trainings.md). With
    `any_world_size`, a snapshot of another world size is loaded too, and rank r gets the own part of rank
    r % snapshot.world_size.

    `stall_budget` is the fraction of the time that snapshots may cost. With None, their frequency adapts to how often
    the job fails. `disk_interval` is the least number of seconds between two writes to disk. The methods correspond to
    those in <ddlaunch/snapshots.hpp>.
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
        # Under another launcher the rank variables may be incomplete. No snapshots are taken then, so they are not
        # read.
        else:
            needs_world = "DDLAUNCH_GENERATION" in os.environ or is_debugging()
            world = place or (World.from_environment() if needs_world else None)
            self._handle = library.ddl_world_open_snapshots(world._raw if world else _alone(), path, options)
        if not self._handle:
            raise Error(_reason())
        _uploads.exclude_snapshots()
        _listed_folders.on_write(os.path.abspath(directory))  # The agent writes there on the program's behalf.
        self.enabled: bool = library.ddl_snapshots_enabled(self._handle) != 0
        self._borrowed = contextlib.ExitStack()  # Keeps Python buffers alive during a background copy.
        self._close = weakref.finalize(self, library.ddl_snapshots_close, self._handle)
        for argument in _arguments():
            self._describe(Fact.ARGUMENT, argument)
        self._describe_pending_files: Callable[[], None] = lambda: None
        if self.enabled and os.environ.get("RANK", "0") == "0":
            self._describe_pending_files = describe_files(functools.partial(_describe_if_open, weakref.ref(self)))
            describe_variables(self._describe)

    def resume(self, at_least: int = 0, timeout: float | None = None) -> Snapshot | None:
        """Returns the newest complete snapshot, or None if there is none whose step is `at_least` or higher.

        All ranks must call this once, before they take snapshots. Under --resume=latest it raises SystemExit(0) if the
        training has finished in an earlier launch.
        """
        if unsigned("at_least", at_least):
            self._describe(Fact.CHECKPOINT, "")
        self._choose(timeout)
        newest = ctypes.c_void_p()
        _check(library.ddl_snapshots_resume(self._handle, at_least, newest, milliseconds(timeout)))
        return Snapshot(newest) if newest else None

    def mark_loaded(self) -> None:
        """Reports that the snapshot is loaded, so that a later failure of the worker is not blamed on the snapshot.

        The first call of due() has the same effect.
        """
        library.ddl_snapshots_mark_loaded(self._handle)

    def due(self, step: int) -> bool:
        """Whether all ranks are to take a snapshot now, after `step` steps."""
        self._describe_pending_files()
        return bool(library.ddl_snapshots_due(self._handle, unsigned("the step", step)))

    def take(self, step: int, *values: Any) -> None:
        """Takes a snapshot of this rank's `values`. All ranks must call it with the same step.

        Each value is contiguous bytes-like data, or a function that writes to the file it is given.
        """
        with self.taking(step) as writer:
            _write_all(writer.own, values, writer.own.write)

    def take_replicated(self, step: int, *values: Any) -> None:
        """Takes a snapshot like take(), of state that is equal on all ranks. It can be loaded at any world size."""
        with self.taking(step) as writer:
            if writer.replicated.is_wanted:
                _write_all(writer.replicated, values, writer.replicated.write)

    def take_async(self, step: int, *values: Any) -> None:
        """Takes a snapshot like take(), but copies bytes-like values in the background until wait_copied().

        If a value is a function, its output is copied at once.

            if snapshots.due(step):
                snapshots.take_async(step, weights)
            gradients = compute(weights)
            snapshots.wait_copied()
            weights -= gradients
        """
        with self.taking(step) as writer:
            _write_all(writer.own, values, writer.own.write_async)

    def take_replicated_async(self, step: int, *values: Any) -> None:
        """Works like take_async(), for state that is equal on all ranks. The ranks of a node share the copying."""
        with self.taking(step) as writer:
            if not writer.replicated.is_wanted:
                values = tuple(itertools.filterfalse(callable, values))
            _write_all(writer.replicated, values, writer.replicated.write_async)

    def wait_copied(self) -> None:
        """Waits for the background copy, and confirms that the program has not changed the data meanwhile.

        A snapshot with a background copy fails unless this method is called.
        """
        with self._borrowed:
            _check(library.ddl_snapshots_wait_copied(self._handle))

    def abandon(self, reason: str) -> None:
        """Stops the background copy and fails its snapshot. Call it instead of wait_copied() if the data has changed.
        """
        with self._borrowed:
            library.ddl_snapshots_abandon(self._handle, reason.encode(errors="replace"))

    @contextlib.contextmanager
    def taking(self, step: int) -> Iterator[SnapshotWriter]:
        """Takes a snapshot of whatever the `with` block writes to the yielded SnapshotWriter.

        An exception in the block makes the snapshot fail on all ranks. The exception is raised again, unless it is an
        OSError for lack of space or quota.
        """
        self._describe_pending_files()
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
        """Blocks until the last snapshot is safely stored or has failed. Returns True if it is stored."""
        counts = ctypes.c_int()
        _check(library.ddl_snapshots_wait(self._handle, counts))
        return bool(counts.value)

    def finish(self) -> None:
        """Marks the training as finished. Its snapshots are removed if this process and the job then end well."""
        _uploads.exclude_snapshots()  # The program may have imported huggingface_hub during the training.
        _check(library.ddl_snapshots_finish(self._handle))
        _sudden_exit.watch()

    def close(self) -> None:
        """Waits for the last snapshot, and stops the library's threads. This also happens when the program exits."""
        self._describe_pending_files()
        self._handle = None
        self._close()
        self._borrowed.close()

    # The methods below are only for this package's PyTorch code. <ddlaunch/detail/training.h> documents the C calls.

    def _describe(self, fact: Fact, value: str) -> None:
        _check(library.ddl_snapshots_describe(self._handle, fact, os.fsencode(value)))

    def _choose(self, timeout: float | None = None) -> RawTrainingChoice:
        self._describe_pending_files()
        choice = RawTrainingChoice()
        _check(library.ddl_snapshots_choose(self._handle, choice, milliseconds(timeout)))
        if choice.is_finished:
            raise SystemExit(0)
        return choice

    def _delay_stop(self) -> None:
        library.ddl_snapshots_delay_stop(self._handle)

    def _allow_stop(self) -> None:
        _check(library.ddl_snapshots_allow_stop(self._handle))


def _describe_if_open(reference: weakref.ref[Snapshots], fact: Fact, value: str) -> None:
    if (snapshots := reference()) and snapshots._handle:
        snapshots._describe(fact, value)


def _arguments() -> list[str]:
    """Returns the command line without the Python interpreter and its switches.

    The program may have edited sys.argv, so the result is the original command line plus any arguments that were added.
    """
    present = [str(argument) for argument in sys.argv]
    typed = list(itertools.dropwhile(_INTERPRETER_SWITCH.fullmatch, getattr(sys, "orig_argv", [])[1:])) or present
    # A multiprocessing child has pipe numbers in its command line, which vary. Its sys.argv is that of its parent.
    if _CHILD_COMMAND.match(" ".join(typed)):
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
