"""Saves and loads megatron-core's distributed optimizer, and provides helpers that inspect Megatron's optimizers."""
from __future__ import annotations

from typing import Any

import torch

from .holder import Holder, InPlace, Section, Unsupported, is_a
from .optimizer import parameters_of

_PACKAGE = "megatron.core.optimizer"


def members_of(optimizer: Any) -> list[Any]:
    """Returns the optimizers inside a ChainedOptimizer, or a list of just `optimizer` if it is not chained.

    Stub optimizers, which have no parameters, are left out.
    """
    if is_a(optimizer, _PACKAGE, "ChainedOptimizer"):
        return [member for one in optimizer.chained_optimizers for member in members_of(one)]
    return [] if getattr(optimizer, "is_stub_optimizer", False) else [optimizer]


def is_distributed(optimizer: Any) -> bool:
    return any(is_a(one, _PACKAGE, "DistributedOptimizer") for one in members_of(optimizer))


def master_weights(optimizers: list[Any]) -> dict[str, Any]:
    """Returns the tensors that the given torch.optim optimizers update, under names such as "master.0"."""
    weights = [one for optimizer in optimizers for one in parameters_of(optimizer)]
    return {f"master.{number}": one for number, one in enumerate(weights)}


def masters_and_moments(optimizers: list[Any]) -> dict[str, Any]:
    tensors = master_weights(optimizers)
    states = {id(weight): state for optimizer in optimizers for weight, state in optimizer.state.items()}
    for name, weight in list(tensors.items()):
        state = states.get(id(weight), {})
        tensors.update({f"{name}.{key}": one for key, one in state.items() if isinstance(one, torch.Tensor)})
    return tensors


def find_unsupported_feature(optimizer: Any) -> str | None:
    """Returns the name of a feature of the optimizer that snapshots do not support, or None.

    These features keep their state in forms that only their own code can read and set.
    """
    for member in members_of(optimizer):
        if getattr(getattr(member, "ddp_config", None), "use_megatron_fsdp", False):
            return "Megatron-FSDP"
        for option in ("optimizer_cpu_offload", "use_precision_aware_optimizer"):
            if getattr(member.config, option, False):
                return option
    return None


class DistributedOptimizer(Holder):
    """Saves this rank's slice of the master weights and moments, which Megatron's own state_dict() leaves out."""

    kind = "Megatron's distributed optimizer"
    section = Section.TRAINED
    is_trained = True

    def __init__(self, name: str, optimizer: Any) -> None:
        super().__init__(name, optimizer)
        if feature := find_unsupported_feature(optimizer):
            raise Unsupported(f"`{name}` is Megatron's distributed optimizer with {feature}, which is not supported")
        self.fixed_size_cause = "the flat buffers of Megatron's distributed optimizer"
        self._members = members_of(optimizer)
        self.inner_optimizers = [one.optimizer for one in self._members]

    def capture(self) -> dict[str, Any]:
        scalers = [getattr(one, "grad_scaler", None) for one in self._members]
        return {**master_weights(self.inner_optimizers),
                "inner": [one.state_dict() for one in self.inner_optimizers],
                "scalers": [one and one.state_dict() for one in scalers]}

    def steady_tensors(self) -> dict[str, Any]:
        return master_weights(self.inner_optimizers)

    def trained_tensors(self) -> dict[str, Any]:
        return masters_and_moments(self.inner_optimizers)

    def in_place(self, key: str) -> InPlace:
        return InPlace.ALWAYS if key.startswith("master.") else InPlace.IF_IT_FITS

    def load(self, entries: dict[str, Any]) -> None:
        """Loads the inner optimizers and loss scalers. The master weights have already been loaded in place."""
        for number, member in enumerate(self._members):
            member.optimizer.load_state_dict(entries["inner"][number])
            if entries["scalers"][number]:
                member.grad_scaler.load_state_dict(entries["scalers"][number])
