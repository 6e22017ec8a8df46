"""Finds the snapshots that release 0.3.0 has left, by the rules under which that release would have resumed them.

That release identified a training by digests of its hyper-parameters, which it stored in files named training-*.json.
When such a training is first resumed, it gets a record in the current format, and its old file is removed. The digests
that this module computes must never change, or the old snapshots would no longer be found.
"""
from __future__ import annotations

import contextlib
import dataclasses
import glob
import json
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import torch

from ...._lifecycle import digest
from ...._lines import warn

_TRAINER_SETTING = re.compile(r"learning_rate|weight_decay|adam_.*|optim.*|lr_scheduler_.*|warmup_.*|max_grad_norm|"
                              r"max_steps|num_train_epochs|seed|data_seed|[bf]p?16|label_smoothing_factor|neftune_.*")
_LIGHTNING_SETTINGS = ("max_epochs", "max_steps", "gradient_clip_val", "precision", "limit_train_batches")


@dataclasses.dataclass
class Request:
    description: str  # A digest of the model, the data and the hyper-parameters.
    batch: str  # Describes the settings that a script may adapt to the world size, such as the batch size.


@dataclasses.dataclass
class OldRecord:
    path: str
    identity: str  # the identity that release 0.3.0 gave to this training's snapshots
    # `foreign`, `notes` and `world_size` have the same meaning as in the class own_checkpoints.Remarks.
    foreign: dict[str, int]
    notes: dict[str, Any]
    world_size: int

    def remove(self) -> None:
        with contextlib.suppress(OSError):
            os.remove(self.path)


def find(folder: str, describe: Callable[[], Request], call: int, checkpoint: str | None) -> OldRecord | None:
    """Returns the record in `folder` of the unfinished training that release 0.3.0 would have resumed, or None.

    `call` is the number of trainings that this process has run before the current one.
    """
    paths = _paths(folder, "json")
    request = describe() if paths else None
    for path in paths:
        with _ignoring_damage(path):
            kept = _read(path)
            asked, world_size = kept["request"], kept["round"]["world_size"]
            if not request or (asked["description"], asked["call"]) != (request.description, call):
                continue
            is_alike = asked["batch"] == request.batch or world_size != int(os.environ.get("WORLD_SIZE", "1"))
            if is_alike and not kept["is_finished"] and checkpoint in (None, asked["path"]):
                return _record(path, kept)
    return None


def latest(folder: str, despite_later_trainings: bool) -> OldRecord | None:
    """Returns the record in `folder` that release 0.3.0 has used last, whatever its program was, or None.

    Without `despite_later_trainings`, it returns None if a later release has used the folder since.
    """
    paths = _paths(folder, "json") + ([] if despite_later_trainings else _paths(folder, "record"))
    path = max(paths, key=os.path.getmtime, default="")
    if path.endswith(".json"):
        with _ignoring_damage(path):
            return _record(path, _read(path))
    return None


def trainer_request(trainer: Any) -> Request:
    known = {one.name for one in dataclasses.fields(sys.modules["transformers"].TrainingArguments)}
    values = {one.name: getattr(trainer.args, one.name, None) for one in dataclasses.fields(trainer.args)}
    chosen = {name: value for name, value in values.items()
              if (_TRAINER_SETTING.fullmatch(name) if name in known else isinstance(value, (int, float)))}
    config = getattr(trainer.model, "config", None)
    description = _describe(trainer.model, _plain_values(chosen), _plain_values(getattr(config, "__dict__", {})),
                            [_plain_values(group) for group in getattr(trainer.optimizer, "param_groups", [])],
                            length_or_none(trainer.train_dataset))
    return Request(description, repr((trainer.args.train_batch_size, trainer.args.gradient_accumulation_steps)))


def lightning_request(trainer: Any, model: Any, data: Any) -> Request:
    description = _describe(model, [getattr(trainer, name) for name in _LIGHTNING_SETTINGS],
                            [_plain_values(getattr(one, "hparams", {})) for one in (model, data)],
                            length_or_none(getattr(data, "dataset", None)))
    return Request(description, repr((getattr(data, "batch_size", None), trainer.accumulate_grad_batches)))


def _paths(folder: str, suffix: str) -> list[str]:
    return glob.glob(os.path.join(glob.escape(folder), f"training-*.{suffix}"))


def _read(path: str) -> Any:
    with open(path) as file:
        return json.load(file)


def _record(path: str, kept: Any) -> OldRecord:
    return OldRecord(path, kept["identity"], kept["foreign"], kept["notes"], kept["round"]["world_size"])


@contextlib.contextmanager
def _ignoring_damage(path: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError, TypeError, KeyError):
        warn(f"ignoring {path}, which is damaged")


def _plain_values(values: Mapping[str, Any]) -> list[Any]:
    """Returns the sorted (name, repr) pairs of the numbers, strings, and containers of them in `values`.

    Other objects are left out, because their repr() may contain a memory address, which differs in each run.
    """
    def is_plain(value: Any) -> bool:
        return all(map(is_plain, value)) if isinstance(value, (list, tuple)) else isinstance(value, (int, float, str))

    return sorted((str(name), repr(_plain_values(value) if isinstance(value, Mapping) else value))
                  for name, value in values.items() if isinstance(value, Mapping) or is_plain(value))


def _describe(model: torch.nn.Module, *more: Any) -> str:
    shapes = [(name, None if torch.nn.parameter.is_lazy(one) else tuple(one.shape), one.requires_grad)
              for name, one in model.named_parameters()]
    return digest(type(model).__name__, shapes, *more)


def length_or_none(data: Any) -> int | None:
    try:
        return len(data)
    except (TypeError, NotImplementedError):
        return None
