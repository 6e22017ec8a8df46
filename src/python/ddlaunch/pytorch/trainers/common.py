"""What the adapters for Hugging Face's Trainer and for Lightning share: the start, and the state of a DDP training."""
from __future__ import annotations

import contextlib
import dataclasses
import itertools
import json
import os
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

import torch

from ..._collectives import all_gather
from ..._identity import open_training
from ..._library import Error
from ..._lines import say
from ..._report import do_not_retry
from ..._snapshots import Fact
from .. import release_0_3
from ..check import ResumeCheck, configured_rates, learning_rates, summarize_inputs, warn_of_overruled_rates
from ..state.buckets import BucketOrder
from ..state.overlap import Overlap
from ..state.payload import read_state
from ..state.tensors import get_modes, is_dtensor
from . import own_checkpoints
from .own_checkpoints import OwnCheckpoint, Remarks, Start

_FOLDER = "_snapshots"  # Trainer uploads no name that begins with an underscore
_ARRIVAL_SECONDS = 24 * 3600  # one rank may prepare the data for long
_calls = itertools.count()  # numbers this process's trainer calls as release 0.3.0 did


def refuse(what: str) -> NoReturn:
    line = f"snapshots do not support {what}"
    do_not_retry(line)
    raise Error(line)


def job_size() -> int:
    return int(os.environ["WORLD_SIZE"])


def check_replicated(model: torch.nn.Module, optimizers: list[Any], world_size: int) -> None:
    if world_size != job_size():
        refuse(f"a trainer with {world_size} ranks in a job of {job_size()}; use DDP on all ranks")
    if any(map(is_dtensor, model.parameters())) or getattr(model, "_ddp_params_and_buffers_to_ignore", None):
        refuse("this trainer with parameters that differ between ranks; use DDP, or the trainer's own call")
    if any(hasattr(getattr(one, "optimizer", one), "consolidate_state_dict") for one in optimizers):
        refuse("this trainer with a sharded optimiser; use another one, or the trainer's own call")


def _shapes(model: torch.nn.Module) -> str:
    return repr([(name, None if torch.nn.parameter.is_lazy(one) else tuple(one.shape))
                 for name, one in model.named_parameters()])


def length(data: Any) -> int | None:
    try:
        return len(data)
    except (TypeError, NotImplementedError):
        return None


@contextlib.contextmanager
def replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    """Overrides a method for one object, or changes an attribute."""
    before = {name: vars(owner)[name]} if name in vars(owner) else {}
    vars(owner)[name] = value
    try:
        yield
    finally:
        del vars(owner)[name]
        vars(owner).update(before)


@dataclasses.dataclass
class Call:
    """One call of a trainer, as its adapter describes it."""

    output: str  # the trainer's output directory
    model: torch.nn.Module
    checkpoint: Any  # the path that the script names, or None
    wants_newest: bool  # the script asks for the folder's newest checkpoint
    # Takes Remarks.notes; returns each checkpoint's time by its path, the newest first.
    list_checkpoints: Callable[[dict[str, Any]], dict[str, int]]
    inspect: Callable[[str, Remarks], OwnCheckpoint | None]
    describe_for_0_3: Callable[[], release_0_3.Request]


