"""Decides whether an unnamed object that changes has certainly lost its state after a resume.

Only such an object may end a job. Many objects change and still carry nothing from step to step: a scratch copy of the
model, an inner optimizer that starts anew in each step, or a scheduler whose rate follows from the optimizer's. So the
functions here look for positive evidence in the objects' values, and anything else gets just a warning.
"""
from __future__ import annotations

import contextlib
import copy
import types
import warnings
from collections.abc import Iterable
from typing import Any

import torch

from ..state.tensors import local_of

_MIN_VALUES = 4  # Fewer values could lie on one line by chance.
_MAX_DEVIATION = 0.02  # An average's step may deviate from its direction by this fraction, for rounding.
# A copy that the loop takes during each step also moves towards the model, by about half the way or more. An average
# moves by less than this fraction.
_MAX_RATE = 0.25


def is_average(old: torch.Tensor, new: torch.Tensor, named: list[torch.Tensor]) -> bool:
    """Returns whether a weight has moved from `old` to `new` by going a part of the way to one of the `named` ones."""
    step = new - old
    for way in (one - old for one in named) if len(old) >= _MIN_VALUES else ():
        rate = step.dot(way) / way.dot(way)
        if 0 < rate < _MAX_RATE and (step - rate * way).norm() < _MAX_DEVIATION * step.norm():
            return True
    return False


def is_trained_apart(old: torch.Tensor, new: torch.Tensor, named: list[torch.Tensor]) -> bool:
    """Returns whether a weight has stayed near its `old` values, which are far from those of all `named` weights."""
    limit = old.norm() / 2
    return len(old) >= _MIN_VALUES and (new - old).norm() < limit and all((one - old).norm() > limit for one in named)


def has_named_copy(tensor: torch.Tensor, held: Iterable[Any]) -> bool:
    """Returns whether one of the saved objects `held` has the tensor's values, so that the program can restore it."""
    local = local_of(tensor)
    for other in (local_of(one) for one in held if issubclass(type(one), torch.Tensor)):
        with contextlib.suppress(Exception):  # A tensor may be uninitialized, or lack memory.
            if other.shape == local.shape and torch.equal(other.to(local), local):
                return True
    return False


def depends_on_its_count(scheduler: Any) -> bool:
    """Returns whether a scheduler's rates depend on its count of steps."""
    parts = vars(scheduler).get("_schedulers", [scheduler])
    return any(len(_rates_at_several_counts(one)) > 1 for one in parts)


def _rates_at_several_counts(scheduler: Any) -> set[str]:
    """Returns the distinct rates that one of PyTorch's schedulers would set at some counts of steps."""
    rates = set()
    with contextlib.suppress(Exception), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        if type(scheduler).__module__ != "torch.optim.lr_scheduler":
            return set()
        # Work on a copy, since some schedulers set the optimizer's momentum when they compute a rate.
        trial = copy.copy(scheduler)
        trial.optimizer = types.SimpleNamespace(param_groups=[dict(one) for one in scheduler.optimizer.param_groups])
        for count in (1, 2, 3, getattr(scheduler, "step_size", 1), *getattr(scheduler, "milestones", ())):
            trial.last_epoch = count
            rates.add(repr(trial.get_lr()))
    return rates
