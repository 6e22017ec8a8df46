"""Collects the traits of a call of train() that only the Trainer knows: its optimizer and its data."""
from __future__ import annotations

from typing import Any

from ...traits import of_data, of_groups, of_optimizers, of_weights


def traits_of(trainer: Any) -> dict[str, str | None]:
    # Ignore the optimizer if the trainer has trained before. The earlier call may have created it, and a restart that
    # skips that call would not have it.
    passed = [] if trainer.optimizer is None or trainer.state.global_step else [trainer.optimizer]
    return {"optimizer": of_optimizers(passed) if passed else _of_planned_optimizer(trainer),
            "groups": of_groups(passed) if passed else None, **of_weights(list(trainer.model.parameters()), passed),
            **of_data(trainer.train_dataset, trainer.eval_dataset)}


def _of_planned_optimizer(trainer: Any) -> str:
    """Describes the optimizer by the values from which Trainer.create_optimizer() will build it.

    get_optimizer_cls_and_kwargs() is not called, since for some optimizers it imports packages or installs hooks.
    """
    args = trainer.args
    size = sum(one.requires_grad for one in trainer.model.parameters())
    if chosen := getattr(trainer, "optimizer_cls_and_kwargs", None):
        kind, keywords = chosen
        rates = sorted((name, one) for name, one in keywords.items() if isinstance(one, (int, float)))
        return ascii((getattr(kind, "__name__", None), rates, args.weight_decay, size))
    rates = [args.learning_rate, args.adam_beta1, args.adam_beta2, args.adam_epsilon]
    return ascii((getattr(args.optim, "value", args.optim), args.optim_args, rates, args.weight_decay, size))
