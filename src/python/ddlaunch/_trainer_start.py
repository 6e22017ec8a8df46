"""Where a framework's training starts: which checkpoints in its folder are its own, and which snapshots.

A folder may hold the checkpoints of an earlier training, and a script passes the same arguments at a launch and at a
restart. So rank 0 keeps a record of each training, in a small file. Needs no framework.
"""
from __future__ import annotations

import functools
import glob
import hashlib
import json
import os
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple

_STEPS_WORTH_REPEATING = 2  # for what only a snapshot has: each rank's buffers, and the loader's random state


class OwnCheckpoint(NamedTuple):
    step: int
    is_whole: bool  # False: it loads, but lacks state, so any snapshot is better


@dataclass
class Round:
    job: str
    generation: int
    restarts: int
    world_size: int

    @classmethod
    def current(cls) -> Round:
        numbers = ("DDLAUNCH_GENERATION", "TORCHELASTIC_RESTART_COUNT", "WORLD_SIZE")
        return cls(os.environ.get("TORCHELASTIC_RUN_ID", ""), *(int(os.environ.get(name, "0")) for name in numbers))

    def follows(self, earlier: Round) -> bool:
        """Launches may share an id, and a launch's first generation varies, so a restart or a resize must show too."""
        return (self.job == earlier.job and self.generation > earlier.generation
                and (self.restarts > earlier.restarts or self.world_size != earlier.world_size))


@dataclass
class Request:
    description: str  # of the model, the data and the hyper-parameters
    batch: str  # the settings that a script may adapt to the world size
    call: int  # how many trainings this process has started before
    path: str | None  # the checkpoint that the script names
    wants_newest: bool  # the script asks for the folder's newest checkpoint


@dataclass
class Record:
    name: str
    identity: str  # of its snapshots
    request: Request
    round: Round
    foreign: dict[str, int]  # the checkpoints of other trainings, with their times
    notes: dict[str, Any] = field(default_factory=dict)  # the framework's
    is_finished: bool = False

    def write(self, folder: str) -> None:
        path = os.path.join(folder, f"training-{self.name}.json")
        try:
            os.makedirs(folder, exist_ok=True)
            with open(f"{path}.new", "w") as file:
                json.dump(asdict(self), file)
            try:
                os.replace(f"{path}.new", path)
            except OSError:  # a mount of S3; a record that is cut short is ignored
                with open(path, "w") as file:
                    json.dump(asdict(self), file)
                os.remove(f"{path}.new")
        except OSError as error:
            say(f"cannot write {path}: {error.strerror}; a restart may overlook this training's state")


def say(line: str) -> None:
    if os.environ.get("RANK", "0") == "0":
        print(f"ddlaunch: {line}", file=sys.stderr, flush=True)


say_once = functools.lru_cache(maxsize=None)(say)


def digest(*values: Any) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]


def modified(paths: list[str]) -> dict[str, int]:
    return {os.path.abspath(path): os.stat(path).st_mtime_ns for path in paths if os.path.exists(path)}


def read_records(folder: str) -> list[Record]:
    """The newest first."""
    records = []
    times = modified(glob.glob(os.path.join(glob.escape(folder), "training-*.json")))
    for path in sorted(times, key=times.__getitem__, reverse=True):
        try:
            with open(path) as file:
                kept = json.load(file)
            records.append(Record(**{**kept, "request": Request(**kept["request"]), "round": Round(**kept["round"])}))
        except (OSError, ValueError, TypeError, KeyError):
            say(f"ignoring {path}, which is damaged")
    return records


def continued(records: list[Record], request: Request, now: Round) -> Record | None:
    """The record of the training that this call goes on with."""
    for record in records:
        if (record.request.description, record.request.call) == (request.description, request.call):
            is_alike = record.request.batch == request.batch or record.round.world_size != now.world_size
            return record if now.follows(record.round) or (is_alike and not record.is_finished) else None
    # Hyper-parameters may depend on the clock or on the world size, and a restart is still the same training.
    return next((record for record in records if now.follows(record.round) and not record.is_finished
                 and record.request.call == request.call), None)


def choose(records: list[Record], request: Request, now: Round, list_own: Callable[[dict[str, Any]], dict[str, int]],
           inspect: Callable[[str, Record], OwnCheckpoint | None]) -> tuple[Record, str | None, int]:
    """The training's record, the checkpoint to load without a snapshot, and the step that a snapshot must have.

    `list_own` gives the checkpoints' paths and times, the newest first. `inspect` gives None for a half-written one.
    """
    record = continued(records, request, now)
    present = list_own(record.notes if record else {})
    wants_newest = request.wants_newest or (request.path is not None and os.path.realpath(request.path) in
                                            map(os.path.realpath, list(present)[:1]))
    origin = None if wants_newest else request.path
    if record is None or origin not in (None, record.request.path):
        name = digest(request.description, request.call)
        record = Record(name, digest(name, request.batch, origin), request, now, list_own({}))
        present = record.foreign
    elif record is not records[0] and not now.follows(record.round):  # another training has used the folder since
        record.foreign = present
    if wants_newest:
        record.foreign = {}

    fallback, at_least = origin, 0
    for path in (path for path, time in present.items() if record.foreign.get(path) != time):
        if found := inspect(path, record):
            fallback, at_least = path, max(0, found.step - _STEPS_WORTH_REPEATING) if found.is_whole else 0
            break
        say(f"passing over {path}, which is incomplete")
    record.request.batch, record.request.path, record.round = request.batch, request.path, now
    return record, fallback, at_least
