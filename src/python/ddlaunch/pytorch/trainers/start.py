"""Opens the snapshots of a trainer's call, and chooses its start: a snapshot, a checkpoint of its own, or nothing."""
from __future__ import annotations

import contextlib
import dataclasses
import json
import os
from collections.abc import Callable
from typing import Any

import torch

from ..._collectives import broadcast
from ..._lifecycle import Lifecycle, open_training
from ..._lines import say
from ..._pieces import use_pieces
from ..._snapshots import Fact, Snapshot
from ..compat import release_0_3
from ..fresh_state import of_global_generators
from ..state.tensors import shape_of
from ..traits import of_tensors
from ..training.session import ARRIVAL_SECONDS
from . import own_checkpoints
from .folder import INSIDE, Folder
from .own_checkpoints import Fallback, OwnCheckpoint, Remarks


@dataclasses.dataclass
class Call:
    """One call of a trainer, as its adapter describes it."""

    output: str  # the trainer's output directory
    model: torch.nn.Module | None
    checkpoint: Any  # the path that the script names, or None
    wants_newest: bool  # the script asks for the folder's newest checkpoint
    # Takes Remarks.notes; returns each checkpoint's time by its path, the newest first.
    list_checkpoints: Callable[[dict[str, Any]], dict[str, int]]
    inspect: Callable[[str, Remarks], OwnCheckpoint | None]
    subjects: tuple[Any, ...]  # the trainer, and for Lightning also its model and its data
    device: torch.device  # this rank's device
    # Takes the TrainerSession, and calls the framework with the adapter's hooks. None if the framework is running.
    run: Callable[[Any], Any] | None = None
    traits: Callable[[], dict[str, str | None]] = dict  # those that only the adapter can see
    directory: str | None = None  # the snapshots' folder, if the framework's arguments name one
    keeps_saved_rates: bool = True  # False: the framework decides which learning rate holds after a load


def own_rank() -> int:
    return int(os.environ.get("RANK", "0"))


def job_size() -> int:
    return int(os.environ.get("WORLD_SIZE", "1"))


class Opening:
    """A training's snapshots, and what its record remembers between rounds. All ranks create it together."""

    def __init__(self, call: Call, options: dict[str, Any]) -> None:
        named = os.fspath(call.checkpoint) if call.checkpoint else None
        self.folder = Folder(call.output, options.get("directory") or call.directory, ARRIVAL_SECONDS)
        self.directory = self.folder.path
        options = {"identity": None, **options, "directory": self.directory}
        parameters = () if call.model is None else call.model.named_parameters()
        # Whether the state fits other world sizes shows once the model is wrapped. Each snapshot records that.
        self.snapshots = open_training(**options, model=repr([(name, shape_of(one)) for name, one in parameters]),
                                       traits=lambda: self._traits(call), fresh_state=of_global_generators,
                                       any_world_size=True)
        self.lifecycle = Lifecycle(self.snapshots)
        use_pieces(self.snapshots)
        self._remarks: Remarks | None = None  # only rank 0 has the remarks
        self._legacy: release_0_3.OldRecord | None = None  # only rank 0 has the old record
        self._list_checkpoints, choice = call.list_checkpoints, None
        if own_rank() == 0:
            start = self._choose_start(call, named)
            choice = self._remarks and self._remarks.notes, start.checkpoint, start.at_least
        else:
            self.snapshots._choose(ARRIVAL_SECONDS)
        self.notes, self.checkpoint, self._at_least = broadcast(choice, 0, ARRIVAL_SECONDS)
        self.is_continued = self.checkpoint != named  # ddlaunch has chosen another start than the script named

    def resume(self) -> Snapshot | None:
        """The snapshot to start from. Without one, the start is `checkpoint`."""
        snapshot = self.snapshots.resume(self._at_least)
        if not snapshot and self.checkpoint and self.is_continued:
            say(f"resuming from {self.checkpoint}; a resume from a checkpoint cannot be checked")
        self.stop = self.notes.get("stop") if "ended_at" in self.notes else None
        if not snapshot and self.notes.pop("ended_at", None) is not None:  # the call will write checkpoints again
            self.note()
        if self._legacy:
            self._legacy.remove()
        return snapshot

    def converted(self, snapshot: Snapshot | None, device: torch.device) -> release_0_3.OldSnapshot | None:
        """None unless the snapshot has an old format."""
        is_old = snapshot and not snapshot.has_pieces
        return release_0_3.OldSnapshot(snapshot, device, self.directory) if snapshot and is_old else None

    def note(self, foreign: dict[str, int] | None = None, **notes: Any) -> None:
        self.notes.update(notes)
        if self._remarks:
            self._remarks.notes = self.notes
            self._remarks.foreign.update(foreign or {})
            self._save_remarks(self._remarks)

    def note_end(self, stop: dict[str, Any] | None) -> None:
        """The call is over, so any later checkpoint in its folder is another training's."""
        if self._remarks and "ended_at" not in self.notes:
            self.note(stop=stop, ended_at=max(self._list_checkpoints(self.notes).values(), default=0))

    def _traits(self, call: Call) -> dict[str, str | None]:
        """The model's shapes are no trait, since they always have to be equal."""
        parameters = () if call.model is None else call.model.parameters()
        traits: dict[str, str | None] = {"directory": self.folder.name, "tensors": of_tensors(parameters)}
        with contextlib.suppress(Exception):  # a subclass may lack anything
            traits.update(call.traits())
        return traits

    def _choose_start(self, call: Call, named: str | None) -> Fallback:
        snapshots = self.snapshots
        chosen_by_user = None if own_checkpoints.is_newest(named, call.list_checkpoints({})) else named
        if named:
            snapshots._describe(Fact.CHECKPOINT, chosen_by_user or "")
        folder = os.path.join(call.output, INSIDE)
        legacy = release_0_3.find_training(folder, call.subjects, chosen_by_user)
        if legacy:
            snapshots._describe(Fact.LEGACY_IDENTITY, legacy.identity)
        choice = snapshots._choose(ARRIVAL_SECONDS)

        if legacy and choice.is_of_release_0_3:
            self._legacy, remarks = legacy, Remarks(legacy.foreign, {}, legacy.notes, legacy.world_size)
        elif choice.remarks:
            remarks = Remarks(**json.loads(choice.remarks))
        else:
            remarks = Remarks(foreign=call.list_checkpoints({}))
        present = call.list_checkpoints(remarks.notes)
        repeats_stop = self.lifecycle.repeats_stop()
        own_checkpoints.update(remarks, present, choice.is_directory_used_by_others, choice.goes_back, repeats_stop)
        wants_newest = call.wants_newest or own_checkpoints.is_newest(named, present)
        start = own_checkpoints.choose(remarks, present, named, wants_newest, call.inspect)
        if "ended_at" not in remarks.notes:  # no training can go on from the last snapshot of a stopped call
            start.at_least = max(start.at_least, remarks.notes.get("stop_snapshot", -1) + 1)
        remarks.world_size, self._remarks = job_size(), remarks
        self._save_remarks(remarks)
        return start

    def _save_remarks(self, remarks: Remarks) -> None:
        self.snapshots._describe(Fact.REMARKS, json.dumps(dataclasses.asdict(remarks)))
