"""Collects the traits (settings, data and start values) by which a restart tells a program's calls of train() apart."""
from __future__ import annotations

import dataclasses
import re
from typing import Any

import transformers

from ...traits import of_data, of_settings

# This matches the training arguments that affect the result. The others only say where the training runs and what it
# reports.
_SETTING = re.compile(r"learning_rate|weight_decay|adam_.*|optim.*|lr_scheduler_.*|warmup_.*|max_grad_norm|max_steps|"
                      r"num_train_epochs|seed|data_seed|bf16|fp16|label_smoothing_factor|neftune_.*|"
                      r"per_device_train_batch_size|gradient_accumulation_steps|metric_for_best_model")


def traits_of(trainer: Any) -> dict[str, str | None]:
    args, model = trainer.args, trainer.model
    known = {one.name for one in dataclasses.fields(transformers.TrainingArguments)}
    names = [one.name for one in dataclasses.fields(args) if one.name not in known or _SETTING.fullmatch(one.name)]
    # Use only the floats of the model's config, since a training may change its strings, flags and token ids.
    config = getattr(getattr(model, "config", None), "__dict__", {})
    rates = {name: one for name, one in config.items() if type(one) is float}
    # Ignore the optimizer if the trainer has trained before. The earlier call may have created it, and a restart that
    # skips that call would not have it.
    optimizer = None if trainer.state.global_step else trainer.optimizer
    settings = of_settings(type(trainer).__name__, {name: getattr(args, name, None) for name in names}, model, rates,
                           getattr(model, "peft_config", None), optimizer, trainer.data_collator)
    # The model's path may change at a restart, so it goes under "values" rather than "settings".
    return {"settings": settings, "data": of_data(trainer.train_dataset, trainer.eval_dataset),
            "values": ascii((trainer.state.global_step, config.get("_name_or_path")))}
