"""The traits of a training differ between folds and trials, and are the same after a restart."""
import collections
import copy
import pathlib
import random
import tempfile
import time

import datasets
import numpy as np
import pandas as pd
import torch
from accelerate.data_loader import prepare_data_loader
from ddlaunch import Batches
from ddlaunch.pytorch.state import NamedState
from ddlaunch.pytorch.training.description import traits_of
from ddlaunch.pytorch.traits import of_data, of_weights
from loop_harness import case, main
from torch import nn
from torch.utils import data
from torch.utils.data import DataLoader, Subset, TensorDataset

ROWS = torch.arange(600.0).reshape(200, 3)
TABLE = datasets.Dataset.from_dict({"x": ROWS.tolist()})
SCRATCH = tempfile.TemporaryDirectory()


class Own(data.Dataset):
    def __init__(self, items):
        self.items, self.loads, self.known, self.made = items, 0, {}, time.time()
        self.fetches, self.last = torch.zeros(1), collections.deque(maxlen=4)

    def __len__(self):
        return len(self.items)

    def __getitem__(self, index):
        self.loads += 1
        self.fetches += 1
        self.last.append(index)
        return self.known.setdefault(index, torch.rand(1))


def files_in_a_new_folder(rows):
    folder = pathlib.Path(tempfile.mkdtemp(dir=SCRATCH.name))
    paths = [folder / f"{row}.png" for row in rows]
    for path in paths:
        path.touch()
    return Own(list(map(str, paths)))


def data_of(*sources):
    return of_data(*sources)["data"]


FOLDS = {
    "subset": lambda rows: Subset(TensorDataset(ROWS), rows),
    "subset by an array": lambda rows: Batches(DataLoader(Subset(Own(ROWS), np.array(rows)), shuffle=True)),
    "sampler": lambda rows: DataLoader(ROWS, 2, sampler=data.SubsetRandomSampler(rows)),
    "list as sampler": lambda rows: DataLoader(ROWS, sampler=rows),
    "tensors": lambda rows: TensorDataset(ROWS[rows]),
    "tensor with gaps": lambda rows: ROWS[rows][:, :2],
    "concatenation": lambda rows: data.ConcatDataset([Own(ROWS), Own(ROWS[rows].numpy())]),
    "dicts": lambda rows: [{"x": ROWS[row], "y": object()} for row in rows],
    "files": files_in_a_new_folder,
    "frame": lambda rows: Own(pd.DataFrame(ROWS.numpy()).iloc[rows]),
    "selection": lambda rows: TABLE.select(rows).with_transform(lambda _: {"x": [random.random()]}),
    "table": lambda rows: datasets.Dataset.from_dict({"x": rows}),
}


@case
def folds_differ_and_stay_the_same():
    folds = [[row for row in range(200) if row // 20 != fold] for fold in range(10)]
    for name, make in FOLDS.items():
        first, second = ([data_of(make(rows)) for rows in folds] for _ in range(2))
        assert first == second and len(set(first)) == len(folds), name


@case
def data_is_not_fetched_and_its_use_does_not_count():
    loader, items = DataLoader(Own(ROWS), shuffle=True), iter([1])
    state, before = torch.get_rng_state(), data_of(loader)
    assert not loader.dataset.loads and torch.equal(state, torch.get_rng_state())
    list(loader)
    assert data_of(loader) == before
    assert data_of(items, None) is None and list(items) == [1]


@case
def data_does_not_depend_on_the_world_size():
    loaders = [DataLoader(ROWS, 6 // size, sampler=data.DistributedSampler(ROWS, size, 0)) for size in (1, 3)]
    loaders += [prepare_data_loader(DataLoader(ROWS, 2), num_processes=size, process_index=0) for size in (1, 3)]
    assert set(map(data_of, loaders)) == {data_of(DataLoader(ROWS))}


@case
def the_length_is_that_of_all_data_sets():
    assert of_data(Batches(DataLoader(Own(ROWS), 8)), TABLE, iter([1]))["length"] == "400"
    assert of_data(iter([1]))["length"] is None


@case
def huge_and_odd_values_are_no_obstacle():
    circle = []
    circle += [circle] * 100
    assert data_of(torch.zeros(1).expand(10**6, 10**6), range(10**12), circle, Own(None))
    assert of_weights([ROWS.to_sparse(), ROWS.to("meta"), nn.LazyLinear(1).weight, ROWS[0, 0], ROWS[:0]], [])["weights"]
    assert of_weights([ROWS.bfloat16()], [])["weights"] != of_weights([ROWS.bfloat16() + 1], [])["weights"]


def trial(rate=0.1, decay=0.0, kind=torch.optim.Adam, width=1, seed=0, rate_of_bias=0.1, **named):
    torch.manual_seed(seed)
    model = nn.Linear(3, width)
    groups = [{"params": [model.weight]}, {"params": [model.bias], "lr": rate_of_bias}]
    optimizer = kind(groups, rate, weight_decay=decay)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
    named = {"fold": 0, "run": str(random.random()), "began": time.time(), **named}
    return {"model": model, "optimizer": optimizer, "scheduler": scheduler, "named": named}


def differing(one, other):
    """Returns the names of the traits that are known for both trials, and differ."""
    one, other = (traits_of(NamedState(objects), []) for objects in (one, other))
    return {name for name in one if None not in (one[name], other[name]) and one[name] != other[name]}


@case
def trials_differ_only_in_the_traits_that_show_their_change():
    assert differing(trial(), trial()) == set()
    for change in ({"rate": 0.2}, {"decay": 0.1}, {"kind": torch.optim.SGD}):
        assert differing(trial(), trial(**change)) == {"optimizer", "groups"}, change
    assert differing(trial(), trial(rate_of_bias=0.2)) == {"groups"}
    assert differing(trial(), trial(seed=1)) == {"weights"}
    assert differing(trial(), trial(fold=1)) == {"numbers"}
    assert differing(trial(), trial(width=2)) == {"shapes", "weights"}


@case
def a_loaded_checkpoint_shows_as_a_write_and_keeps_shapes_and_optimizer():
    for kind in (torch.optim.AdamW, torch.optim.Adagrad, torch.optim.SGD):
        trained, loaded = trial(kind=kind), trial(kind=kind)
        trained["model"](ROWS).sum().backward()
        trained["optimizer"].step()
        trained["scheduler"].step()
        for name in ("model", "optimizer", "scheduler"):
            loaded[name].load_state_dict(copy.deepcopy(trained[name].state_dict()))
        assert differing(trial(kind=kind), loaded) - {"weights", "groups"} == {"writes"}, kind


if __name__ == "__main__":
    main()
