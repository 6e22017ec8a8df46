"""Seeds the random generators of ranks that join a training when its world size grows.

If the program seeds a generator equally on several ranks, that generator stays equal on those ranks after a resume.
"""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..._collectives import all_gather
from .random_state import branch_generator, digest, get_state, set_state

# The digest of each generator's state as this process first saw it, by rank and generator name. Under run_elastic, a
# process that survives a restart has used its generators since, so their present states no longer show the seeding.
_first_digests: dict[tuple[int, str], int] = {}


class Seeding:
    """Records how the program has seeded `generators`. Construct it before any saved state is loaded into them."""

    def __init__(self, generators: dict[str, Any], rank: int) -> None:
        self.generators, self._rank = generators, rank
        self._digests = {name: digest(get_state(one), name) for name, one in generators.items()}
        self._earlier = [_first_digests.setdefault((rank, name), one) for name, one in self._digests.items()]
        # For each generator's name, this lists the ranks that have seeded it like this rank.
        self._alike: dict[str, list[int]] = {}

    def compare(self) -> None:
        """Finds out which ranks have seeded each generator alike. All ranks must call this when the job has grown."""
        rows = all_gather(list({*self._digests.values(), *self._earlier}))
        for name, own in self._digests.items():
            self._alike[name] = [rank for rank, row in enumerate(rows) if own in row]

    def join(self, name: str, step: int, old_world_size: int, saved_by: Callable[[int, str], Any]) -> None:
        """Sets the generator `name` on a rank that the snapshot does not have.

        If old ranks were seeded like this rank and still have equal states, the generator gets their state. Otherwise
        it gets a new seed. `saved_by(rank, name)` returns the state that an old rank has saved, or None.
        """
        old = [rank for rank in self._alike[name] if rank < old_world_size]
        states = [saved_by(rank, name) for rank in {*old[:1], *old[-1:]}]
        if states and states[0] is not None and digest(states[0]) == digest(states[-1]):
            set_state(self.generators[name], states[0])
        else:
            branch_generator(self.generators[name], step, self._alike[name][len(old)])
