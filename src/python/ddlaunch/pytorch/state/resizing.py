"""Decides which per-rank state a newly added rank may load when a snapshot is resumed at another world size.

A new rank gets an entry of an object's state if that entry was equal on all ranks in the snapshot, and does not differ
between the ranks that have just started. Each rank reads the saved records of rank 0 and of some other ranks. The ranks
then compare digests of the entries by an all-reduce.
"""
from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable, Iterator

import torch

from ..._collectives import all_reduce, broadcast
from ..._lines import quoted_names, say, warn
from ..._pieces import Kind, load_pieces
from ..._snapshots import Snapshot
from .checksums import digest_of, memory_checksum
from .flattening import FlatState
from .inspection import canonical_text
from .objects import Generator, names_with_state
from .rebuilding import torch_constant
from .records import ObjectRecord, SavedTensor, element_bytes
from .tensors import is_dtensor

_BATCH_BYTES = 32 << 20  # Another rank's tensors are loaded for their checksums in batches of about this size.
_MAX_NAMES = 4  # a message lists at most this many names
_ABSENT = 0  # the digest of an entry that a rank lacks


@dataclasses.dataclass(frozen=True)
class Entry:
    holder: str
    key: str


@dataclasses.dataclass
class Resized:
    """Describes how one rank's load differs from the usual one because the world size has changed."""

    # The entries that belong to one rank only. A newly added rank does not load them.
    own: set[Entry] = dataclasses.field(default_factory=set)
    # The records that this rank takes over from the rank that was last in the snapshot, by object name.
    inherited: dict[str, ObjectRecord] = dataclasses.field(default_factory=dict)
    # The names of the objects that this rank must not load, because only another rank has them now.
    elsewhere: set[str] = dataclasses.field(default_factory=set)


