"""Finds and converts the snapshots that release 0.3.0 took of a Hugging Face or Lightning trainer."""
from __future__ import annotations

import copy
import functools
import itertools
from typing import Any

import torch

from ...._library import Error
from ...._report import do_not_retry
from ...._snapshots import Snapshot
from ...state import NamedState
from ...state.holder import LAYOUT
from ...state.model import Model
from ...state.optimizer import Optimizer
from ...state.unpickling import Permits
from . import positions, records
from .payload import read_state

_calls = itertools.count()  # Counts this process's trainings, since release 0.3.0 identified them by that number.


def find_training(folder: str, subjects: tuple[Any, ...], checkpoint: str | None) -> records.OldRecord | None:
    """Returns the record that release 0.3.0 left in `folder` for this training, or None. Call it once per training.

    `subjects` is (trainer,) for Hugging Face, and (trainer, model, data) for Lightning.
    """
    describe: Any = records.trainer_request if len(subjects) == 1 else records.lightning_request
    return records.find(folder, lambda: describe(*subjects), next(_calls), checkpoint)


class OldSnapshot:
    """Reads a trainer's snapshot in the format of release 0.3.0.

    `values` holds the small state, such as the data position. The model and optimizer state stays in host memory until
    load() copies it.
    """

    def __init__(self, snapshot: Snapshot, device: torch.device, directory: str, permits: Permits) -> None:
        self.values = values = read_state(snapshot.own, permits, device, on_host=lambda part: part["model"])
        replicated = read_state(snapshot.replicated, permits, device, on_host=lambda part: part)
        self._model, self._optimizers = values.pop("model"), values.pop("optimizers")
        self._model.update(replicated["parameters"])
        for number, optimizer in enumerate(self._optimizers):
            optimizer["state"] = replicated["optimizers"][number]
        self._layout = (*(values.pop("modes", None) or ([], [])), (values.pop("buckets", None) or [], True))

        position = values.get("position")
        if position and isinstance(position["start"], tuple):
            position["start"] = functools.partial(positions.trainer_start, saved=position["start"])
        if "flos" in values:
            values["sums"] = {"current_flos": values.pop("flos")}
        if "checkpoint" in values:
            values["checkpoint"].update(state_dict=copy.copy(self._model), optimizer_states=self._optimizers)
        if facts := values.pop("facts", None):
            values["check_trainer"] = functools.partial(_check_lightning, facts, directory)

    def load(self, state: NamedState) -> None:
        """Loads the saved model state into the first model in `state`, and the saved optimizer states in order."""
        model = next(one for one in state.holders if isinstance(one, Model))
        model.prepare(self._layout)
        model.load({**self._model, LAYOUT: self._layout})
        for number, optimizer in enumerate(one for one in state.holders if isinstance(one, Optimizer)):
            optimizer.load({"": self._optimizers[number]})


def _check_lightning(before: dict[str, Any], directory: str, trainer: Any) -> None:
    """Ends the job if the trainer's optimizer classes or data set size differ from the saved ones in `before`.

    This cannot be checked earlier, because Lightning sets these up only after it has loaded a snapshot.
    """
    facts: dict[str, Any] = {"optimisers": [type(one).__name__ for one in trainer.optimizers]}
    if not trainer.reload_dataloaders_every_n_epochs:
        facts["data size"] = records.length_or_none(getattr(trainer.train_dataloader, "dataset", None))
    if any(before.get(name, fact) != fact for name, fact in facts.items()):
        line = (f"the snapshots in {directory} are of a training with {before}, and this one has {facts}; start anew "
                "with --resume=never")
        do_not_retry(line)
        raise Error(line)