class Training:
    """One call of a trainer. It starts from `state`, or else from the program's `checkpoint`, or else from nothing."""

    def __init__(self, call: Call, options: dict[str, Any]) -> None:
        rank, named = int(os.environ["RANK"]), os.fspath(call.checkpoint) if call.checkpoint else None
        self.directory = os.fspath(options["directory"] or os.path.join(call.output, _FOLDER))
        self._snapshots = open_training(**{**options, "directory": self.directory}, model=_shapes(call.model),
                                        any_world_size=True)
        self._remarks: Remarks | None = None  # only rank 0 has the remarks
        self._legacy: release_0_3.Record | None = None  # only rank 0 has the old record
        choice = None
        if rank == 0:
            start = self._choose_start(call, named)
            choice = self._remarks and self._remarks.notes, start.checkpoint, start.at_least
        else:
            self._snapshots._choose(_ARRIVAL_SECONDS)
        self.notes, self.checkpoint, at_least = all_gather(choice, _ARRIVAL_SECONDS)[0]
        self.is_continued = self.checkpoint != named  # the checkpoint is not simply the script's choice
        self._check = ResumeCheck(self._snapshots, rank, job_size())
        self._overlap = Overlap(self._snapshots)
        self._step = -1
        self._buckets: BucketOrder | None = None
        self.state: dict[str, Any] = {}
        if snapshot := self._snapshots.resume(at_least):
            self.state = own = read_state(snapshot.own)
            own.setdefault("modes", ([], []))
            shared = read_state(snapshot.replicated)
            own["model"].update(shared["parameters"])
            for optimizer, tensors in zip(own["optimizers"], shared["optimizers"]):  # noqa: B905 (needs Python 3.10)
                optimizer["state"] = tensors
            self.old_world_size = snapshot.world_size
            self._check.on_resume(snapshot)
        elif self.checkpoint and self.is_continued:
            say(f"resuming from {self.checkpoint}; a resume from a checkpoint cannot be checked")
        if self._legacy:
            self._legacy.remove()

    def _choose_start(self, call: Call, named: str | None) -> Start:
        snapshots = self._snapshots
        chosen_by_user = None if own_checkpoints.is_newest(named, call.list_checkpoints({})) else named
        if named:
            snapshots._describe(Fact.CHECKPOINT, chosen_by_user or "")
        folder = os.path.join(call.output, _FOLDER)
        legacy = release_0_3.find(folder, call.describe_for_0_3, next(_calls), chosen_by_user)
        if legacy:
            snapshots._describe(Fact.LEGACY_IDENTITY, legacy.identity)
        choice = snapshots._choose(_ARRIVAL_SECONDS)

        if legacy and choice.is_of_release_0_3:
            self._legacy, remarks = legacy, Remarks(legacy.foreign, {}, legacy.notes, legacy.world_size)
        elif choice.remarks:
            remarks = Remarks(**json.loads(choice.remarks))
        else:
            remarks = Remarks(foreign=call.list_checkpoints({}))
        present = call.list_checkpoints(remarks.notes)
        if choice.is_directory_used_by_others:
            remarks.foreign = present
        if choice.goes_back:
            remarks.abandoned = present
        wants_newest = call.wants_newest or own_checkpoints.is_newest(named, present)
        start = own_checkpoints.choose(remarks, present, named, wants_newest, call.inspect)
        remarks.world_size, self._remarks = job_size(), remarks
        self._save_remarks(remarks)
        return start

    def _save_remarks(self, remarks: Remarks) -> None:
        self._snapshots._describe(Fact.REMARKS, json.dumps(dataclasses.asdict(remarks)))

    def watch(self, model: Any, optimizers: list[Any]) -> None:
        """All ranks call it before the first step, with the model as the trainer has wrapped it."""
        self._optimizers = optimizers
        self._overlap.watch(model.named_parameters, optimizers)
        if self.state and self.old_world_size == job_size():  # a script may adapt its rate to the world size
            warn_of_overruled_rates(self.state.get("rates"), configured_rates(optimizers))
        ddp = getattr(model, "_orig_mod", model)  # torch.compile wraps it once more
        if isinstance(ddp, torch.nn.parallel.DistributedDataParallel):
            self._buckets = BucketOrder(ddp)
            self._buckets.replay(self.state.get("buckets") or [])
            ddp.require_forward_param_sync = True

    def note(self, foreign: dict[str, int] | None = None, **notes: Any) -> None:
        self.notes.update(notes)
        if self._remarks:
            self._remarks.notes = self.notes
            self._remarks.foreign.update(foreign or {})
            self._save_remarks(self._remarks)

    def offer(self, step: int, inputs: Any, collect: Callable[[], dict[str, Any]], model: torch.nn.Module,
              force: bool) -> bool:
        """Before a step with these `inputs`, or with None at the end: takes the snapshot if it is due.

        `collect` gives the state of "model" and "optimizers", and more. A forced snapshot is copied at once."""
        is_new, self._step = step > self._step, step
        if not is_new:
            return False
        self._overlap.settle()
        self._check.begin_step()
        if not (self._snapshots.due(step) or (force and self._snapshots.enabled)):
            self._observe(inputs)
            return False
        with self._overlap.taking(step, at_once=force) as writer:
            self._check.on_snapshot()
            self._observe(inputs)  # here, since a planned stop may follow the snapshot at once
            own = {**collect(), "buckets": self._buckets and self._buckets.order, "modes": get_modes(model),
                   "rates": configured_rates(self._optimizers)}
            addresses = {one.data_ptr() for one in model.parameters()}
            parameters = {name: one for name, one in own["model"].items()
                          if isinstance(one, torch.Tensor) and one.numel() and one.data_ptr() in addresses}
            for name in parameters:  # this keeps the order, and the modules' versions in an attribute
                own["model"][name] = None
            self._overlap.write(writer.replicated, {"parameters": parameters,
                                                    "optimizers": [one.get("state") for one in own["optimizers"]]})
            own["optimizers"] = [{**one, "state": None} for one in own["optimizers"]]
            self._overlap.write(writer.own, own)
        return True

    def _observe(self, inputs: Any) -> None:
        if inputs is not None and self._check.is_watched:
            self._check.observe(summarize_inputs(inputs), learning_rates(self._optimizers))

    def mark_loaded(self) -> None:
        """Before the data is opened, whose failures are not the snapshot's."""
        self._snapshots.mark_loaded()

    def wait(self) -> None:
        self._overlap.settle()
        self._snapshots.wait()

    def finish(self) -> None:
        self._overlap.settle()
        self._check.conclude()
        self._snapshots.finish()

    def close(self) -> None:
        self._overlap.close()
        self._snapshots.close()