class Resizing:
    """Compares the ranks' entries to find those that belong to one rank only.

    The constructor makes collective calls, so all ranks must create this object together.
    """

    def __init__(self, snapshot: Snapshot, records_of: Callable[[int], dict[str, ObjectRecord]],
                 states: list[FlatState], rank: int, world_size: int, is_survivor: bool) -> None:
        self._snapshot, self._grows = snapshot, world_size > snapshot.world_size
        self._states = {state.holder.name: state for state in states}
        self._is_new_rank = rank >= snapshot.world_size
        self.result = Resized()
        self.misfit: str | None = None
        first = records_of(0)
        single = self._place_single_objects(records_of, rank, world_size)
        entries = [Entry(name, key) for name, record in first.items() if name not in single for key in record.pickles]
        in_doubt = _maxima([int(self._is_in_doubt(entry, first[entry.holder])) for entry in entries])
        entries = [entry for number, entry in enumerate(entries) if in_doubt[number]]
        share = range(rank, snapshot.world_size, world_size)
        differed = _differing(entries, [self._saved_digests(records_of(owner), entries) for owner in share])
        # Under run_elastic, a process that has survived a failure may still hold trained objects. Comparing those would
        # not show whether the ranks start with equal state.
        is_compared = self._grows and (not is_survivor or snapshot.world_size == 1)
        differ_now = _differing(entries, [list(map(self._fresh_digest, entries))] if is_compared else [])
        for entry in entries:
            if entry.holder in self._states:
                self._decide(entry, entry in differed, entry in differ_now, first[entry.holder].tensors[entry.key])

    def announce(self) -> None:
        holders = {name: state.holder for name, state in self._states.items()}
        own = self.result.own
        streams = sorted(entry.holder for entry in own if isinstance(holders[entry.holder], Generator))
        if streams and self._grows:
            say(f"new ranks get random streams of their own for {quoted_names(streams)}, unless seeded alike")
        for name in sorted({entry.holder for entry in own} - set(streams)):
            names = sorted(holders[name].name_of(entry.key) for entry in own if entry.holder == name)
            more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
            effect = "new ranks keep what they began with" if self._grows else "that of the ranks that left is dropped"
            warn(f"each rank has its own {quoted_names(names[:_MAX_NAMES])}{more}, so {effect}")

    def _place_single_objects(self, records_of: Callable[[int], dict[str, ObjectRecord]], rank: int,
                              world_size: int) -> set[str]:
        """Returns the names of the untrained objects that only the first or the last rank has, and plans their load.

        Such an object, for example a moving average of the weights, belongs to the whole job. If the last rank had it,
        the rank that is last now loads it.
        """
        last, old_last = world_size - 1, self._snapshot.world_size - 1
        present = names_with_state(list(self._states.values()))
        untrained = [name for name in present if not self._states[name].holder.is_trained]
        own, old = records_of(rank if rank <= old_last else 0), records_of(old_last) if rank == last else {}
        single = {name for name in untrained if not last and self._has(own, name) != self._has(old, name)}
        for end, neighbour in ((0, 1), (last, last - 1)) if last else ():
            single |= set(broadcast(untrained, end)) - set(broadcast(present, neighbour))
        if rank >= old_last:
            self.result.elsewhere = single.difference(present)
        for name in single.intersection(present):
            if self._has(old, name) and not self._has(own, name):
                self.result.inherited[name] = old[name]
        return single

    def _has(self, records: dict[str, ObjectRecord], name: str) -> bool:
        """Whether the rank that saved `records` had the object `name`.

        A rank that passed None for the object has a record too, but that record holds only the dict {name: None}.
        """
        none = FlatState(self._states[name].holder, {"": {name: None}})
        return name in records and records[name].pickles.get("") != none.pickles[""]

    def _is_in_doubt(self, entry: Entry, record: ObjectRecord) -> bool:
        if entry.holder not in self._states:
            return False
        holder = self._states[entry.holder].holder
        if holder.resizes_itself or holder.follows_rank_0(entry.key):
            return False
        kinds = {saved.kind for saved in record.tensors[entry.key]}
        is_one_shard = kinds == {Kind.SHARD} and not record.pickles[entry.key]
        return not is_one_shard and (Kind.OWN in kinds or entry.key not in holder.replicated)

    def _decide(self, entry: Entry, has_differed: bool, differs_now: bool, tensors: list[SavedTensor]) -> None:
        holder, was_alone = self._states[entry.holder].holder, self._snapshot.world_size == 1
        has_weights = any(holder.may_be_weight(one.dtype, len(one.shape), one.requires_grad or bool(one.distribution))
                          for one in tensors)
        is_parameter = any(one.form == "parameter" for one in tensors)
        if isinstance(holder, Generator):
            is_own = has_differed or differs_now or was_alone
        # An unseeded model starts with other weights on each rank. So a difference between the initial weights counts
        # only if the snapshot has a single rank, and thus no saved weights to compare.
        elif holder.must_be_equal(entry.key) or has_weights or is_parameter:
            is_own = has_differed or (differs_now and was_alone)
        else:
            is_own = has_differed or differs_now
        if is_own:
            self.result.own.add(entry)
        is_needed = holder.must_be_equal(entry.key) or (has_weights and self._is_new_rank)
        if is_own and is_needed and not self.misfit:
            advice = "; name the models and optimisers in it one by one" if has_weights else ""
            self.misfit = (f"`{holder.name_of(entry.key)}` differs between ranks, so it loads only at world size "
                           f"{self._snapshot.world_size}{advice}")

    def _fresh_digest(self, entry: Entry) -> int:
        state = self._states.get(entry.holder)
        if state is None or entry.key not in state.pickles:
            return _ABSENT
        whole = [leaf for leaf in state.leaves_by_entry[entry.key] if not is_dtensor(leaf.value)]
        return _digest(state.pickles[entry.key], {leaf.name: memory_checksum(leaf.local) for leaf in whole})

    def _saved_digests(self, records: dict[str, ObjectRecord], entries: list[Entry]) -> list[int]:
        digests = dict.fromkeys(entries, _ABSENT)
        if self._snapshot.world_size == 1:  # A single saved rank cannot differ from another, so no digests are needed.
            return list(digests.values())
        for name, record in records.items():
            keys = [key for key in record.pickles if Entry(name, key) in digests]
            own = [saved for key in keys for saved in record.tensors[key] if saved.kind == Kind.OWN]
            checksums = self._checksums(record.owner, [saved for saved in own if saved.checksum is None])
            for key in keys:
                sums = {saved.name: checksums.get(saved.name, saved.checksum or 0) for saved in record.tensors[key]}
                digests[Entry(name, key)] = _digest(record.pickles[key], sums)
        return list(digests.values())

    def _checksums(self, owner: int, tensors: list[SavedTensor]) -> dict[str, int]:
        checksums = {}
        for batch in _batches(tensors):
            copies = {one.name: torch.empty(one.shape, dtype=torch_constant(one.dtype), device="cpu") for one in batch}
            load_pieces(self._snapshot, owner, [one.piece(None, one.order) for one in batch],
                        [copy.data_ptr() for copy in copies.values()])
            checksums.update({name: memory_checksum(copy) for name, copy in copies.items()})
        return checksums


def _digest(pickled: bytes, checksums: dict[str, int]) -> int:
    return digest_of(pickled and canonical_text(pickled), sorted(checksums.items()))


def _batches(tensors: list[SavedTensor]) -> Iterator[list[SavedTensor]]:
    batch, size = [], 0
    for saved in tensors:
        batch.append(saved)
        size += math.prod(saved.shape) * element_bytes(saved.dtype)
        if size >= _BATCH_BYTES or saved is tensors[-1]:
            yield batch
            batch, size = [], 0


def _maxima(numbers: list[int]) -> list[int]:
    return all_reduce(numbers, "max") if numbers else []


def _differing(entries: list[Entry], rows: list[list[int]]) -> set[Entry]:
    """Returns the entries whose digest is not the same in all rows of all ranks. All ranks must call this function.

    Each row holds one digest for each item of `entries`.
    """
    bounds = []
    for number in range(len(entries)):
        digests = [row[number] for row in rows]
        bounds += [max(digests, default=0), -min(digests, default=2**62)]
    bounds = _maxima(bounds)
    return {entry for number, entry in enumerate(entries) if bounds[2 * number] > -bounds[2 * number + 1]}
