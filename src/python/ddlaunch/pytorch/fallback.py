"""Lets a training go on without snapshots if a release of its framework lacks something that they need."""
from __future__ import annotations

import glob
import os
from collections.abc import Iterable

from .._collectives import all_reduce, broadcast
from .._elastic import Round
from .._lines import warn_once
from .._snapshots import is_debugging
from .refusal import refuse

_RECORDS = ("training-*.record", "training-*.json")  # of an unfinished training; the second is of release 0.3.0


def falls_back(missing: str | None, directories: Iterable[str | os.PathLike], caller: str | None) -> bool:
    """Whether any rank has found something `missing`. If so, one line says it. All ranks call it.

    `caller` names the program's call, and is None under --snapshots. A program that calls ddlaunch may have no other
    way to resume. So its job ends if going on would throw away the progress in one of the `directories`."""
    if is_debugging():  # the rank may run alone, and is there only to load a snapshot
        if missing:
            refuse(caller or "--snapshots", f"snapshots do not support {missing}")
        return False
    if not (missing := _of_first_rank(missing)):
        return False
    choice = os.environ.get("DDLAUNCH_RESUME", "auto")
    unfinished = _of_first_rank(None if choice == "never" else next(filter(_has_record, map(str, directories)), None))
    if caller and Round._present:  # survivors would keep their trained state, while new ranks begin anew
        refuse(caller, f"run_elastic needs snapshots, which do not support {missing}")
    if caller and (unfinished or choice.isdigit()):
        refuse(caller, f"snapshots do not support {missing}, so the training cannot resume; go back to the earlier "
                       "release, or start anew with --resume=never")
    effect = f"it does not resume from {unfinished}" if unfinished else "only the program itself can resume it"
    warn_once(f"this training runs without snapshots, which do not support {missing}; {effect}")
    return True


def _of_first_rank(text: str | None) -> str | None:
    rank, ranks = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
    first = all_reduce(rank if text else ranks, "min") if ranks > 1 else ranks
    return broadcast(text, first) if first < ranks else text


def _has_record(directory: str) -> bool:
    return any(glob.glob(os.path.join(glob.escape(directory), pattern)) for pattern in _RECORDS)
