"""Describes the data in a snapshot as a table of pieces, which are named tensors or blocks of tensors, and loads them.

This module wraps the C functions that <ddlaunch/detail/pieces.h> documents.
"""
from __future__ import annotations

import array
import ctypes
import dataclasses
import enum
from collections.abc import Sequence

from ._library import OK, Error, RawPiece, library
from ._snapshots import PartWriter, Snapshot, Snapshots, _check, _reason


class Misfit(Error):
    """Raised when a snapshot is intact, but does not match the program's state, for example in a tensor's shape."""


class Kind(enum.IntEnum):
    """Says whether a piece is equal on all ranks, is a block of a larger tensor, or belongs to one rank only.

    The values mirror the C enum ddl_piece_kind.
    """

    REPLICATED, SHARD, OWN = range(3)


@dataclasses.dataclass
class Piece:
    """Describes a named tensor in a snapshot, or one block of that tensor. The fields mirror the C struct ddl_piece."""

    name: str
    type: str
    element_bytes: int
    kind: int
    global_shape: Sequence[int]
    shape: Sequence[int] | None = None
    offsets: Sequence[int] | None = None
    order: Sequence[int] | None = None
    position: int = 0


class _RawTable:
    """Converts Pieces to a C array of ddl_piece, and keeps alive the memory that the array points to."""

    def __init__(self, pieces: Sequence[Piece]) -> None:
        self._extents: dict[tuple[int, ...], array.array[int]] = {}
        self._array = (RawPiece * len(pieces))(*map(self._raw, pieces))
        self._as_parameter_ = ctypes.cast(self._array, ctypes.POINTER(RawPiece))

    def _raw(self, piece: Piece) -> RawPiece:
        extents = map(self._address, (piece.global_shape, piece.shape, piece.offsets, piece.order))
        return RawPiece(_encoded(piece.name), piece.type.encode(), piece.element_bytes, piece.kind,
                        len(piece.global_shape), *extents, piece.position)

    def _address(self, numbers: Sequence[int] | None) -> int | None:
        if not numbers:
            return None
        return self._extents.setdefault(tuple(numbers), array.array("Q", numbers)).buffer_info()[0]


def use_pieces(snapshots: Snapshots) -> None:
    library.ddl_snapshots_use_pieces(snapshots._handle)


def explain_fixed_size(snapshots: Snapshots, cause: str) -> None:
    library.ddl_snapshots_explain_fixed_size(snapshots._handle, _encoded(cause))


def set_pieces(part: PartWriter, section: int, pieces: Sequence[Piece]) -> None:
    _check(library.ddl_snapshots_set_pieces(part._snapshots._handle, part._part, section, _RawTable(pieces),
                                            len(pieces)))


def agree_on_fit(snapshots: Snapshots, misfit: str | None) -> None:
    """Raises Error on all ranks if any rank passes a reason why its state does not fit. All ranks call it."""
    _check(library.ddl_snapshots_agree_on_fit(snapshots._handle, _encoded(misfit) if misfit else None))


def check_pieces(snapshot: Snapshot, owner: int, wanted: Sequence[Piece]) -> None:
    _check_fit(snapshot, library.ddl_snapshot_check(snapshot._handle, owner, _RawTable(wanted), len(wanted)))


def load_pieces(snapshot: Snapshot, owner: int, wanted: Sequence[Piece], addresses: Sequence[int]) -> None:
    targets = (ctypes.c_void_p * len(wanted))(*addresses)
    _check_fit(snapshot, library.ddl_snapshot_load(snapshot._handle, owner, _RawTable(wanted), targets, len(wanted)))


def bytes_piece(name: str, size: int, position: int = 0) -> Piece:
    return Piece(name, "U8", 1, Kind.OWN, (size,), position=position)


def load_bytes(snapshot: Snapshot, owner: int, prefix: str) -> dict[str, bytes]:
    """Loads the byte strings that the rank `owner` saved with bytes_piece() under names that begin with `prefix`.

    The keys of the result are the names without the prefix.
    """
    table, count = ctypes.POINTER(RawPiece)(), ctypes.c_size_t()
    _check(library.ddl_snapshot_pieces(snapshot._handle, owner, table, count))
    start, wanted = _encoded(prefix), []
    for number in range(count.value):
        raw = table[number]
        if raw.name.startswith(start) and raw.dimensions == 1:
            wanted.append(bytes_piece(raw.name.decode(), ctypes.c_uint64.from_address(raw.global_shape).value))
    buffers = {one.name[len(prefix):]: ctypes.create_string_buffer(one.global_shape[0]) for one in wanted}
    load_pieces(snapshot, owner, wanted, [ctypes.addressof(buffer) for buffer in buffers.values()])
    return {name: buffer.raw for name, buffer in buffers.items()}


def _check_fit(snapshot: Snapshot, status: int) -> None:
    if status != OK and library.ddl_snapshot_is_misfit(snapshot._handle):
        raise Misfit(_reason())
    _check(status)


def _encoded(text: str) -> bytes:
    return text.encode(errors="backslashreplace")
