"""The Python API for checkpoints, which keep a training's state on disk and in the memory of each node's agent.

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
    """A loaded checkpoint. It has the attributes `step`, `from_memory`, and `data`, a memoryview of the saved bytes."""

    def __init__(self, handle: ctypes.c_void_p) -> None:
        part = library.ddl_checkpoint_bytes(handle)
        memory = (ctypes.c_char * part.size).from_address(part.data)
        # The checkpoint is freed with `memory` and not with `self`, because views of the data may outlive this object.
        weakref.finalize(memory, library.ddl_checkpoint_free, handle).atexit = False
        self.data = memoryview(memory).cast("B")
        self.step: int = library.ddl_checkpoint_step(handle)
        self.from_memory: bool = library.ddl_checkpoint_from_memory(handle) != 0

    def open(self) -> io.BufferedReader:
        """Returns the data as a read-only file, for torch.load or pickle.load."""
        return io.BufferedReader(MemoryFile(self.data))


class Checkpoints:
    """Saves and loads checkpoints. Under run_elastic, create a new object in each round.

    The newest `files` checkpoints stay in `directory`. If `directory` is "", checkpoints are kept only in memory.

    A part of the state is contiguous bytes-like data, or a function that writes to the file it is given. The function
    is called only on the ranks that write.

    A relative `directory` follows chdir(). On a file system without rename, such as a mount of S3, a file is written
    under its final name, and is ignored until it is whole. Old files stay there unless the mount allows deleting.

    Under ddlaunch, save() and keep() compare the ranks' checksums in their 1st, 2nd, 4th, 8th... call, and warn of a
    difference. Ignore that warning if only the serialisation differs. A function that is passed to save() is never
    compared. A store that does not answer within 2 s ends the comparisons until the next load().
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
        self._has_unseen_state = False
        weakref.finalize(self, library.ddl_checkpoints_close, self._handle).atexit = False

    def allow_starting_over(self) -> None:
        """Lets load() return None if the job has saved a checkpoint, but none of its present nodes has one.

        Without this call, load() raises an error in that case.
        """
        library.ddl_checkpoints_allow_starting_over(self._handle)

    def load(self, timeout: float | None = None) -> Checkpoint | None:
        """Returns the newest checkpoint that any node has, or None. All ranks must call it before save() or keep().

        One rank reads the file, and the others receive it. The result keeps its memory alive, so drop it once the state
        is restored. A job never goes back silently, and never touches another training's files:

        - If the newest file is damaged or lacks a shard, it warns and takes the one before. The next save adds
          ".damaged" to a damaged file's name.
        - If it finds only damaged files, an unreadable one, or a newer format, it raises.
        - If it finds only an older state than the job had reached, it warns and takes that state.
        - If it finds nothing although the job has saved, it raises, unless allow_starting_over() was called. If the job
          has only called keep(), it warns. If the program has emptied the directory in this round, it says nothing.
        - If a launch finds files of two trainings, it raises, and names one of each.
        - If a node that joins has another training's files, it warns, and a save on that node fails. If the job has not
          yet loaded, saved or kept anything, it warns and continues that training.
        - If an earlier round's file has a higher step, it warns and takes the later round's state.
        """
        newest = ctypes.c_void_p()
        self._call(library.ddl_checkpoints_load, newest, milliseconds(timeout))
        return Checkpoint(newest) if newest else None

    def save(self, step: int, *parts: Any) -> None:
        """Saves a checkpoint to disk. Only rank 0 writes the file, and its call returns when the file is durable."""
        self._write(library.ddl_checkpoints_save, step, parts, self._world.rank == 0)

    def keep(self, step: int, *parts: Any) -> None:
        """Keeps a checkpoint in memory: local rank 0 of each node hands a copy of `parts` to the node's agent.

        All ranks later load that same copy, so do not use this method for sharded state.

        A node holds two copies, which are overwritten in turn; a part that is a function writes directly into them.
        They do not count towards /dev/shm, and are freed when the job ends. The call warns and does nothing under
        another launcher, if less than a tenth of the memory would stay free, and once the program has called
        save_shard() or has got shards from load().

        If the ranks pass different bytes, a load from memory repeats the warning. If they pass a function, that load
        warns that they were not compared. If their states are equal, avoid this by calling keep() only where local_rank
        is 0.
        """
        if self._world.local_rank != 0 and not self._has_unseen_state and any(map(callable, parts)):
            self._has_unseen_state = True
            library.ddl_checkpoints_note_unseen_state(self._world._raw)
        self._write(library.ddl_checkpoints_keep, step, parts, self._world.local_rank == 0)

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
        """Returns the shard that rank `index` saved. Call it after load_shards(), and before the next save or keep."""
        shard = ctypes.c_void_p()
        self._call(library.ddl_checkpoints_read_shard, max(-1, min(index, 2**31 - 1)), shard)
        return Checkpoint(shard)

    def _write(self, function: Any, step: int, parts: tuple, writes: bool) -> None:
        with contextlib.ExitStack() as stack:
            if not writes:
                views = _for_comparing(parts, stack)
            elif function is library.ddl_checkpoints_keep and any(map(callable, parts)):
                views = [_drafted(self._handle, parts)]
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


