"""Tells the C library about a training and its progress, and returns the library's decisions, such as whether to load.

The decisions are made in the library so that all languages follow the same rules (docs/reference/trainings.md).
"""
from __future__ import annotations

import hashlib
import os
import sys
from collections.abc import Callable, Mapping
from typing import Any

from . import _seed
from ._library import RawLifecycleOrder, library
from ._program_facts import Fact, call_site, describe_variables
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
                  traits: Callable[[], Mapping[str, str | None]] = dict, fresh_state: Callable[[], str] = str,
                  **options: Any) -> Snapshots:
    """Opens the snapshots in `directory`, and tells the library the facts by which it recognizes this training.

    `model` describes the names and shapes of the state. Without an `identity`, the command line identifies the
    training. `traits` returns named texts that distinguish this training from others in the same launch, with None for
    a trait that is unknown. `fresh_state` describes the initial state. Only rank 0 calls these two functions.
    """
    snapshots = Snapshots(directory, identity=identity or "", **options)
    snapshots._describe(Fact.MODEL, digest(model))
    seed = _seed.on_training()
    if os.environ.get("RANK", "0") == "0":
        snapshots._describe(Fact.SEED, seed)
        _describe_fresh_state(snapshots, fresh_state)
        for name, text in {"site": call_site(), "seed": _chosen_seed(), **traits()}.items():
            if text is not None:
                snapshots._describe(Fact.TRAIT, f"{name}={text}")
    return snapshots


def _chosen_seed() -> str | None:
    """Returns the seed that the program has given to PyTorch. A larger number is a time, or was drawn at random."""
    seed = sys.modules["torch"].initial_seed() if "torch" in sys.modules else None
    return str(seed) if seed is not None and seed < 10**8 else None


def _describe_fresh_state(snapshots: Snapshots, describe: Callable[[], str]) -> None:
    try:
        text = describe() if snapshots.enabled else ""
    # The program's objects may raise anything. A random text keeps the unknown state from matching any other state.
    except Exception:
        text = os.urandom(8).hex()
    snapshots._describe(Fact.FRESH_STATE, digest(text))
