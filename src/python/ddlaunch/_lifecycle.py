"""Tells the C library about a training and its progress, and returns the library's decisions, such as whether to load.

The decisions are made in the library so that all languages follow the same rules (docs/reference/trainings.md).
"""
from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Mapping
from typing import Any

from . import _seed
from ._library import RawLifecycleOrder, library
from ._program_facts import Fact, describe_variables
from ._snapshots import Snapshots, _check


class Lifecycle:
    """Wraps the library calls that decide how a training starts and ends. <ddlaunch/detail/training.h> has them."""

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots

    def start(self, is_last_snapshot: bool = False, checkpoint_lead: int = 0) -> RawLifecycleOrder:
        """Returns the library's decision on how to start, such as whether to load the snapshot.

        All ranks must call this after Snapshots.resume(), even if no snapshot was found.
        """
        order = RawLifecycleOrder()
        _check(library.ddl_lifecycle_start(self._snapshots._handle, bool(is_last_snapshot), checkpoint_lead, order))
        return order

    def before_first_step(self) -> None:
        """Reports again which environment variables the program has read.

        A trainer's hooks may have read more variables since open_training() reported them.
        """
        if os.environ.get("RANK", "0") == "0":
            describe_variables(self._snapshots._describe)

    def wants_last_snapshot(self) -> bool:
        return bool(library.ddl_lifecycle_wants_last_snapshot(self._snapshots._handle))

    def repeats_stop(self) -> bool:
        return bool(library.ddl_lifecycle_repeats_stop(self._snapshots._handle))

    def leave(self) -> None:
        library.ddl_lifecycle_leave(self._snapshots._handle)


def digest(*values: Any) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]


def open_training(directory: str | os.PathLike, identity: str | None, model: str,
                  traits: Callable[[], Mapping[str, str | None]] = dict, **options: Any) -> Snapshots:
    """Opens the snapshots in `directory`, and tells the library the facts by which it recognizes this training.

    `model` describes the names and shapes of the state. Without an `identity`, the command line identifies the
    training. `traits` returns the named texts that describe the opening state, with None for a trait that is unknown.
    Only rank 0 calls that function.
    """
    snapshots = Snapshots(directory, identity=identity or "", **options)
    snapshots._describe(Fact.MODEL, digest(model))
    seed = _seed.on_training()
    if os.environ.get("RANK", "0") == "0":
        snapshots._describe(Fact.SEED, seed)
        describe_traits(snapshots, {"seed": _seed.seed_of_weights(), **traits()})
    return snapshots


def describe_traits(snapshots: Snapshots, traits: Mapping[str, str | None]) -> None:
    for name, text in traits.items():
        if text is not None:
            snapshots._describe(Fact.TRAIT, f"{name}={text}")
