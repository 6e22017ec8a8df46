"""What the adapters for Hugging Face's Trainer and for Lightning share: the start, and the state of a DDP training."""
from __future__ import annotations

import contextlib
import itertools
import os
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NoReturn

import torch

from ._buckets import BucketOrder
from ._collectives import all_gather
from ._library import Error
from ._report import do_not_retry
from ._snapshots import Snapshots
from ._tensors import get_modes, is_dtensor, read_state, write_state
from ._trainer_start import Record, Request, Round, choose, digest, read_records, say

_FOLDER = "_snapshots"  # Trainer uploads no name that begins with an underscore
_ARRIVAL_SECONDS = 24 * 3600  # one rank may prepare the data for long
_calls = itertools.count()


def refuse(what: str) -> NoReturn:
    line = f"snapshots do not support {what}"
    do_not_retry(line)
    raise Error(line)


def check_replicated(model: torch.nn.Module, optimizers: list[Any], world_size: int) -> None:
    if world_size != Round.current().world_size:
        refuse(f"a trainer with {world_size} ranks in a job of {Round.current().world_size}; use DDP on all ranks")
    if any(map(is_dtensor, model.parameters())) or getattr(model, "_ddp_params_and_buffers_to_ignore", None):
        refuse("this trainer with parameters that differ between ranks; use DDP, or the trainer's own call")
    if any(hasattr(getattr(one, "optimizer", one), "consolidate_state_dict") for one in optimizers):
        refuse("this trainer with a sharded optimiser; use another one, or the trainer's own call")


def plain_values(values: Mapping[str, Any]) -> list[Any]:
    """For an identity. The text of other objects may contain an address."""
    def is_plain(value: Any) -> bool:
        return all(map(is_plain, value)) if isinstance(value, (list, tuple)) else isinstance(value, (int, float, str))

    return sorted((str(name), repr(plain_values(value) if isinstance(value, Mapping) else value))
                  for name, value in values.items() if isinstance(value, Mapping) or is_plain(value))


def describe(model: torch.nn.Module, *more: Any) -> str:
    shapes = [(name, None if torch.nn.parameter.is_lazy(one) else tuple(one.shape), one.requires_grad)
              for name, one in model.named_parameters()]
    return digest(type(model).__name__, shapes, *more)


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


class Training:
    """One call of a trainer. It starts from `state`, or else from the program's `checkpoint`, or else from nothing."""

    def __init__(self, output: str, description: str, batch: Any, path: Any, wants_newest: bool,
                 list_own: Callable[..., Any], inspect: Callable[..., Any], options: dict[str, Any]) -> None:
        self._folder = os.path.join(output, _FOLDER)
        self.directory = os.fspath(options["directory"] or self._folder)
        self._record: Record | None = None  # on rank 0
        request = Request(description, repr(batch), next(_calls), os.fspath(path) if path else None, wants_newest)
        choice = None
        if os.environ["RANK"] == "0":
            self._record, checkpoint, at_least = choose(read_records(self._folder), request, Round.current(), list_own,
                                                        inspect)
            self._record.write(self._folder)
            choice = self._record.identity, self._record.notes, checkpoint, at_least
        identity, self.notes, self.checkpoint, at_least = all_gather(choice, _ARRIVAL_SECONDS)[0]
        self.is_continued = self.checkpoint != request.path  # the checkpoint is not simply the script's choice
        self._snapshots = Snapshots(**{**options, "directory": self.directory}, identity=identity, any_world_size=True)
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
        elif self.checkpoint and self.is_continued:
            say(f"resuming from {self.checkpoint}")

    def watch(self, model: Any) -> None:
        """All ranks call it before the first step, with the model as the trainer has wrapped it."""
        ddp = getattr(model, "_orig_mod", model)  # torch.compile wraps it once more
        if isinstance(ddp, torch.nn.parallel.DistributedDataParallel):
            self._buckets = BucketOrder(ddp)
            self._buckets.replay(self.state.get("buckets") or [])
            ddp.require_forward_param_sync = True

    def note(self, foreign: dict[str, int] | None = None, **notes: Any) -> None:
        self.notes.update(notes)
        if self._record:
            self._record.notes = self.notes
            self._record.foreign.update(foreign or {})
            self._record.write(self._folder)

    def offer(self, step: int, collect: Callable[[], dict[str, Any]], model: torch.nn.Module, force: bool) -> bool:
        """Takes a step's snapshot if it is due. `collect` gives the state of "model" and "optimizers", and more."""
        is_new, self._step = step > self._step, step
        if not is_new or not (self._snapshots.due(step) or (force and self._snapshots.enabled)):
            return False
        with self._snapshots.taking(step) as writer:
            own = {**collect(), "buckets": self._buckets and self._buckets.order, "modes": get_modes(model)}
            addresses = {one.data_ptr() for one in model.parameters()}
            parameters = {name: one for name, one in own["model"].items()
                          if isinstance(one, torch.Tensor) and one.numel() and one.data_ptr() in addresses}
            for name in parameters:  # this keeps the order, and the modules' versions in an attribute
                own["model"][name] = None
            if writer.replicated.is_wanted:
                write_state(writer.replicated, {"parameters": parameters,
                                                "optimizers": [one.get("state") for one in own["optimizers"]]})
            own["optimizers"] = [{**one, "state": None} for one in own["optimizers"]]
            write_state(writer.own, own)
        return True

    def mark_loaded(self) -> None:
        """Before the data is opened, whose failures are not the snapshot's."""
        self._snapshots.mark_loaded()

    def wait(self) -> None:
        self._snapshots.wait()

    def finish(self) -> None:
        self._snapshots.finish()
        if self._record:
            self._record.is_finished = True
            self._record.write(self._folder)

    def close(self) -> None:
        self._snapshots.close()
