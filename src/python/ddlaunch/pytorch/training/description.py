"""The traits of a training with named state."""
from __future__ import annotations

from typing import Any

from .. import traits
from ..state import NamedState
from ..state.objects import BareTensor, Container, Stateful


def traits_of(state: NamedState, loaders: list[Any]) -> dict[str, str | None]:
    """What a checkpoint or an earlier stage may have changed is among the values, which count only where needed."""
    objects = [one.value for one in state.holders if isinstance(one, Stateful) and one.is_inspected]
    values = [one.plain_members() for one in state.holders if isinstance(one, Container)]
    values += [getattr(one, "param_groups", None) for one in state.optimizers]
    values += [vars(one) for one in objects if type(one).__module__ == "torch.optim.lr_scheduler"]
    tensors = [one for model in state.models for one in model.parameters()]
    trained = [one for one in tensors if one.requires_grad]  # a sample of all could miss a small adapter
    bare = [one.value for one in state.holders if isinstance(one, BareTensor)]
    return {"shapes": state.describe(),
            "settings": traits.of_settings(*state.models, *state.optimizers, *objects),
            "data": traits.of_data(*loaders),
            "values": traits.of_values(*values) + traits.of_settings(*loaders),
            "tensors": "".join(map(traits.of_tensors, (tensors, trained, bare)))}
