"""Writes the tensors and pickles of FlatState objects into a snapshot.

The descriptions of the tensors are cached between snapshots, since building them is slow.
"""
from __future__ import annotations

import dataclasses
from typing import Any

import torch

from ..._pieces import Kind, Piece, bytes_piece, set_pieces
from ..._snapshots import PartWriter, SnapshotWriter
from .copy_errors import copying
from .flattening import FlatState, Leaf
from .holder import Holder, Section
from .overlap import Overlap
from .records import SavedTensor, encode_record, encode_tensors, piece_of
from .shards import Box, box_of, distribution_of
from .tensors import as_dense, collects_gradients, device_type, dtype_name, gpu_index, is_dense, is_dtensor, order_of

# A tensor that is not dense needs a temporary copy. Such copies are written and freed once their total has this size.
_MAX_STAGED_BYTES = 64 << 20


@dataclasses.dataclass
class Rules:
    """The results of the checks before a snapshot, which decide how each tensor is saved."""

    left_out: dict[str, int]  # The checksums of the frozen tensors whose values are not saved, by name.
    # A DTensor whose mesh has fewer ranks than this is saved as each rank's own tensor, and not as shards of one
    # tensor, since the ranks outside that mesh hold other values.
    smallest_mesh: int
    device: torch.device | None  # The device on which the training runs.


class _Tensors:
    """Collects the tensors of one Section for one snapshot.

    `local`, `addresses`, `sizes` and `twins` have one item for each of `leaves`, followed by one for each of `blocks`.
    """

    def __init__(self, states: list[FlatState]) -> None:
        self.leaves = [(state.holder, leaf) for state in states for leaf in state.leaves.values()]
        self.blocks = [block for state in states for block in state.holder.blocks]
        self.local: list[torch.Tensor] = []
        # An address is None if the tensor must first be copied into a dense form.
        self.addresses: list[int | None] = []
        self.sizes: list[int] = []
        self.twins: list[int] = []  # For each tensor, the index of the first tensor that has the same memory.
        self.signature: list[Any] = []  # All properties of the tensors that a cached _Layout depends on.
        self._first_users: dict[Any, int] = {}
        for holder, leaf in self.leaves:
            local, twin = leaf.local, self._add(leaf.value, leaf.local)
            spec = None if leaf.value is local else getattr(leaf.value, "_spec", None)
            self.signature.append((leaf.name, type(leaf.value), local.dtype, local.shape, local.stride(), local.device,
                                   collects_gradients(leaf.value), spec, twin, leaf.entry in holder.replicated,
                                   holder.has_first_memory(leaf.name, local)))
        for block in self.blocks:
            local, twin = block.local, self._add(block.local, block.local)
            self.signature.append((block.name, local.dtype, local.shape, local.stride(), twin, block.global_shape,
                                   block.offsets))

    def order(self, number: int) -> list[int]:
        """Returns the order of the axes, outermost first, in which the tensor with index `number` is written."""
        local = self.local[number]
        return list(range(local.dim())) if self.addresses[number] is None else order_of(local)

    def _add(self, value: Any, local: torch.Tensor) -> int:
        """Appends a tensor to the lists, and returns the index of the first tensor that has the same memory."""
        address, size = local.data_ptr() if is_dense(local) else None, local.numel() * local.element_size()
        twin = self._first_users.setdefault((address, size) if size and address else id(value), len(self.twins))
        self.local.append(local)
        self.addresses.append(address)
        self.sizes.append(size)
        self.twins.append(twin)
        return twin


class _PartLayout:
    """Records at which offsets one section's tensors lie in one part (own or replicated) of a snapshot."""

    def __init__(self) -> None:
        self.blocks: list[int] = []  # The indices of the tensors to write, in the order of writing.
        self._pieces: list[Piece] = []  # The pieces' positions are relative to the start of the section.
        self._positions: dict[int, int] = {}  # Maps each index in `blocks` to its byte offset in the section.
        self._size = 0
        self._published_start: int | None = None

    def add(self, piece: Piece, block: int, size: int) -> None:
        if size and block not in self._positions:
            self.blocks.append(block)
            self._positions[block] = self._size
            self._size += size
        piece.position = self._positions.get(block, 0)
        self._pieces.append(piece)

    def publish(self, part: PartWriter, section: Section) -> None:
        """Gives the library the section's table of tensors. Call it before the tensors are written.

        The library keeps the table for later snapshots, so it is sent again only if the section's start has moved.
        """
        start = part.tell()
        if start != self._published_start:
            set_pieces(part, section, [dataclasses.replace(one, position=start + one.position) for one in self._pieces])
            self._published_start = start