class _Draft(io.BufferedIOBase):
    """The file that keep() gives to a part that is a function.

    It writes directly into the memory that the agent is going to hold, beginning at the offset `start`.
    """

    def __init__(self, handle: int, start: int) -> None:
        self._handle, self._start, self._offset, self.size = handle, start, 0, 0

    def readable(self) -> bool:
        return True

    writable = seekable = readable

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._offset = max(0, {os.SEEK_SET: 0, os.SEEK_CUR: self._offset, os.SEEK_END: self.size}[whence] + offset)
        return self._offset

    def write(self, data: Any) -> int:
        with borrowed(data) as raw:
            if raw.size:
                self._put(self._offset, raw)
                self._offset += raw.size
                self.size = max(self.size, self._offset)
            return int(raw.size)

    def truncate(self, size: int | None = None) -> int:
        self.size = min(self.size, self._offset if size is None else size)
        self._put(self.size, RawPart())
        return self.size

    def read(self, size: int | None = -1) -> bytes:
        data = self._bytes(self._offset, self.size if size is None or size < 0 else self._offset + size)
        self._offset += len(data)
        return data

    read1 = read

    def getvalue(self) -> bytes:
        return self._bytes(0, self.size)

    def getbuffer(self) -> memoryview:
        return memoryview(self.getvalue())

    def _bytes(self, begin: int, end: int) -> bytes:
        draft = library.ddl_checkpoints_draft(self._handle)
        size = min(end, draft.size - self._start) - begin
        return ctypes.string_at(draft.data + self._start + begin, size) if size > 0 else b""

    def _put(self, offset: int, raw: RawPart) -> None:
        status = library.ddl_checkpoints_write_draft(self._handle, self._start + offset, raw)
        if status != OK:
            raise error_of(status, str(library.ddl_last_error(), errors="replace"))


def _write_with(function: Any, file: io.BytesIO | _Draft) -> None:
    function(file)
    if not file.seek(0, os.SEEK_END):
        raise ValueError("the function wrote nothing to the file that it was given")


def _drafted(handle: int, parts: tuple) -> RawPart:
    _Draft(handle, 0).truncate(0)
    size = 0
    for part in parts:
        file = _Draft(handle, size)
        if callable(part):
            _write_with(part, file)
        else:
            file.write(part)
        size += file.size
    draft: RawPart = library.ddl_checkpoints_draft(handle)
    return draft


def _borrowed(part: Any) -> contextlib.AbstractContextManager[RawPart]:
    if callable(part):
        file = io.BytesIO()
        _write_with(part, file)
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
