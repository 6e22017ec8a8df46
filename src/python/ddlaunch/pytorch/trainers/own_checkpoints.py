"""Which checkpoints in a framework's folder belong to this training, and which of them it starts from.

A folder may hold the checkpoints of an earlier training, and a script passes the same arguments at a launch and at a
restart. So the training's record remembers what was there before. Needs no framework.
"""
from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..._lifecycle import CheckpointKind, oldest_step
from ..._lines import warn, warn_once


class OwnCheckpoint(NamedTuple):
    step: int
    is_whole: bool  # False: it loads, but lacks state
    is_exact: bool = False  # it has all that a snapshot of its step has


@dataclass
class Remarks:
    """What an adapter keeps in the training's record. Checkpoints are listed by path, with their times."""

    # Other trainings' checkpoints; the script may still ask for them.
    foreign: dict[str, int] = field(default_factory=dict)
    # Checkpoints that existed when the user went back to an earlier step.
    abandoned: dict[str, int] = field(default_factory=dict)
    notes: dict[str, Any] = field(default_factory=dict)  # facts that the framework's adapter keeps
    world_size: int = 1  # the last round's number of ranks


@dataclass
class Fallback:
    checkpoint: str | None  # the checkpoint to load if there is no snapshot
    at_least: int = 0  # the step that a snapshot must have to win over it


def warn_if_unreadable(folder: str) -> None:
    """Call this before a glob, which takes a folder that it cannot read for an empty one."""
    try:
        os.listdir(folder)
    except OSError as error:
        if not isinstance(error, FileNotFoundError):
            warn_once(f"cannot look for checkpoints in {folder}: {error.strerror}")


def modified(paths: list[str]) -> dict[str, int]:
    return {os.path.abspath(path): os.stat(path).st_mtime_ns for path in paths if os.path.exists(path)}


def is_newest(path: str | None, present: dict[str, int]) -> bool:
    """Many scripts look for the newest checkpoint themselves. Such a path is not a request to go back to it."""
    return path is not None and os.path.realpath(path) in map(os.path.realpath, list(present)[:1])


def update(remarks: Remarks, present: dict[str, int], is_used_by_others: bool, goes_back: bool,
             repeats_stop: bool) -> None:
    """Updates the remarks for a new round. The note "ended_at" stays only if the call is to end as it did before."""
    notes = remarks.notes
    if goes_back:
        remarks.abandoned = present
        notes.pop("stop_snapshot", None)
    if goes_back or (notes.get("stop") and not repeats_stop):
        notes.pop("ended_at", None)
    later = {path: time for path, time in present.items() if time > notes.get("ended_at", time)}
    remarks.foreign.update(later)
    if later or is_used_by_others:
        notes["is_folder_shared"] = True
    if notes.get("is_unsupported") or (is_used_by_others and "ended_at" not in notes):
        remarks.foreign = present


def choose(remarks: Remarks, present: dict[str, int], named: str | None, wants_newest: bool,
           inspect: Callable[[str, Remarks], OwnCheckpoint | None]) -> Fallback:
    """`present` has the newest checkpoint first. `inspect` gives None for one that looks half written.

    So does one in an unknown format, or with shards on other nodes' disks. If the script asks for a checkpoint and all
    look like that, the framework gets the newest. Only a first save that a fault may have cut short starts anew."""
    foreign = remarks.foreign
    unreadable: list[str] = []
    if wants_newest:
        remarks.foreign = {}
    for path, time in present.items():
        if time in (remarks.foreign.get(path), remarks.abandoned.get(path)):
            continue
        if found := inspect(path, remarks):
            _pass_over(unreadable)
            return Fallback(path, oldest_step(found.step, _kind_of(found, has_ended="ended_at" in remarks.notes)))
        unreadable.append(path)
    if wants_newest and (len(unreadable) > 1 or any(foreign.get(path) == present[path] for path in unreadable)):
        remarks.foreign = foreign  # so that a restart decides in the same way
        return Fallback(unreadable[0])
    _pass_over(unreadable)
    return Fallback(None if wants_newest else named)


def _kind_of(checkpoint: OwnCheckpoint, has_ended: bool) -> CheckpointKind:
    """Only an exact checkpoint has what a call leaves at its end."""
    if checkpoint.is_exact:
        return CheckpointKind.EXACT
    return CheckpointKind.INEXACT if checkpoint.is_whole and not has_ended else CheckpointKind.PARTIAL


def _pass_over(paths: list[str]) -> None:
    for path in paths:
        warn(f"passing over {path}, which is incomplete")
