"""Finds out, while a program trains, whether its state could be loaded at another world size.

That requires unsharded weights to be equal on all ranks. Nothing guarantees this for a model without DDP or inside
another object, a frozen weight under DDP, another package's optimizer, or a tensor that spans only some ranks. So the
ranks compare checksums of such state before the first, second, fourth, eighth... snapshot. If the checksums differ, the
job keeps its world size. A load at another world size compares the ranks' saved state again (see resizing.py).
"""
from __future__ import annotations

from ..._collectives import all_reduce, broadcast
from .checksums import checksum_or_random, digest_of
from .flattening import FlatState, Leaf
from .holder import Holder
from .inspection import canonical_text
from .objects import names_with_state
from .optimizer import Optimizer
from .shards import box_of
from .tensors import collects_gradients, dtype_name, is_dtensor

_MODULUS = 2**31 - 1
# The all-reduce of checksums has this fixed length, because the ranks may have different objects. A hash of an object's
# name chooses the slot for its checksum.
_SLOTS = 61


def cause_in(states: list[FlatState]) -> str | None:
    """Returns why this rank's state loads only at the present world size, or None. It asks no other rank."""
    for state in states:
        if state.holder.fixed_size_cause:
            return state.holder.fixed_size_cause
        distributed = {name: leaf.value for name, leaf in state.leaves.items() if is_dtensor(leaf.value)}
        for name, tensor in {**distributed, **state.wrapping_dtensors}.items():
            if box_of(tensor) is None:
                return f"the shards of `{name}`, which are not plain blocks of its values"
    return None


class SizeCheck:
    """Compares the ranks' state, and keeps in `cause` the reason why the world size must not change, or None.

    All ranks must call the constructor and before_snapshot() together. `cause` is then the same on all ranks.
    """

    def __init__(self, states: list[FlatState], cause: str | None, rank: int, world_size: int) -> None:
        self._rank, self._world_size, self._snapshots = rank, world_size, 0
        self.cause, self._is_needed = cause, False
        if world_size > 1:
            # A rank that is added later is expected to have the objects of the last rank. Rank 0 may have extra
            # objects.
            self._common = broadcast(names_with_state(states), world_size - 1)
            holders = [state.holder for state in states]
            is_foreign = any(isinstance(one, Optimizer) and not one.is_of_pytorch for one in holders)
            has_weights = any(map(self._entries_with_weights, states))
            self._agree(cause, is_foreign or has_weights or any(map(self._unproven, states)))

    def compare_again(self) -> None:
        """Makes the next snapshot compare the ranks' state again. All ranks call it when their state may diverge."""
        self._snapshots, self._is_needed = 0, self._world_size > 1

    def before_snapshot(self, states: list[FlatState]) -> None:
        self._snapshots += 1
        if not self._is_needed or self._snapshots & (self._snapshots - 1):
            return
        terms, slots = [0] * _SLOTS, {}
        for state in states:
            slot = digest_of(state.holder.name) % _SLOTS
            for leaf in self._unproven(state):
                terms[slot] = (terms[slot] + self._term(leaf)) % _MODULUS
                slots[state.holder] = slot
            for key in self._entries_with_weights(state):
                checksum = digest_of(state.pickles[key] and canonical_text(state.pickles[key]))
                terms[slot] = (terms[slot] + checksum * self._factor([self._rank])) % _MODULUS
                slots[state.holder] = slot
        sums = all_reduce(terms, "sum")
        cause = self.cause or cause_in(states)
        for holder, slot in slots.items():
            if sums[slot] % _MODULUS:
                holder.stop_assuming()
                cause = cause or f"the state of `{holder.name}`, which differs between ranks"
        self._agree(cause, is_needed=not cause or any(state.holder.assumed for state in states))

    def _agree(self, cause: str | None, is_needed: bool) -> None:
        last, self._is_needed = all_reduce([self._rank if cause else -1, int(is_needed)], "max")
        self.cause = broadcast(cause, last) if last >= 0 else None

    def _unproven(self, state: FlatState) -> list[Leaf]:
        with_weights = self._entries_with_weights(state)
        return [leaf for leaf in state.leaves.values() if self._is_unproven(state.holder, leaf, with_weights)]

    def _entries_with_weights(self, state: FlatState) -> set[str]:
        """Returns the keys of the entries in `state` that contain a tensor which may be a trained weight.

        A newly added rank can load such an entry only if the whole entry is equal on all ranks, including its other
        tensors and plain values.
        """
        keys = set()
        for leaf in state.leaves.values() if state.holder.name in self._common and not self.cause else ():
            is_trainable = collects_gradients(leaf.value) or is_dtensor(leaf.value)
            if state.holder.may_be_weight(dtype_name(leaf.local.dtype), leaf.local.dim(), is_trainable):
                keys.add(leaf.entry)
        return keys

    def _is_unproven(self, holder: Holder, leaf: Leaf, with_weights: set[str]) -> bool:
        if leaf.entry in holder.assumed:
            return True
        if self.cause:
            return False
        if is_dtensor(leaf.value):
            return bool(leaf.value.device_mesh.size() < self._world_size)
        return leaf.entry in with_weights or (holder.must_be_equal(leaf.entry) and leaf.entry not in holder.replicated)

    def _term(self, leaf: Leaf) -> int:
        """Returns this rank's term of a sum over all ranks, which is zero if all copies of the tensor are equal.

        The term is the tensor's checksum times a factor. The factor is negative for the copy that rank 0 holds or
        shares, and is chosen so that this copy cancels all others.
        """
        ranks, coordinate = [self._rank], None
        if is_dtensor(leaf.value):
            mesh = leaf.value.device_mesh
            ranks, coordinate = mesh.mesh.flatten().tolist(), mesh.get_coordinate()
        return digest_of(leaf.name, coordinate, checksum_or_random(leaf.local)) * self._factor(ranks)

    def _factor(self, ranks: list[int]) -> int:
        return len(ranks) - self._world_size if 0 in ranks else len(ranks)
