"""Defines resumable(), which adds snapshots to a hand-written training loop.

PyTorch is imported only when resumable() is called under ddlaunch. A snapshot is taken just before the loop gets its
next step or batch. So a resumed epoch always has a batch left, and no code of a completed epoch runs again.
"""
from __future__ import annotations

import builtins
import itertools
import os
from collections.abc import Iterable, Iterator
from typing import Any

from ...._elastic import Round
from ... import needed_names
from ...fallback import falls_back
from ...refusal import refuse
from .progress import Progress


def resumable(steps: Iterable[Any], *state: Any, loader: Any = None,
              directory: str | os.PathLike = "ddlaunch-snapshots", identity: str | None = None,
              stall_budget: float | None = None, disk_interval: float = 300) -> Iterable[Any]:
    """Wraps a training's outermost loop, which then continues from the newest snapshot. All ranks call it, once.

        for step in ddlaunch.resumable(range(steps), model, optimizer, scheduler):
        for epoch, loader in ddlaunch.resumable(range(epochs), model, optimizer, scheduler, loader=loader):

    `state` is a DeepSpeed engine, or objects with state_dict(). A resume also restores the random state, the position
    in the data, and the numbers and tensors that the loop carries from one iteration to the next in variables. The
    program's own checkpoint is preferred if the range starts later than the snapshot, or if the optimizer has made more
    steps. `identity` identifies the training in place of its arguments and files. The training counts as finished only
    if the loop runs to its end. Without ddlaunch, the loop runs as it would without this call.

    The loop's body needs no changes. Variables are restored even if a method of `self` or a function of the script
    changes them. Anything else that the loop changes, such as a flag, best weights, a meter or a reader, is not
    restored; a message names it, and so does the check of each resume. If the loop's function was edited since the
    start, or its file cannot be read, snapshots go on without the loop's variables, and a warning says so.

    If a prefetcher wraps the loader, pass the prefetcher as `loader`, or the prefetched batches are lost. At another
    world size, data that has a length but cannot be redistributed exactly continues at the same fraction of its epoch,
    with a warning that samples may be repeated or missed.

    DDP's join(), run_elastic, and DeepSpeed with pipelines, AutoEP, NVMe or a curriculum are refused at the start.
    """
    if "DDLAUNCH_GENERATION" not in os.environ:
        return _plain(steps, loader)
    if Progress.has_begun:
        refuse("resumable()", "it was called a second time; wrap the outermost loop, and give the batches as loader=")
    if Round._present:
        refuse("resumable()", "it does not work under run_elastic; use ddlaunch.Training there")
    from ...training.session import Options
    from .loop import Loop
    Progress.has_begun = True
    if falls_back(needed_names.find_missing(needed_names.STATE, needed_names.LOADERS), [directory], "resumable()"):
        return _plain(steps, loader)
    Progress.may_skip = True
    return Loop(steps, state, loader).run(Options(os.fspath(directory), identity, stall_budget, disk_interval))


def _plain(steps: Iterable[Any], loader: Any) -> Iterable[Any]:
    return steps if loader is None else ((epoch, loader) for epoch in steps)


def enumerate(iterable: Iterable[Any], start: int = 0) -> Iterator[tuple[int, Any]]:
    """Works like Python's enumerate(), but also counts the batches that a resumed loop skips."""
    return _counting_skipped(iter(iterable), start) if Progress.may_skip else builtins.enumerate(iterable, start)


def _counting_skipped(items: Iterator[Any], start: int) -> Iterator[tuple[int, Any]]:
    before = Progress.skipped
    for first in items:
        yield from builtins.enumerate(itertools.chain([first], items), start + Progress.skipped - before)
