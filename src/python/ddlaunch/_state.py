"""The Python API for checkpoints, which are files that hold a training's state and outlast the training.

<ddlaunch/state.hpp> documents the behaviour in detail.
"""
from __future__ import annotations

import contextlib
import ctypes
import io
import os
import weakref
from typing import Any

from ._buffers import MemoryFile, borrowed
from ._elastic import Round
from ._library import OK, Error, RawPart, error_of, library, message_buffer, milliseconds, text_of, unsigned
from ._torch_results import results
from ._world import World


class Checkpoint:
    """A loaded checkpoint. It has the attributes `step` and `data`, a memoryview of the saved bytes."""

    def __init__(self, handle: ctypes.c_void_p) -> None:
        part = library.ddl_checkpoint_bytes(handle)
        memory = (ctypes.c_char * part.size).from_address(part.data)
        # The checkpoint is freed with `memory` and not with `self`, because views of the data may outlive this object.
        weakref.finalize(memory, library.ddl_checkpoint_free, handle).atexit = False
        self.data = memoryview(memory).cast("B")
        self.step: int = library.ddl_checkpoint_step(handle)

    def open(self) -> io.BufferedReader:
        """Returns the data as a read-only file, for torch.load or pickle.load."""
        return io.BufferedReader(MemoryFile(self.data))


class Checkpoints:
    """Saves and loads checkpoints. Under run_elastic, create a new object in each round, and pass it the Round.

    The newest `files` checkpoints stay in `directory`.

    A part of the state is contiguous bytes-like data, or a function that writes to the file it is given. The function
    is called only on the ranks that write.

    A relative `directory` follows chdir(). On a file system without rename, such as a mount of S3, a file is written
    under its final name, and is ignored until it is whole. Old files stay there unless the mount allows deleting.

    Under ddlaunch, save() compares the ranks' checksums in its 1st, 2nd, 4th, 8th... call, and warns of a difference.
    Ignore that warning if only the serialisation differs. A function that is passed to save() is never compared. A
    store that does not answer within 2 s ends the comparisons until the next load().
    """

    def __init__(self, place: Round | World, directory: str | os.PathLike, files: int = 2) -> None:
        path, reason = os.fsencode(directory), message_buffer()
        if b"\0" in path:
            raise ValueError("the directory's name contains a null byte")
        rest = (path, max(0, min(files, 2**31 - 1)), reason, len(reason))
        if isinstance(place, Round):
            self._world, self._handle = place.world, library.ddl_round_open_checkpoints(place._live(), *rest)
        else:
            self._world, self._handle = place, library.ddl_world_open_checkpoints(place._raw, *rest)
        if not self._handle:
            raise Error(text_of(reason))
        weakref.finalize(self, library.ddl_checkpoints_close, self._handle).atexit = False

    def allow_starting_over(self) -> None:
        """Lets load() return None if the job has saved a checkpoint, but none of its present nodes has one.

        Without this call, load() raises an error in that case.
        """
        library.ddl_checkpoints_allow_starting_over(self._handle)

    def load(self, timeout: float | None = None) -> Checkpoint | None:
        """Returns the newest checkpoint that any node has, or None. All ranks must call it before they save.

        One rank reads the file, and the others receive it. The result keeps its memory alive, so drop it once the state
        is restored. A job never goes back silently, and never touches another training's files:

        - If the newest file is damaged or lacks a shard, it warns and takes the one before. The next save adds
          ".damaged" to a damaged file's name.
        - If it finds only damaged files, an unreadable one, or a newer format, it raises.
        - If it finds only an older state than the job had reached, it warns and takes that state.
        - If it finds nothing although the job has saved, it raises, unless allow_starting_over() was called. If the
          program has emptied the directory in this round, it says nothing.
        - If a launch finds files of two trainings, it raises, and names one of each.
        - If a node that joins has another training's files, it warns, and a save on that node fails. If the job has not
          yet loaded or saved anything, it warns and continues that training.
        - If an earlier round's file has a higher step, it warns and takes the later round's state.
        """
        newest = ctypes.c_void_p()
        self._call(library.ddl_checkpoints_load, newest, milliseconds(timeout))
        return Checkpoint(newest) if newest else None

    def save(self, step: int, *parts: Any) -> None:
        """Saves a checkpoint to disk. Only rank 0 writes the file, and its call returns when the file is durable."""
        self._write(library.ddl_checkpoints_save, step, parts, self._world.rank == 0)

    def save_shard(self, step: int, *parts: Any) -> None:
        """Saves each rank's own shard of the state, which load() gives back. Returns when all shards are durable.

        The disk needs room for only one checkpoint more than the number that is kept, since a save first removes what
        an interrupted save has left. More than 131,072 ranks are refused. If load() had given all ranks one rank's
        copy, a warning says that the job's results are wrong if the ranks' states had differed.
        """
        self._write(library.ddl_checkpoints_save_shard, step, parts, True)

    def load_shards(self, timeout: float | None = None) -> int:
        """Opens the newest checkpoint at any world size, and returns its number of shards, or 0 if there is none.

        Call it instead of load(), and then read the shards with read_shard():

            count = checkpoints.load_shards()
            state = b"".join(checkpoints.read_shard(index).data for index in range(count))
        """
        count = ctypes.c_int()
        self._call(library.ddl_checkpoints_load_shards, count, milliseconds(timeout))
        return count.value

    def read_shard(self, index: int) -> Checkpoint:
        """Returns the shard that rank `index` saved. Call it after load_shards(), and before the next save."""
        shard = ctypes.c_void_p()
        self._call(library.ddl_checkpoints_read_shard, max(-1, min(index, 2**31 - 1)), shard)
        return Checkpoint(shard)

    def _write(self, function: Any, step: int, parts: tuple, writes: bool) -> None:
        with contextlib.ExitStack() as stack:
            if not writes:
                views = _for_comparing(parts, stack)
            else:
                views = [stack.enter_context(_borrowed(part)) for part in parts]
            raw = (RawPart * len(views))(*views)
            results.report()
            self._call(function, unsigned("the step", step), raw, len(raw))

    def _call(self, function: Any, *arguments: Any) -> None:
        reason = message_buffer()
        status = function(self._handle, *arguments, reason, len(reason))
        if status != OK:
            raise error_of(status, text_of(reason))


def _borrowed(part: Any) -> contextlib.AbstractContextManager[RawPart]:
    if callable(part):
        file = io.BytesIO()
        part(file)
        if not file.seek(0, os.SEEK_END):
            raise ValueError("the function wrote nothing to the file that it was given")
        part = file.getvalue()
    return borrowed(part)


def _for_comparing(parts: tuple, stack: contextlib.ExitStack) -> list[RawPart]:
    """Returns the buffers of a rank that does not write the checkpoint, so that their checksum can be compared.

    Such a rank may pass anything. If a part is a function or is not bytes-like, the result is empty.
    """
    if not any(map(callable, parts)):
        with contextlib.suppress(TypeError, ValueError, BufferError):
            return [stack.enter_context(_borrowed(part)) for part in parts]
    return []
