"""The traits of a training differ between folds and trials, and are the same after a restart."""
import argparse
import random
import time

import datasets
import numpy as np
import pandas as pd
import torch
from accelerate.data_loader import prepare_data_loader
from ddlaunch import Batches
from ddlaunch.pytorch.state import NamedState
from ddlaunch.pytorch.training.description import traits_of
from ddlaunch.pytorch.traits import of_data, of_settings, of_tensors
from loop_harness import case, main
from torch import nn
from torch.utils import data
from torch.utils.data import DataLoader, Subset, TensorDataset

ROWS = torch.arange(600.0).reshape(200, 3)
TABLE = datasets.Dataset.from_dict({"x": ROWS.tolist()})


class Own(data.Dataset):
    def __init__(self, items):
        self.items, self.loads, self.known, self.made = items, 0, {}, time.time()

    def __len__(self):
        return len(self.items)

    def __getitem__(self, index):
        self.loads += 1
        return self.known.setdefault(index, torch.rand(1))


FOLDS = {
    "subset": lambda rows: Subset(TensorDataset(ROWS), rows),
    "subset by an array": lambda rows: Batches(DataLoader(Subset(Own(ROWS), np.array(rows)), shuffle=True)),
    "sampler": lambda rows: DataLoader(ROWS, 2, sampler=data.SubsetRandomSampler(rows)),
    "list as sampler": lambda rows: DataLoader(ROWS, sampler=rows),
    "tensors": lambda rows: TensorDataset(ROWS[rows]),
    "tensor with gaps": lambda rows: ROWS[rows][:, :2],
    "concatenation": lambda rows: data.ConcatDataset([Own(ROWS), Own(ROWS[rows].numpy())]),
    "dicts": lambda rows: [{"x": ROWS[row], "y": object()} for row in rows],
    "files": lambda rows: Own([f"/scratch/{random.random()}/{row}.png" for row in rows]),
    "frame": lambda rows: Own(pd.DataFrame(ROWS.numpy()).iloc[rows]),
    "selection": lambda rows: TABLE.select(rows).with_transform(lambda _: {"x": [random.random()]}),
    "table": lambda rows: datasets.Dataset.from_dict({"x": rows}),
}


@case
def folds_differ_and_stay_the_same():
    folds = [[row for row in range(200) if row // 20 != fold] for fold in range(10)]
    for name, make in FOLDS.items():
        first, second = ([of_data(make(rows)) for rows in folds] for _ in range(2))
        assert first == second and len(set(first)) == len(folds), name


@case
def data_is_not_fetched_and_its_use_does_not_count():
    loader, items = DataLoader(Own(ROWS), shuffle=True), iter([1])
    state, before = torch.get_rng_state(), of_data(loader)
    assert not loader.dataset.loads and torch.equal(state, torch.get_rng_state())
    list(loader)
    assert of_data(loader) == before
    assert of_data(items, None) is None and list(items) == [1]


@case
def data_does_not_depend_on_the_world_size():
    loaders = [DataLoader(ROWS, 6 // size, sampler=data.DistributedSampler(ROWS, size, 0)) for size in (1, 3)]
    loaders += [prepare_data_loader(DataLoader(ROWS, 2), num_processes=size, process_index=0) for size in (1, 3)]
    assert set(map(of_data, loaders)) == {of_data(DataLoader(ROWS))}


@case
def huge_and_odd_values_are_no_obstacle():
    circle = []
    circle += [circle] * 100
    assert of_data(torch.zeros(1).expand(10**6, 10**6), range(10**12), circle, Own(None))
    assert of_tensors([ROWS.to_sparse(), ROWS.to("meta"), nn.LazyLinear(1).weight, ROWS[0, 0], ROWS[:0]])
    assert of_tensors([ROWS.bfloat16()]) != of_tensors([ROWS.bfloat16() + 1])


def trial(rate=0.1, decay=0.0, dropout=0.5, layer=nn.ReLU, kind=torch.optim.Adam, gamma=0.5, batch=2, loss="l1"):
    model = nn.Sequential(nn.Linear(3, 1), layer(), nn.Dropout(dropout))
    optimizer = kind(model.parameters(), rate, weight_decay=decay)
    options = argparse.Namespace(loss=loss, run_name=str(random.random()), began=time.time(), hook=object())
    return model, optimizer, torch.optim.lr_scheduler.StepLR(optimizer, 1, gamma), DataLoader(ROWS, batch), options


@case
def trials_differ_and_stay_the_same():
    changes = {"rate": 0.2, "decay": 0.1, "dropout": 0.1, "layer": nn.Tanh, "kind": torch.optim.SGD, "gamma": 0.1,
               "batch": 4, "loss": "l2"}
    model, optimizer, scheduler, *_ = used = trial()
    model(ROWS).sum().backward()
    optimizer.step()
    scheduler.step()
    optimizer.load_state_dict(optimizer.state_dict())
    assert of_settings(*used) == of_settings(*trial())
    for name, value in changes.items():
        assert of_settings(*trial(**{name: value})) != of_settings(*used), name


@case
def a_folds_number_is_a_value_but_a_time_or_an_id_is_not():
    def values(**named):
        return traits_of(NamedState({"named": named}), [])["values"]

    assert values(fold=0, began=1773479730, run="abc") == values(fold=0, began=1773479999, run="xyz") != values(fold=1)


if __name__ == "__main__":
    main()
