"""Computes the traits of a Training: digests by which a restart tells it from the program's other trainings."""
from __future__ import annotations

import numbers
from typing import Any

from .. import traits
from ..state import NamedState
from ..state.objects import BareTensor, Container, Stateful


def _is_small_integer(value: Any) -> bool:
    """Returns whether the value is a small integer, such as a fold's number, which can identify a training.

    Any other value may be a time or a random id. Like unseeded weights, it may then differ at each start.
    """
    return isinstance(value, numbers.Integral) and abs(int(value)) < 1 << 16


def traits_of(state: NamedState, loaders: list[Any]) -> dict[str, str | None]:
    """Returns digests of the training's shapes, settings, data, values and tensors.

    Whatever a checkpoint or an earlier stage may have changed goes under "values". That trait counts only where it is
    needed to tell trainings apart.
    """
    objects = [one.value for one in state.holders if isinstance(one, Stateful) and one.is_inspected]
    named = traits.members_of(*(one.plain_members() for one in state.holders if isinstance(one, Container)))
    values = [one for one in named if _is_small_integer(one)]
    other_named = [one for one in named if not _is_small_integer(one)]
    values += [getattr(one, "param_groups", None) for one in state.optimizers]
    values += [vars(one) for one in objects if type(one).__module__ == "torch.optim.lr_scheduler"]
    tensors = [one for model in state.models for one in model.parameters()]
    # Sample the trainable tensors separately, since a sample of all tensors could miss a small adapter.
    trained = [one for one in tensors if one.requires_grad]
    bare = [one.value for one in state.holders if isinstance(one, BareTensor)]
    return {"shapes": state.describe(),
            "settings": traits.of_settings(*state.models, *state.optimizers, *objects),
            "data": traits.of_data(*loaders),
            "values": traits.of_settings(*traits.members_of(*values), *loaders),
            "tensors": "".join(map(traits.of_tensors, (tensors, trained, bare))) + traits.of_settings(*other_named)}
