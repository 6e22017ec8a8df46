"""Loads one object from a snapshot in two phases, checking and reading.

All objects are checked first, so that a mismatch in any of them is found before the program's state changes.
"""
from __future__ import annotations

from collections.abc import Collection
from typing import Any

import torch

from ..._pieces import Misfit, Piece, check_pieces, load_pieces
from ..._snapshots import Snapshot
from . import rebuilding
from .flattening import FlatState
from .holder import LAYOUT, Block
from .inspection import Global, Inspection
from .records import ObjectRecord, SavedTensor, piece_of
from .targets import Targets, empty_like
from .tensors import as_plain, await_work, is_dense, order_of
from .unpickling import unpickle

_DISTRIBUTED = Global(rebuilding.__name__, "distributed")


class RecordLoad:
    """A planned load of one object, which read() carries out.

    The constructor raises Misfit if the saved state does not match the object. The entries whose keys are in `kept` are
    not loaded, and keep their current values.
    """

    def __init__(self, snapshot: Snapshot, record: ObjectRecord, state: FlatState, targets: Targets,
                 kept: Collection[str] = (), allows_new: bool = False) -> None:
        self._snapshot, self._record, self._state, self._targets = snapshot, record, state, targets
        self.holder = state.holder
        self._keys = [key for key in record.pickles if key not in kept]
        self._values: dict[str, Any] = {}  # The tensors that the loaded state will contain, by name.
        self._pieces: list[Piece] = []
        self._memory: list[torch.Tensor] = []  # The destination tensor for each item of _pieces.
        # Pairs of a tensor that the library cannot fill directly and the temporary host tensor that is loaded for it.
        self._staged: list[tuple[torch.Tensor, torch.Tensor]] = []
        if record.kind != self.holder.kind:
            raise Misfit(f"`{self.holder.name}` is {self.holder.kind} now, but {record.kind} in the snapshot")
        for key in self._keys:
            self._check_pickle(key)
        self.layout = self._entry(LAYOUT) if LAYOUT in self._keys else None
        self.holder.new = self.holder.find_new(record.pickles, state.entries, self.layout) if allows_new else ()
        self._kept = {key: state.entries[key] for key in (*kept, *self.holder.new) if key in state.entries}
        self.holder.check(record.pickles, state.entries, self.layout)
        for key in self._keys:
            for saved in record.tensors[key]:
                self._plan(saved)
        for block in self.holder.blocks:
            self._plan_block(block)
        check_pieces(snapshot, record.owner, self._pieces)

    def read(self) -> dict[str, Any]:
        """Reads the saved values into the tensors, and returns the entries to pass to the holder's load()."""
        staged_devices = {tensor.device for tensor, _ in self._staged}
        for device in staged_devices | {one.device for one in self._memory}:
            await_work(device)  # a kernel may still be using the memory
        load_pieces(self._snapshot, self._record.owner, self._pieces, [one.data_ptr() for one in self._memory])
        for tensor, values in self._staged:
            # An expanded tensor has axes with stride 0, which copy_() refuses. Only one index of such an axis is
            # copied.
            distinct = tuple(slice(None) if stride else slice(1) for stride in tensor.stride())
            as_plain(tensor)[distinct].copy_(values[distinct])
        for device in staged_devices:
            # The copies must be complete, since the program may read the tensors on any CUDA stream.
            await_work(device)
        return {**{key: self._entry(key) for key in self._keys}, **self._kept}

    def _check_pickle(self, key: str) -> None:
        content = Inspection(self._record.pickles[key])
        self.holder.permits.check(self.holder.title, content)
        for path, _local, distribution in content.calls.get(_DISTRIBUTED, ()):
            self._targets.saved_placing(path, distribution, self._like(path))

    def _plan(self, saved: SavedTensor) -> None:
        target = self._targets.choose(saved, self._state)
        self._values[saved.name], memory = target.value, target.local
        if memory is None or not memory.numel():
            return
        if not is_dense(memory):
            memory = empty_like(saved, memory.shape, "cpu")
            self._staged.append((target.local, memory))
        self._pieces.append(saved.piece(target.box, order_of(memory)))
        self._memory.append(memory)

    def _plan_block(self, block: Block) -> None:
        memory = block.local
        if not is_dense(memory):
            memory = torch.empty(memory.shape, dtype=memory.dtype, device="cpu")
            self._staged.append((block.local, memory))
        self._pieces.append(piece_of(block, order_of(memory)))
        self._memory.append(memory)

    def _entry(self, key: str) -> Any:
        pickled = self._record.pickles[key]
        if not pickled:
            return self._values[self._record.tensors[key][0].name]
        return unpickle(pickled, self.holder.permits, tensor=self._values.__getitem__, distributed=self._distributed)

    def _distributed(self, name: str, local: torch.Tensor, distribution: dict[str, Any]) -> Any:
        return self._targets.wrap(name, local, distribution, self._like(name))

    def _like(self, name: str) -> Any:
        return self._state.wrapping_dtensors.get(name, self.holder.parameter_of(name))
