"""A Probe whose state is named pieces. It calls <ddlaunch/detail/pieces.h> as a C program would.

The state is a sharded matrix of bytes, a replicated vector and a vector of each rank's own."""
import ctypes
from ctypes import POINTER, c_char_p, c_size_t, c_uint32, c_uint64, c_void_p

import ddlaunch
from ddlaunch._library import library as package_library
from snapshot_probe import Probe, content

REPLICATED, SHARD, OWN = range(3)
ROWS, COLUMNS = 7, 100_003

library = ctypes.CDLL(package_library._name)
library.ddl_last_error.restype = c_char_p


class RawPiece(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("type", c_char_p), ("element_bytes", c_uint64), ("kind", c_uint32),
                ("dimensions", c_uint32), ("global_shape", POINTER(c_uint64)), ("shape", POINTER(c_uint64)),
                ("offsets", POINTER(c_uint64)), ("order", POINTER(c_uint64)), ("position", c_uint64)]


def piece(name, kind, global_shape, shape=None, offsets=None, order=None, type_name="U8", element_bytes=1):
    lists = [None if numbers is None else (c_uint64 * len(numbers))(*numbers)
             for numbers in (global_shape, shape, offsets, order)]
    return RawPiece(name.encode(), type_name.encode(), element_bytes, kind, len(global_shape), *lists)


def table_of(state):
    return (RawPiece * len(state))(*[described for described, _ in state])


def pointer(handle):
    return ctypes.cast(getattr(handle, "_as_parameter_", handle), c_void_p)


def check(status):
    if status != 0:
        raise ddlaunch.Error(library.ddl_last_error().decode())


def chunk(extent, index, count):
    """As torch.chunk cuts: the last chunks may be short or empty."""
    size = -(-extent // count)
    return range(extent)[index * size:(index + 1) * size]


class PieceProbe(Probe):
    """The ranks form a mesh whose inner dimension cuts the columns into `column_shards`."""

    def __init__(self, place=None, column_shards=1, rows=ROWS, **options):
        super().__init__(place, any_world_size=True, **options)
        self.column_shards, self.rows = column_shards, rows
        self.handle = pointer(self.snapshots._handle)
        library.ddl_snapshots_use_pieces(self.handle)

    def pieces(self, owner, step):
        """Returns pairs of a piece and its bytes."""
        rows = chunk(self.rows, self.rank // self.column_shards, self.world.world_size // self.column_shards)
        columns = chunk(COLUMNS, self.rank % self.column_shards, self.column_shards)
        shard = piece("matrix", SHARD, [self.rows, COLUMNS], [len(rows), len(columns)], [rows.start, columns.start])
        return [(shard, b"".join(content(f"row {row}", step, COLUMNS)[columns.start:columns.stop] for row in rows)),
                (piece("bias", REPLICATED, [100]), content("all", step, 100)),
                (piece("seed", OWN, [30]), content(f"rank {owner}", step, 30))]

    def take(self, step):
        state = self.pieces(self.rank, step)
        with self.snapshots.taking(step) as writer:
            for is_replicated, part in enumerate((writer.own, writer.replicated)):
                chosen = [pair for pair in state if (pair[0].kind == REPLICATED) == is_replicated]
                position = 0
                for described, data in chosen:
                    described.position = position
                    position += len(data)
                    part.write(data)
                check(library.ddl_snapshots_set_pieces(self.handle, is_replicated, 0, table_of(chosen),
                                                       c_size_t(len(chosen))))
        self.step = step

    def resume(self, before_load=lambda: None):
        source = "nothing"
        if newest := self.snapshots.resume():
            self.step, source = newest.step, "memory" if newest.from_memory else "disk"
            snapshot, owner = pointer(newest.own._handle), self.rank % newest.world_size
            state = self.pieces(owner, self.step)
            status = library.ddl_snapshot_check(snapshot, owner, table_of(state), c_size_t(len(state)))
            if not library.ddl_snapshot_is_misfit(snapshot):
                check(status)
            check(library.ddl_snapshots_agree_on_fit(self.handle, library.ddl_last_error() if status else None))
            before_load()
            memory = [self.allocate(len(data)) for _, data in state]
            targets = (c_void_p * len(state))(*map(pointer, memory))
            check(library.ddl_snapshot_load(snapshot, owner, table_of(state), targets, c_size_t(len(state))))
            if any(self.read_back(memory[index], len(data)) != data for index, (_, data) in enumerate(state)):
                source = "garbage"
            self.note("loaded")
            self.snapshots.mark_loaded()
        self.note("resumed", source=source)
        return self.step

    def allocate(self, size):
        return ctypes.create_string_buffer(size)

    def read_back(self, place, size):
        return ctypes.string_at(place, size)


class DeviceProbe(PieceProbe):
    """Loads into the memory of a CUDA device."""

    def allocate(self, size):
        self.cuda, context, place = ctypes.CDLL("libcuda.so.1"), c_void_p(), c_void_p()
        assert self.cuda.cuInit(0) == 0
        assert self.cuda.cuDevicePrimaryCtxRetain(ctypes.byref(context), 0) == 0
        assert self.cuda.cuCtxSetCurrent(context) == 0
        assert self.cuda.cuMemAlloc_v2(ctypes.byref(place), c_size_t(size)) == 0
        return place

    def read_back(self, place, size):
        copy = ctypes.create_string_buffer(size)
        assert self.cuda.cuMemcpyDtoH_v2(copy, place, c_size_t(size)) == 0
        return copy.raw
