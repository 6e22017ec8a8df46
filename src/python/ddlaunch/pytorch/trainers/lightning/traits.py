"""Collects the traits of a call of fit(), before Lightning has called setup() and configure_optimizers().

So the floats among the model's declared hyperparameters stand for the optimizer, whose groups Hooks.on_fit_start()
reports later. Of the data, only what the program has already built can be seen.
"""
from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from torch.utils.data import DataLoader, Dataset

from ...traits import is_indexed, of_data, of_weights, values_of_type


def traits_of(lightning: Any, given: dict[str, Any]) -> dict[str, str | None]:
    """Returns the traits of a call of fit(). `given` has the arguments of that call, by name."""
    model = given["model"]
    source: Any = given.get("datamodule") or given.get("train_dataloaders")
    declared = {"model": model.hparams}
    data = [one for one in vars(model).values() if isinstance(one, (Dataset, DataLoader))]
    if isinstance(source, lightning.LightningDataModule):
        declared["data"] = source.hparams
        data += filter(_may_be_data, vars(source).values())
    else:
        data += [source, given.get("val_dataloaders")]
    return {"optimizer": ascii(values_of_type(float, model.hparams)), **of_data(*data),
            **of_weights(list(model.parameters()), [], declared)}


def _may_be_data(value: Any) -> bool:
    return isinstance(value, (Dataset, DataLoader)) or (is_indexed(value) and not isinstance(value, Mapping))
