"""Gives random streams to the ranks that join a training, so that those which were seeded alike stay alike."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..._collectives import all_gather
from .random_state import branch_generator, digest, get_state, set_state

# The first digest for each rank number and name. Under run_elastic, a survivor's generators have moved on since.
_first_digests: dict[tuple[int, str], int] = {}


class Seeding:
    """Notes how the program has seeded some generators. Make it before anything is loaded into them."""

    def __init__(self, generators: dict[str, Any], rank: int) -> None:
        self.generators, self._rank = generators, rank
        self._digests = {name: digest(get_state(one), name) for name, one in generators.items()}
        self._earlier = [_first_digests.setdefault((rank, name), one) for name, one in self._digests.items()]
        self._alike: dict[str, list[int]] = {}  # the ranks that have seeded each generator as this one has

    def compare(self) -> None:
        """All ranks call it when the job has grown."""
        rows = all_gather(list({*self._digests.values(), *self._earlier}))
        for name, own in self._digests.items():
            self._alike[name] = [rank for rank, row in enumerate(rows) if own in row]

    def join(self, name: str, step: int, old_world_size: int, saved_by: Callable[[int, str], Any]) -> None:
        """Sets a new rank's generator. `saved_by` returns an old rank's state of it, or None.

        It continues the stream of the old ranks that were seeded alike, unless those have drifted apart."""
        old = [rank for rank in self._alike[name] if rank < old_world_size]
        states = [saved_by(rank, name) for rank in {*old[:1], *old[-1:]}]
        if states and states[0] is not None and digest(states[0]) == digest(states[-1]):
            set_state(self.generators[name], states[0])
        else:
            branch_generator(self.generators[name], step, self._alike[name][len(old)])
