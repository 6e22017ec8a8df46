"""Leaves frozen weights out of snapshots while they keep their initial values, if the program asks for that.

requires_grad=False does not prove that a restart rebuilds the same values: a moving average changes without gradients,
and an initialisation may be unseeded. So each snapshot compares the weights' checksums with the initial ones, and a
load compares the saved checksums with those of the new process.
"""
from __future__ import annotations

from collections.abc import Collection

from ..._collectives import all_reduce
from ..._lines import say
from .checksums import box_checksum, memory_checksum, on_device_or_host
from .copy_errors import CopyFailed
from .flattening import FlatState, Leaf
from .model import Model
from .shards import Box, box_of, is_first_copy
from .tensors import is_dtensor


def without_gradients(states: list[FlatState]) -> list[str]:
    """Returns the leaf names of the models' parameters that have requires_grad=False."""
    names = []
    for state in states:
        parameters = state.holder.parameters if isinstance(state.holder, Model) else {}
        frozen = {key for key, one in parameters.items() if not one.requires_grad}
        names += [leaf.name for leaf in state.leaves.values() if leaf.entry in frozen]
    return names


def _checksum_of_box(leaf: Leaf, box: Box) -> int:
    return on_device_or_host(lambda tensor: box_checksum(tensor, box), leaf.local)


class FrozenWeights:
    """Tracks which frozen weights still have their initial values.

    If any weights are sharded, the constructor and left_out() are collective calls that all ranks must make.
    """

    def __init__(self, states: list[FlatState], chosen: Collection[str], world_size: int) -> None:
        self._world_size, self._chosen = world_size, set(chosen)
        self.checksums: dict[str, int] = {}  # the checksum of each whole tensor's initial value, by name
        # For each weight that is still unchanged, this holds the faster memory_checksum() of this rank's part of it.
        self._unchanged: dict[str, int] = {}
        self._sharded: list[str] = []
        for state in states:
            for leaf in state.leaves.values():
                if leaf.name in self._chosen:
                    self._add(leaf)
        halves = self._sum([half for name in self._sharded for half in divmod(self.checksums[name], 2**32)])
        for number, name in enumerate(self._sharded):
            self.checksums[name] = (halves[2 * number] * 2**32 + halves[2 * number + 1]) % 2**64

    def left_out(self, states: list[FlatState]) -> dict[str, int]:
        """Returns the checksums, by name, of the weights that are unchanged and can be left out of the next snapshot.

        Raises CopyFailed if this rank cannot read a weight. It cannot simply decide to save that weight, because
        another rank may be the one that would have to write it.
        """
        if not self._unchanged:
            return {}
        present = {name: leaf.local for state in states for name, leaf in state.leaves.items()}
        changed = self._unchanged.keys() - present.keys()
        failure = None
        for name in self._unchanged.keys() & present.keys():
            try:
                if on_device_or_host(memory_checksum, present[name]) != self._unchanged[name]:
                    changed.add(name)
            except CopyFailed as error:
                # The error is raised later, since the other ranks wait for this rank in the all-reduce below.
                failure = error
        counts = self._sum([int(name in changed) for name in self._sharded])
        changed.update(name for number, name in enumerate(self._sharded) if counts[number])
        if changed:
            others = f" and {len(changed) - 1} more" if len(changed) > 1 else ""
            say(f"frozen weights have changed, and are kept from now on: `{min(changed)}`{others}")
            self._keep(changed)
        if failure:
            raise failure
        return {name: self.checksums[name] for name in self._unchanged}

    def is_left_out(self, name: str) -> bool:
        return name in self._unchanged

    def accept(self, saved: dict[str, int]) -> list[str]:
        """Lets a load succeed although frozen weights differ from the `saved` checksums, and returns their names.

        The load leaves those weights as they are, and later snapshots save them in full. All ranks must call this
        method, and must have passed the same `chosen` names to the constructor.
        """
        names = sorted(self._chosen)
        counts = self._sum([int(name in saved and saved[name] != self.checksums.get(name)) for name in names])
        differing = [name for number, name in enumerate(names) if counts[number]]
        self.checksums.update(saved)
        self._keep({*differing, *(self._chosen - saved.keys())})
        return differing

    def _keep(self, names: set[str]) -> None:
        self._sharded = [name for name in self._sharded if name not in names]
        self._unchanged = {name: one for name, one in self._unchanged.items() if name not in names}

    def _add(self, leaf: Leaf) -> None:
        if not is_dtensor(leaf.value):
            checksum = _checksum_of_box(leaf, Box([0] * leaf.local.dim(), list(leaf.local.shape)))
        elif leaf.value.device_mesh.size() == self._world_size and (box := box_of(leaf.value)):
            checksum = _checksum_of_box(leaf, box) if is_first_copy(leaf.value) else 0
            self._sharded.append(leaf.name)
        else:
            return
        self.checksums[leaf.name] = checksum
        self._unchanged[leaf.name] = on_device_or_host(memory_checksum, leaf.local)

    def _sum(self, numbers: list[int]) -> list[int]:
        return all_reduce(numbers, "sum") if numbers and self._world_size > 1 else numbers
