"""Collects the traits (settings, data and start values) by which a restart tells a program's calls of fit() apart.

The traits are needed before setup() has built any data or layers. So the attributes of the model and of the data
module, from which setup() will build them, are used instead.
"""
from __future__ import annotations

import os
import re
from typing import Any

from torch.utils.data import DataLoader, Dataset

from ...attributes.values import assigned_names, inherited_names
from ...traits import of_data, of_settings

_SETTINGS = ("max_epochs", "max_steps", "gradient_clip_val", "precision", "limit_train_batches",
             "accumulate_grad_batches")
_CLOCK = re.compile(r"(^|_)(time|start|started|began|t0|tic)(_|$)")


def traits_of(lightning: Any, trainer: Any, given: dict[str, Any]) -> dict[str, str | None]:
    """Returns the traits of a call of fit(). `given` has the arguments of that call, by name."""
    model = given["model"]
    source: Any = given.get("datamodule") or given.get("train_dataloaders")
    is_module = isinstance(source, lightning.LightningDataModule)
    of_model, of_source = _attributes(model), _attributes(source) if is_module else {}
    data = [one for one in of_model.values() if isinstance(one, (Dataset, DataLoader))]
    if is_module:
        data += [one for one in of_source.values() if not isinstance(one, (int, float, str, os.PathLike, dict))]
    else:
        data += [source, given.get("val_dataloaders")]
    # If the model has been in a trainer before, ignore its attributes: they may be results of that earlier call.
    if model._trainer is not None:
        of_model = {}
    limits = [getattr(trainer, name) for name in _SETTINGS]
    settings = of_settings(type(model).__name__, limits, os.environ.get("PL_GLOBAL_SEED"), model, model.hparams,
                           of_model, source.hparams if is_module else source, of_source)
    # A path may change at a restart, so strings and paths go under "values" rather than "settings".
    named = [*of_source.values(), *(source.hparams.values() if is_module else ())]
    texts = sorted(str(one) for one in named if isinstance(one, (str, os.PathLike)))
    return {"settings": settings, "data": of_data(*data), "values": ascii((trainer.global_step, texts))}


def _attributes(module: Any) -> dict[str, Any]:
    """Returns the attributes that the program has given a model or a data module, except for timers.

    Attributes that prepare_data() or setup() assign are left out too, since they exist only after an earlier call.
    """
    kind: Any = type(module)
    hooks = [vars(base).get(name) for base in kind.__mro__ for name in ("prepare_data", "setup")]
    left_out = inherited_names(kind).union(*map(assigned_names, hooks))
    return {name: one for name, one in sorted(vars(module).items()) if not (name in left_out or _CLOCK.search(name))}
