"""Leaves frozen weights out of snapshots, if the program asks for it, for as long as they are what it began with.

requires_grad=False proves nothing: an average changes without gradients, and an initialisation may have no seed. So
each snapshot compares the weights with their first values, and a load compares the first values of both processes.
"""
from __future__ import annotations

from collections.abc import Callable

from ..._collectives import all_reduce
from ..._lines import say
from .checksums import box_checksum, memory_checksum
from .flattening import FlatState, Leaf
from .model import Model
from .shards import Box, box_of, is_first_copy
from .tensors import is_dtensor


class FrozenWeights:
    """Tracks which frozen weights still have their initial values.

    With sharded weights, the constructor and left_out() are collective."""

    def __init__(self, states: list[FlatState], is_chosen: Callable[[str], bool], world_size: int) -> None:
        self._world_size = world_size
        self.checksums: dict[str, int] = {}  # the checksum of each whole tensor's initial value, by name
        self._unchanged: dict[str, int] = {}  # the faster checksums of this rank's memory
        self._sharded: list[str] = []
        for state in states:
            parameters = state.holder.parameters if isinstance(state.holder, Model) else {}
            for leaf in state.leaves.values():
                if leaf.entry in parameters and not parameters[leaf.entry].requires_grad and is_chosen(leaf.name):
                    self._add(leaf)
        halves = self._sum([half for name in self._sharded for half in divmod(self.checksums[name], 2**32)])
        for number, name in enumerate(self._sharded):
            self.checksums[name] = (halves[2 * number] * 2**32 + halves[2 * number + 1]) % 2**64

    def left_out(self, states: list[FlatState]) -> dict[str, int]:
        """The checksums of the weights that the next snapshot need not hold."""
        if not self._unchanged:
            return {}
        present = {name: leaf.local for state in states for name, leaf in state.leaves.items()}
        changed = self._unchanged.keys() - present.keys()
        for name in self._unchanged.keys() & present.keys():
            if memory_checksum(present[name]) != self._unchanged[name]:
                changed.add(name)
        counts = self._sum([int(name in changed) for name in self._sharded])
        changed.update(name for number, name in enumerate(self._sharded) if counts[number])
        if changed:
            others = f" and {len(changed) - 1} more" if len(changed) > 1 else ""
            say(f"frozen weights have changed, and are kept from now on: `{min(changed)}`{others}")
            self._sharded = [name for name in self._sharded if name not in changed]
            self._unchanged = {name: one for name, one in self._unchanged.items() if name not in changed}
        return {name: self.checksums[name] for name in self._unchanged}

    def _add(self, leaf: Leaf) -> None:
        if not is_dtensor(leaf.value):
            checksum = box_checksum(leaf.local, Box([0] * leaf.local.dim(), list(leaf.local.shape)))
        elif leaf.value.device_mesh.size() == self._world_size and (box := box_of(leaf.value)):
            checksum = box_checksum(leaf.local, box) if is_first_copy(leaf.value) else 0
            self._sharded.append(leaf.name)
        else:
            return
        self.checksums[leaf.name] = checksum
        self._unchanged[leaf.name] = memory_checksum(leaf.local)

    def _sum(self, numbers: list[int]) -> list[int]:
        return all_reduce(numbers, "sum") if numbers and self._world_size > 1 else numbers
