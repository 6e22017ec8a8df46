"""Computes the traits of a Training, which describe its opening state."""
from __future__ import annotations

from typing import Any

from .. import traits
from ..state import NamedState
from ..state.objects import BareTensor, Container


def traits_of(state: NamedState, loaders: list[Any]) -> dict[str, str | None]:
    tensors = [one for model in state.models for one in model.parameters()]
    tensors += [one.value for one in state.holders if isinstance(one, BareTensor)]
    named = {one.name: one.plain_members() for one in state.holders if isinstance(one, Container)}
    return {"shapes": state.describe(), "optimizer": traits.of_optimizers(state.optimizers),
            "groups": traits.of_groups(state.optimizers), **traits.of_data(*loaders),
            **traits.of_weights(tensors, state.optimizers, named)}
