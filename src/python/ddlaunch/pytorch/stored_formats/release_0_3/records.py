"""Finds the snapshots that release 0.3.0 has left, by the rules under which that release would have resumed them.

That release identified a training by digests of its hyper-parameters, which it stored in files named training-*.json.
When such a training is first resumed, it gets a record in the current format, and its old file is removed. The digests
that this module computes must never change, or the old snapshots would no longer be found.
"""
from __future__ import annotations

import contextlib
import dataclasses
import glob
import hashlib
import json
import os
import re
import struct
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import torch

from ...._lifecycle import digest
from ...._lines import warn

_PLACEMENT_FLAG = re.compile(r"--?((local|node)?.?rank|world.?size|master.?(addr|port)|dist.?url|resume[\w-]*)(=|$)")
_OUTPUT_FLAG = re.compile(r"--?(o|(\w+[-_])?(out|output|log|results?|metrics|report|history|stats)"
                          r"([-_]?(file|path|json))?)(=|$)")
_NUMERIC_SETTING = re.compile(rb"""(\w+)(?: *=|["']\] *=|["'] *:) *(-?\.?\d[\w.-]*)""")
_SETTINGS_FILE = (".py", ".json", ".yaml", ".yml", ".toml")
_TRAINER_SETTING = re.compile(r"learning_rate|weight_decay|adam_.*|optim.*|lr_scheduler_.*|warmup_.*|max_grad_norm|"
                              r"max_steps|num_train_epochs|seed|data_seed|[bf]p?16|label_smoothing_factor|neftune_.*")
_LIGHTNING_SETTINGS = ("max_epochs", "max_steps", "gradient_clip_val", "precision", "limit_train_batches")
_XXH64_PRIMES = (0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5)
_WORD = 1 << 64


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


@dataclasses.dataclass
class LoopRecord:
    record: OldRecord
    key: int  # The names of the training's snapshot files contain this number.
    likeness: tuple[bool, bool]  # Whether this launch has the same command, and whether it has the same settings.
    used_at: float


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


def of_loops(folder: str, models: list[str], objects: list[Any]) -> list[LoopRecord]:
    """Returns the records in `folder`, sorted by their likeness to this launch and then from newest to oldest.

    `models` has the texts with which that release may have described `objects`. No record needs to match fully, since
    the description covers the numbers in the script, which its port to Training may have changed.
    """
    command, settings, found = _command(), _loop_settings(objects), []
    descriptions = {digest(f"{command} {model}") for model in models}
    for path in _paths(folder, "json"):
        with _ignoring_damage(path):
            kept = _read(path)
            likeness = (kept["request"]["description"] in descriptions, kept["request"]["batch"] == settings)
            found.append(LoopRecord(_record(path, kept), _key_of(kept["identity"]), likeness, os.path.getmtime(path)))
    return sorted(found, key=lambda one: (one.likeness, one.used_at), reverse=True)


def has_later_training(folder: str, record: LoopRecord) -> bool:
    """Whether a later release has used `folder` since release 0.3.0 wrote `record`."""
    return any(os.path.getmtime(path) > record.used_at for path in _paths(folder, "record"))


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


def _loop_settings(objects: list[Any]) -> str:
    modules = [one for one in objects if isinstance(one, torch.nn.Module)]
    layers = [type(layer).__name__ for one in modules for layer in one.modules()]
    defaults = [getattr(getattr(one, "optimizer", one), "defaults", {}) for one in objects]
    numbers = [_plain_values({name: value for name, value in one.items() if not isinstance(value, bool)})
               for one in defaults if isinstance(one, dict)]
    return digest(layers, numbers)


def _command() -> str:
    """Returns a text that identifies the command: the script and its arguments, without flags such as --rank.

    It includes digests of the numeric settings in the script, and of the contents of the settings files that it names.
    """
    words, is_value = [], False
    for word in [os.path.relpath(sys.argv[0] or "."), *sys.argv[1:]]:
        flag = _PLACEMENT_FLAG.match(word)
        if not flag and (word.startswith("-") or not is_value):
            words.append(word)
            path = word.rpartition("=")[2]
            is_output = _OUTPUT_FLAG.match(word if "=" in word else "".join(words[-2:-1]))
            if path.endswith(_SETTINGS_FILE) and not is_output and os.path.isfile(path):
                with open(path, "rb") as file:
                    text = re.sub(rb"(?m)(^|\s)#.*", b"", file.read(1 << 20))
                settings = _NUMERIC_SETTING.findall(text) if path.endswith(".py") else text.split()
                words.append(hashlib.sha256(repr(settings).encode()).hexdigest())
        is_value = bool(flag) and "=" not in word
    return repr(words)


def _key_of(identity: str) -> int:
    """Returns the XXH64 hash of an identity of 16 characters, as the library computes it for a training's key."""
    def rotated(word: int, bits: int) -> int:
        word %= _WORD
        return (word << bits | word >> 64 - bits) % _WORD

    first, second, third, fourth, fifth = _XXH64_PRIMES
    key = fifth + len(identity)
    for word in struct.unpack("<2Q", identity.encode()):
        key = rotated(key ^ rotated(word * second, 31) * first, 27) * first + fourth
    for shift, factor in ((33, second), (29, third), (32, 1)):
        key %= _WORD
        key = (key ^ key >> shift) * factor
    return key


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
    except (OSError, ValueError, TypeError, KeyError, AttributeError, struct.error):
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
