"""A process's place in its job, and the job's key-value store."""
from __future__ import annotations

import ctypes
from dataclasses import dataclass, field

from ._library import NOT_FOUND, OK, Error, RawBytes, RawWorld, error_of, library, message_buffer, milliseconds, text_of


class Store:
    """A connection to the job's store, the one that PyTorch calls TCPStore. Keys are str, values bytes or str.

    Each call blocks at most `timeout` seconds (None: 300) and then raises Timeout; other failures are Error. Threads
    take turns on one connection.

    A forked child needs its own connection.
    """

    def __init__(self, handle):
        self._handle = handle

    @classmethod
    def connect(cls, host, port, timeout=None):
        """The store at host:port, which somebody serves already."""
        reason = message_buffer()
        handle = library.ddl_store_open(host.encode(), port, milliseconds(timeout), reason, len(reason))
        if not handle:
            raise Error(text_of(reason))
        return cls(handle)

    def prefixed(self, prefix):
        """The same connection, with all keys below `prefix`."""
        handle = library.ddl_store_prefixed(self._handle, prefix.encode())
        if not handle:
            raise MemoryError
        return Store(handle)

    def set(self, key, value, timeout=None):
        if isinstance(value, int):  # bytes() would make that many zeros
            raise TypeError("a value is bytes or str; add() keeps numbers")
        value = value.encode() if isinstance(value, str) else bytes(value)
        self._check(library.ddl_store_set(self._handle, key.encode(), value, len(value), milliseconds(timeout)))

    def get(self, key, timeout=None):
        """Waits for the key."""
        return self._read(library.ddl_store_get, key, timeout)

    def try_get(self, key, timeout=None):
        """None if the key is not there."""
        return self._read(library.ddl_store_try_get, key, timeout)

    def add(self, key, delta, timeout=None):
        total = ctypes.c_int64()
        self._check(library.ddl_store_add(self._handle, key.encode(), delta, total, milliseconds(timeout)))
        return total.value

    def wait(self, keys, timeout=None):
        array = (ctypes.c_char_p * len(keys))(*(key.encode() for key in keys))
        self._check(library.ddl_store_wait(self._handle, array, len(keys), milliseconds(timeout)))

    def delete(self, key, timeout=None):
        """Whether it was there."""
        existed = ctypes.c_int()
        self._check(library.ddl_store_delete(self._handle, key.encode(), existed, milliseconds(timeout)))
        return existed.value != 0

    def barrier(self, key: str, world_size: int, timeout: float | None = None, *, rank: int | None = None) -> None:
        """Until `world_size` callers have come. It may be tried again after Timeout.

        Either all callers give their `rank` or none does. With ranks, Timeout names those that are missing, and
        a key can be used again on the same connection.

        torchrun can keep its store across restarts, so put World.restart_count into the key there. It counts
        restarts for each node, so on several nodes set TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1 instead.
        """
        limit = milliseconds(timeout)
        if rank is None:
            self._check(library.ddl_store_barrier(self._handle, key.encode(), world_size, limit))
        else:
            self._check(library.ddl_store_barrier_of_rank(self._handle, key.encode(), rank, world_size, limit))

    def __del__(self, close=library.ddl_store_close):  # bound here: modules may be gone when an interpreter ends
        close(self._handle)

    def _read(self, function, key, timeout):
        value = RawBytes()
        status = function(self._handle, key.encode(), value, milliseconds(timeout))
        if status == NOT_FOUND:
            return None
        self._check(status)
        try:
            return ctypes.string_at(value.data, value.size)
        finally:
            library.ddl_bytes_free(value)

    def _check(self, status):
        if status != OK:
            raise error_of(status, library.ddl_store_error(self._handle).decode(errors="replace"))


@dataclass(frozen=True)
class World:
    """Where this process stands in its job; <ddlaunch/worker.hpp> says what each number means."""

    rank: int
    world_size: int
    local_rank: int
    local_world_size: int
    node: int
    nodes: int
    generation: int
    restart_count: int
    max_restarts: int
    state_source: int  # the rank whose process has stayed longest; -1: all are fresh
    launched: bool
    master_addr: str
    master_port: int
    job_id: str
    _raw: RawWorld = field(repr=False, compare=False)

    @classmethod
    def from_environment(cls):
        """From what ddlaunch, torchrun, srun or mpirun have set; Error names what is missing."""
        raw, reason = RawWorld(), message_buffer()
        if library.ddl_world_from_environment(raw, reason, len(reason)) != OK:
            raise Error(text_of(reason))
        return cls.of(raw)

    @classmethod
    def of(cls, raw):
        own = RawWorld.from_buffer_copy(raw)
        values = {name: getattr(own, name) for name in cls.__dataclass_fields__ if name != "_raw"}
        values.update({name: value.decode() for name, value in values.items() if isinstance(value, bytes)},
                      launched=own.launched != 0)
        return cls(**values, _raw=own)

    def connect_store(self, timeout=None):
        """A new connection to the job's store, which rank 0 serves where no launcher does."""
        reason = message_buffer()
        handle = library.ddl_world_connect_store(self._raw, milliseconds(timeout), reason, len(reason))
        if not handle:
            raise Error(text_of(reason))
        return Store(handle)
