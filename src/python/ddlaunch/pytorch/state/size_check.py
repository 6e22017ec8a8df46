"""Finds out, while a program trains, whether its state could be loaded at another world size.

Nothing says whether a model without DDP, another package's optimizer or a tensor on a part of the ranks is the same
everywhere. So the ranks compare checksums of these before the first, second, fourth, eighth... snapshot. If they
differ, the job keeps its size. A load at another size compares own state once more.
"""
from __future__ import annotations

from ..._collectives import all_reduce, broadcast
from .checksums import digest_of, memory_checksum
from .flattening import FlatState, Leaf
from .optimizer import Optimizer
from .shards import box_of
from .tensors import is_dtensor

_MODULUS = 2**31 - 1
_SLOTS = 61  # the ranks may have named different objects, so a checksum's place depends only on the name


def cause_in(states: list[FlatState]) -> str | None:
    """What this rank can see alone."""
    for state in states:
        if state.holder.fixed_size_cause:
            return state.holder.fixed_size_cause
        distributed = {name: leaf.value for name, leaf in state.leaves.items() if is_dtensor(leaf.value)}
        for name, tensor in {**distributed, **state.wrapping_dtensors}.items():
            if box_of(tensor) is None:
                return f"the shards of `{name}`, which are not plain blocks of its values"
    return None


class SizeCheck:
    """The constructor and before_snapshot() are collective. `cause` is then the same on all ranks."""

    def __init__(self, states: list[FlatState], cause: str | None, rank: int, world_size: int) -> None:
        self._rank, self._world_size, self._snapshots = rank, world_size, 0
        self.cause, self._is_needed = cause, False
        if world_size > 1:
            holders = [state.holder for state in states]
            is_foreign = any(isinstance(one, Optimizer) and not one.is_of_pytorch for one in holders)
            self._agree(cause, is_foreign or any(map(self._unproven, states)))

    def before_snapshot(self, states: list[FlatState]) -> None:
        self._snapshots += 1
        if self.cause or not self._is_needed or self._snapshots & (self._snapshots - 1):
            return
        terms, names = [0] * _SLOTS, {}
        for state in states:
            slot = digest_of(state.holder.name) % _SLOTS
            for leaf in self._unproven(state):
                terms[slot] = (terms[slot] + self._term(leaf)) % _MODULUS
                names.setdefault(slot, state.holder.name)
        sums = all_reduce(terms, "sum")
        differing = [name for slot, name in names.items() if sums[slot] % _MODULUS]
        cause = f"the state of `{differing[0]}`, which differs between ranks" if differing else cause_in(states)
        self._agree(cause, is_needed=True)

    def _agree(self, cause: str | None, is_needed: bool) -> None:
        last, self._is_needed = all_reduce([self._rank if cause else -1, int(is_needed)], "max")
        self.cause = broadcast(cause, last) if last >= 0 else None

    def _unproven(self, state: FlatState) -> list[Leaf]:
        holder, leaves = state.holder, []
        for leaf in state.leaves.values():
            if is_dtensor(leaf.value):
                if leaf.value.device_mesh.size() < self._world_size:
                    leaves.append(leaf)
            elif holder.must_be_equal(leaf.entry) and leaf.entry not in holder.replicated:
                leaves.append(leaf)
        return leaves

    def _term(self, leaf: Leaf) -> int:
        """The terms of all ranks add up to zero if each copy of the tensor equals the one that rank 0 has a part in."""
        ranks, coordinate = [self._rank], None
        if is_dtensor(leaf.value):
            mesh = leaf.value.device_mesh
            ranks, coordinate = mesh.mesh.flatten().tolist(), mesh.get_coordinate()
        checksum = digest_of(leaf.name, coordinate, memory_checksum(leaf.local))
        return checksum * (len(ranks) - self._world_size if 0 in ranks else len(ranks))
