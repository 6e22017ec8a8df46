"""Decides which checkpoints in a framework's folder belong to this training, and which of them it starts from.

A folder may hold the checkpoints of an earlier training. The script's arguments do not help, since they are the same at
a first launch and at a restart. So the training's record, which is stored with its snapshots, lists the checkpoints
that were there before the training began. This module imports no training framework.
"""
from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..._lines import warn, warn_once


class OwnCheckpoint(NamedTuple):
    step: int
    is_whole: bool  # Whether the checkpoint has the usual training state. If False, it loads but lacks some state.


@dataclass
class Remarks:
    """The facts that a trainer's adapter stores with the snapshots, so that they survive a restart.

    `foreign` and `abandoned` map each checkpoint's path to its modification time.
    """

    # The checkpoints of other trainings. They are loaded only if the script asks for them.
    foreign: dict[str, int] = field(default_factory=dict)
    # Checkpoints that existed when the user went back to an earlier step.
    abandoned: dict[str, int] = field(default_factory=dict)
    notes: dict[str, Any] = field(default_factory=dict)  # Further facts, by name. The README in this folder lists them.
    world_size: int = 1  # The world size at the training's previous start.


@dataclass
class Fallback:
    checkpoint: str | None  # The checkpoint to load if no snapshot is used.
    step: int = 0  # The checkpoint's step, or 0 if every snapshot is preferred to it.


def warn_if_unreadable(folder: str) -> None:
    """Warns if `folder` exists but cannot be listed. Call this before a glob, which would treat it as empty."""
    try:
        os.listdir(folder)
    except OSError as error:
        if not isinstance(error, FileNotFoundError):
            warn_once(f"cannot look for checkpoints in {folder}: {error.strerror}")


def modified(paths: list[str]) -> dict[str, int]:
    return {os.path.abspath(path): os.stat(path).st_mtime_ns for path in paths if os.path.exists(path)}


def is_newest(path: str | None, present: dict[str, int]) -> bool:
    """Returns whether `path` is the newest checkpoint, which is the first key of `present`.

    Many scripts find the newest checkpoint themselves and pass its path. That is a request to continue, not a request
    to go back to exactly this checkpoint.
    """
    return path is not None and os.path.realpath(path) in map(os.path.realpath, list(present)[:1])


def update(remarks: Remarks, present: dict[str, int], is_used_by_others: bool, goes_back: bool,
             repeats_stop: bool) -> None:
    """Updates the remarks at a launch or restart, given the checkpoints that are `present` in the folder.

    The note "ended_at" is kept only if the call will end as it did before, rather than train on.
    """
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
    """Chooses the checkpoint to load if no snapshot is used. `present` lists the checkpoints, newest first.

    `inspect` returns None for a checkpoint that looks partly written, and such a checkpoint is skipped. But a valid one
    can look like that too, if its format is unknown or its shards are on other nodes' disks. So if the script asks for
    the newest checkpoint and all look partly written, the framework still gets the newest. The exception is a single
    checkpoint of this training: a crash may have interrupted that first save, so the training starts anew.
    """
    foreign = remarks.foreign
    unreadable: list[str] = []
    if wants_newest:
        remarks.foreign = {}
    for path, time in present.items():
        if time in (remarks.foreign.get(path), remarks.abandoned.get(path)):
            continue
        if found := inspect(path, remarks):
            _pass_over(unreadable)
            # The checkpoint of a call that has ended lacks that call's final results.
            return Fallback(path, found.step if found.is_whole and "ended_at" not in remarks.notes else 0)
        unreadable.append(path)
    if wants_newest and (len(unreadable) > 1 or any(foreign.get(path) == present[path] for path in unreadable)):
        remarks.foreign = foreign  # Restore the list, so that a restart makes the same choice.
        return Fallback(unreadable[0])
    _pass_over(unreadable)
    return Fallback(None if wants_newest else named)


def _pass_over(paths: list[str]) -> None:
    for path in paths:
        warn(f"passing over {path}, which is incomplete")
