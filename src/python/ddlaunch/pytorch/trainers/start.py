"""Opens the snapshots of a trainer's call, and chooses whether it starts from a snapshot, a checkpoint or scratch."""
from __future__ import annotations

import contextlib
import dataclasses
import json
import os
from collections.abc import Callable
from typing import Any

import torch

from ..._collectives import broadcast
from ..._lifecycle import Lifecycle, describe_traits, open_training
from ..._lines import say
from ..._pieces import use_pieces
from ..._snapshots import Fact, Snapshot
from .. import stored_formats
from ..check import ResumeCheck
from ..state import weights
from ..state.permits import Permits
from ..state.tensors import shape_of
from ..training.session import ARRIVAL_SECONDS
from ..traits import of_weights
from . import own_checkpoints
from .folder import INSIDE, Folder
from .own_checkpoints import Fallback, OwnCheckpoint, Remarks


@dataclasses.dataclass
class Call:
    """Describes one call of train(), fit() or pretrain(). The framework's adapter fills it in."""

    output: str  # the trainer's output directory
    model: torch.nn.Module | None
    checkpoint: Any  # The path of the checkpoint that the script asks for, or None.
    wants_newest: bool  # Whether the script asks for the newest checkpoint in the folder.
    # This function takes Remarks.notes, and returns each checkpoint's modification time by path, newest first.
    list_checkpoints: Callable[[dict[str, Any]], dict[str, int]]
    inspect: Callable[[str, Remarks], OwnCheckpoint | None]
    # The trainer, and for Lightning also its model and data. They identify a training that ddlaunch 0.3 has saved.
    subjects: tuple[Any, ...]
    device: torch.device  # this rank's device
    # This function takes the TrainerSession, and calls the framework with the adapter's hooks installed. It is None for
    # Megatron, which is already running when its call is described.
    run: Callable[[Any], Any] | None = None
    # This function returns the traits of the call's optimizer, data and weights. If it is None, only the weights count.
    traits: Callable[[], dict[str, str | None]] | None = None
    directory: str | None = None  # The snapshots' folder, if the framework's arguments name one.
    # Whether a resume keeps the saved learning rates. If False, the framework decides which rates apply after a load.
    keeps_saved_rates: bool = True
    permits: Permits = dataclasses.field(default_factory=Permits)  # What the snapshots' pickles may refer to.
    # This function takes a snapshot's small values, and returns the pickles among them that the adapter loads later.
    pickles_in: Callable[[dict[str, Any]], list[bytes]] = lambda _: []


def own_rank() -> int:
    return int(os.environ.get("RANK", "0"))


def job_size() -> int:
    return int(os.environ.get("WORLD_SIZE", "1"))