class _Layout:
    """The cached description of one section's tensors, which holds no reference to any tensor.

    It stays valid as long as _Tensors.signature and the Rules do not change.
    """

    def __init__(self, tensors: _Tensors, rules: Rules) -> None:
        self.signature, self.rules = tensors.signature, rules
        self.own, self.replicated = _PartLayout(), _PartLayout()
        lists: dict[str, list[SavedTensor]] = {}
        pieces = {}
        for number, (holder, leaf) in enumerate(tensors.leaves):
            is_shared = is_dtensor(leaf.value) and leaf.value.device_mesh.size() >= rules.smallest_mesh
            box = box_of(leaf.value) if is_shared else None
            saved = _describe(holder, leaf, tensors.order(number), box, rules.device)
            saved.checksum = rules.left_out.get(leaf.name)
            twin_holder, twin = tensors.leaves[tensors.twins[number]]
            if twin is not leaf and twin_holder is holder and _view_of(twin) == _view_of(leaf):
                saved.same_as = twin.name
            lists.setdefault(holder.name, []).append(saved)
            if saved.checksum is None:
                pieces[number] = saved.piece(box, saved.order)
            else:  # This empty marker tells the export of a snapshot that the frozen tensor's values are missing.
                self.own.add(bytes_piece(f".omitted.{saved.name}", 0), number, 0)
        for number, block in enumerate(tensors.blocks, len(tensors.leaves)):
            pieces[number] = piece_of(block, tensors.order(number))
        self.lists = {name: encode_tensors(some) for name, some in lists.items()}
        # Sorting by size puts the large blocks, which may be copied later, next to each other.
        for number in sorted(pieces, key=tensors.sizes.__getitem__):
            part = self.replicated if pieces[number].kind == Kind.REPLICATED else self.own
            part.add(pieces[number], tensors.twins[number], tensors.sizes[number])


def _view_of(leaf: Leaf) -> Any:
    return type(leaf.value), leaf.local.dtype, leaf.local.shape, leaf.local.stride()


def _placing_of(tensor: Any) -> Any:
    return (tensor.device_mesh, tensor.placements) if is_dtensor(tensor) else None


def _describe(holder: Holder, leaf: Leaf, order: list[int], box: Box | None, main: torch.device | None) -> SavedTensor:
    value, local = leaf.value, leaf.local
    if is_dtensor(value):
        kind = Kind.SHARD if box else Kind.OWN
    else:
        kind = Kind.REPLICATED if leaf.entry in holder.replicated else Kind.OWN
    if isinstance(value, torch.nn.Parameter):
        form = "parameter"
    else:
        form = "tensor" if isinstance(value, torch.Tensor) else "array"
    shape, first = list(value.shape if box else local.shape), holder.first_tensors.get(leaf.name)
    parameter = holder.parameter_of(leaf.name)
    device = device_type(local.device)
    if local.is_cuda:
        known = [first and first.device, None if parameter is None else parameter.device, main]
        if local.device.index != gpu_index(*known):
            device += f":{(local.device.index - gpu_index(main)) % torch.cuda.device_count()}"
    return SavedTensor(
        name=leaf.name, entry=leaf.entry, kind=kind, dtype=dtype_name(local.dtype), shape=shape,
        order=order if local.numel() else list(range(len(shape))), device=device,
        form=form, requires_grad=collects_gradients(value),
        distribution=distribution_of(value) if is_dtensor(value) else None,
        follows_its_parameter=parameter is None or _placing_of(parameter) == _placing_of(value), same_as=None,
        was_never_replaced=holder.has_first_memory(leaf.name, local),
        has_first_shape=first is not None and (first.shape, first.dtype) == (value.shape, local.dtype), checksum=None)


class StateWriter:
    """Writes one training's snapshots, and reuses a section's layout while its tensors' descriptions stay the same."""

    def __init__(self, overlap: Overlap) -> None:
        self._overlap = overlap
        self._layouts: dict[Section, _Layout] = {}

    def write(self, writer: SnapshotWriter, states: list[FlatState], rules: Rules) -> None:
        records: dict[str, bytes] = {}
        for section in (Section.TRAINED, Section.OBJECTS, Section.VARYING):
            members = [state for state in states if state.holder.section is section]
            lists = self._write_section(writer, section, _Tensors(members), rules)
            for state in members:
                records.update(encode_record(state, lists.get(state.holder.name, b"[]")))
        pieces, position = [], writer.own.tell()
        for name, data in records.items():
            pieces.append(bytes_piece(name, len(data), position))
            position += len(data)
        set_pieces(writer.own, Section.RECORDS, pieces)
        writer.own.write(b"".join(records.values()))

    def _write_section(self, writer: SnapshotWriter, section: Section, tensors: _Tensors,
                       rules: Rules) -> dict[str, bytes]:
        """Writes one section's tensors, and returns each object's JSON list of tensor descriptions, by object name."""
        layout = self._layouts.get(section)
        if layout is None or layout.signature != tensors.signature or layout.rules != rules:
            layout = self._layouts[section] = _Layout(tensors, rules)
        for part, placed in ((writer.replicated, layout.replicated), (writer.own, layout.own)):
            if self._overlap.has_work_in(part):
                placed.publish(part, section)
                with copying(rules.device):
                    self._write_blocks(part, tensors, placed.blocks)
        return layout.lists

    def _write_blocks(self, part: PartWriter, tensors: _Tensors, numbers: list[int]) -> None:
        """Appends the tensors with these numbers to the part.

        Only the rank that writes the part makes dense copies. On ROCm each tensor on a GPU needs such a copy."""
        blocks: list[tuple[int, int]] = []
        staged: list[torch.Tensor] = []  # keeps the copies alive until they are written
        staged_bytes = 0
        for number in numbers:
            address, size = tensors.addresses[number], tensors.sizes[number]
            if address is not None:
                blocks.append((address, size))
            elif part.is_wanted:
                staged.append(as_dense(tensors.local[number]))
                blocks.append((staged[-1].data_ptr(), size))
                staged_bytes += size
            if staged_bytes >= _MAX_STAGED_BYTES:
                self._overlap.write_memory(part, blocks)
                blocks, staged, staged_bytes = [], [], 0
        self._overlap.write_memory(part, blocks)
