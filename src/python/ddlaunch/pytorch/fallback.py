"""Detects set-ups in which snapshots cannot work. They end the job at its start, or else run without snapshots.

There are two such cases: the framework lacks a private attribute that snapshots need, or the program spawns its ranks
itself.
"""
from __future__ import annotations

import glob
import os
import sys
from collections.abc import Iterable

from .._collectives import all_reduce, broadcast
from .._elastic import Round
from .._snapshots import is_debugging
from .refusal import refuse, refuse_or_warn

# A file with such a name in a snapshot directory marks an unfinished training. Release 0.3.0 wrote the JSON files.
_RECORDS = ("training-*.record", "training-*.json")


def falls_back(missing: str | None, directories: Iterable[str | os.PathLike], caller: str | None) -> bool:
    """Returns True if the training must run without snapshots, unless that is refused. All ranks must call this.

    That is the case if any rank passes `missing`, which describes a name that its framework lacks. `caller` names the
    ddlaunch function that the program called, and is None under --snapshots. A program that calls ddlaunch may have no
    other way to resume, so its job fails instead if going on would discard progress that is saved in `directories`.
    """
    # A rank that is debugged from a snapshot may run alone, so it makes no collective call. It is useless without that
    # snapshot, so it does not fall back.
    if is_debugging():
        if missing:
            refuse(caller or "--snapshots", f"snapshots do not support {missing}")
        return False
    if not (missing := _of_first_rank(missing)):
        return False
    choice = os.environ.get("DDLAUNCH_RESUME", "auto")
    unfinished = _of_first_rank(None if choice == "never" else next(filter(_has_record, map(str, directories)), None))
    # Under run_elastic without snapshots, surviving ranks would keep their trained state while new ranks start anew.
    if caller and Round._present:
        refuse(caller, f"run_elastic needs snapshots, which do not support {missing}")
    if caller and (unfinished or choice.isdigit()):
        refuse(caller, f"snapshots do not support {missing}, so the training cannot resume; go back to the earlier "
                       "release, or start anew with --resume=never")
    effect = f", so this training cannot resume from {unfinished}" if unfinished else ""
    refuse_or_warn(f"snapshots do not support {missing}{effect}", "use an earlier release of that package")
    return True


def has_own_ranks() -> bool:
    """Returns True, unless that is refused, if a worker has itself spawned the ranks of torch.distributed.

    Snapshots cannot work then, because the library would take each process for a separate training of that worker.
    """
    dist, multiprocessing = sys.modules.get("torch.distributed"), sys.modules.get("multiprocessing")
    is_spawned = multiprocessing and multiprocessing.parent_process()
    if not is_spawned or not dist or not dist.is_available() or not dist.is_initialized():
        return False
    # Such a program often overwrites RANK and WORLD_SIZE, so other variables must give the job's size.
    variables = "ROLE_WORLD_SIZE", "GROUP_WORLD_SIZE", "LOCAL_WORLD_SIZE"
    in_role, nodes, on_node = (int(os.environ.get(name, "0")) for name in variables)
    if Round._present or not 0 < max(in_role, nodes * on_node) < dist.get_world_size():
        return False
    if dist.get_rank() == 0:
        what = f"snapshots cannot be taken, since the program has spawned its {dist.get_world_size()} ranks itself"
        remedy = "let ddlaunch start them with --nproc-per-node, and call the spawned function directly with LOCAL_RANK"
        refuse_or_warn(what, remedy, on_any_rank=True)
    return True


def _of_first_rank(text: str | None) -> str | None:
    """Returns, on all ranks, the `text` of the lowest rank that has one."""
    rank, ranks = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
    first = all_reduce(rank if text else ranks, "min") if ranks > 1 else ranks
    return broadcast(text, first) if first < ranks else text


def _has_record(directory: str) -> bool:
    return any(glob.glob(os.path.join(glob.escape(directory), pattern)) for pattern in _RECORDS)