class Opening:
    """Opens a training's snapshots, chooses its start, and keeps the notes that must survive a restart.

    All ranks must construct it together.
    """

    def __init__(self, call: Call, options: dict[str, Any]) -> None:
        named = os.fspath(call.checkpoint) if call.checkpoint else None
        self.folder = Folder(call.output, options.get("directory") or call.directory, ARRIVAL_SECONDS)
        self.directory = self.folder.path
        options = {"identity": None, **options, "directory": self.directory}
        parameters = () if call.model is None else call.model.named_parameters()
        # Whether the state can be loaded at another world size is known only once the model is wrapped. So assume here
        # that it can. Each snapshot records the real answer.
        self.snapshots = open_training(**options, model=repr([(name, shape_of(one)) for name, one in parameters]),
                                       traits=lambda: self._traits(call), any_world_size=True)
        self.lifecycle = Lifecycle(self.snapshots)
        use_pieces(self.snapshots)
        self._remarks: Remarks | None = None  # This is None on all ranks but rank 0.
        # The training's record in the format of ddlaunch 0.3, if it has one. Only rank 0 reads it.
        self._legacy: stored_formats.OldRecord | None = None
        self._list_checkpoints, self._inspect, choice = call.list_checkpoints, call.inspect, None
        if own_rank() == 0:
            start = self._choose_start(call, named)
            choice = self._remarks and self._remarks.notes, start.checkpoint, start.step
        else:
            self.snapshots._choose(ARRIVAL_SECONDS)
        self.notes, self.checkpoint, self._checkpoint_step = broadcast(choice, 0, ARRIVAL_SECONDS)
        # Whether ddlaunch has chosen another checkpoint than the one that the script asks for.
        self.is_continued = self.checkpoint != named

    def resume(self, check: ResumeCheck) -> Snapshot | None:
        """Returns the snapshot to start from. If that is None, the training starts from `self.checkpoint`, if any."""
        check.on_own_checkpoint(self._checkpoint_step)
        # A call that is going to train on cannot do so from the final snapshot of a stopped call.
        at_least = 0 if "ended_at" in self.notes else self.notes.get("stop_snapshot", -1) + 1
        snapshot = self.snapshots.resume(at_least)
        if not snapshot and self.checkpoint and self.is_continued:
            say(f"resuming from {self.checkpoint}; a resume from a checkpoint cannot be checked")
        if snapshot and self._remarks and weights.holds(self.snapshots, weights.Fact.FOUND_LAST_FINITE):
            # No later restart may prefer a checkpoint of the weights that went wrong.
            for path, time in self._list_checkpoints(self.notes).items():
                if (found := self._inspect(path, self._remarks)) and found.step > snapshot.step:
                    self._remarks.abandoned[path] = time
            self.note()
        self.stop = self.notes.get("stop") if "ended_at" in self.notes else None
        # Without a snapshot the call trains and writes checkpoints again, so it no longer counts as ended.
        if not snapshot and self.notes.pop("ended_at", None) is not None:
            self.note()
        if self._legacy:
            self._legacy.remove()
        return snapshot

    def converted(self, snapshot: Snapshot | None, call: Call) -> stored_formats.OldSnapshot | None:
        """Returns a reader that converts a snapshot of ddlaunch 0.3, or None if `snapshot` is not in that format."""
        if not snapshot or snapshot.has_pieces:
            return None
        return stored_formats.OldSnapshot(snapshot, call.device, self.directory, call.permits)

    def note(self, foreign: dict[str, int] | None = None, **notes: Any) -> None:
        self.notes.update(notes)
        if self._remarks:
            self._remarks.notes = self.notes
            self._remarks.foreign.update(foreign or {})
            self._save_remarks(self._remarks)

    def note_end(self, stop: dict[str, Any] | None) -> None:
        """Records that the call has ended, so that later checkpoints in its folder count as another training's."""
        if self._remarks and "ended_at" not in self.notes:
            self.note(stop=stop, ended_at=max(self._list_checkpoints(self.notes).values(), default=0))

    def describe_groups(self, text: str | None) -> None:
        """Reports the groups of an optimizer that the framework has built after the choice of the training.

        Only rank 0 calls this. If they differ from the stored training's, the library restarts or ends the job.
        """
        describe_traits(self.snapshots, {"groups": text})

    def _traits(self, call: Call) -> dict[str, str | None]:
        parameters = {} if call.model is None else dict(call.model.named_parameters())
        traits: dict[str, str | None] = {
            "directory": self.folder.name,
            "shapes": repr([(name, shape_of(one), one.dtype) for name, one in parameters.items()])}
        with contextlib.suppress(Exception):  # A subclass of the trainer may lack any attribute that the adapter reads.
            traits.update(call.traits() if call.traits else of_weights(list(parameters.values()), []))
        # The script may have built its model from the checkpoint that it names, so the weights may not be initial ones.
        return {**traits, "weights": None} if call.checkpoint else traits

    def _choose_start(self, call: Call, named: str | None) -> Fallback:
        snapshots = self.snapshots
        chosen_by_user = None if own_checkpoints.is_newest(named, call.list_checkpoints({})) else named
        if named:
            snapshots._describe(Fact.CHECKPOINT, chosen_by_user or "")
        folder = os.path.join(call.output, INSIDE)
        legacy = stored_formats.find_training(folder, call.subjects, chosen_by_user)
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
        remarks.world_size, self._remarks = job_size(), remarks
        self._save_remarks(remarks)
        return start

    def _save_remarks(self, remarks: Remarks) -> None:
        self.snapshots._describe(Fact.REMARKS, json.dumps(dataclasses.asdict(remarks)))
