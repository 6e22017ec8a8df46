"""Loaders of many kinds for data_cases.py."""
import random
import types

import datasets
import ddlaunch
import numpy as np
import torch
from accelerate.data_loader import prepare_data_loader
from lightning.fabric.wrappers import _FabricDataLoader
from torch.utils.data import DataLoader, DistributedSampler, IterableDataset, WeightedRandomSampler
from torchdata.stateful_dataloader import StatefulDataLoader
from torchdata.stateful_dataloader.sampler import StatefulDistributedSampler

SAMPLES = 15
PERSISTENT = {"num_workers": 2, "persistent_workers": True}


def draw():
    return torch.rand(()).item(), random.random(), np.random.rand()


class Augmented:
    loads = 0

    def __init__(self):
        self.rng = np.random.default_rng(3)

    def __len__(self):
        return SAMPLES

    def __getitem__(self, index):
        Augmented.loads += 1
        return torch.tensor([index, self.rng.random(), *draw()])


class Stream(IterableDataset):
    def __iter__(self):
        yield from random.sample(range(SAMPLES), SAMPLES)


class StatefulStream(IterableDataset):
    row = epoch = 0

    def __iter__(self):
        while self.row < SAMPLES:
            self.row += 1
            yield 100 * self.epoch + self.row
        self.row, self.epoch = 0, self.epoch + 1

    def state_dict(self):
        return {"row": self.row, "epoch": self.epoch}

    def load_state_dict(self, state):
        vars(self).update(state)


class RollingOver(StatefulStream):
    """A loader that begins the next epoch if its state is from after the last batch."""

    def __len__(self):
        return SAMPLES

    def __iter__(self):
        if self.row == SAMPLES:
            self.row, self.epoch = 0, self.epoch + 1
        while self.row < SAMPLES:
            self.row += 1
            yield torch.tensor(100 * self.epoch + self.row)


class Prefetcher:
    """Stays some batches ahead, and can augment them."""

    def __init__(self, loader, ahead=1, noise=random.random):
        self.source, self.ahead, self.noise = loader, ahead, noise

    def __len__(self):
        return len(self.source)

    def __iter__(self):
        waiting = []
        for batch in self.source:
            waiting.append(batch + self.noise())
            if len(waiting) > self.ahead:
                yield waiting.pop(0)
        yield from waiting


def shuffled(kind=DataLoader, **options):
    return kind(Augmented(), 2, shuffle=True, **options)


def accelerated(loader, rank=0, size=1, **options):
    return prepare_data_loader(loader, num_processes=size, process_index=rank, **options)


def rows(kind=DataLoader, buffer=0):
    stream = datasets.Dataset.from_dict({"x": list(range(SAMPLES))}).to_iterable_dataset()
    stream = stream.shuffle(seed=1, buffer_size=buffer) if buffer else stream
    return kind(stream, 2, collate_fn=lambda batch: torch.tensor([row["x"] for row in batch]))


def distributed(data, batch, rank, size, kind=DataLoader, sampler=DistributedSampler, **options):
    return kind(data, batch, sampler=sampler(data, size, rank, seed=4), **options)


def sampled(data, batch, rank, size, **options):
    world = types.SimpleNamespace(rank=rank, world_size=size)
    return DataLoader(data, batch_sampler=ddlaunch.Sampler(len(data), batch * size).batches(world), **options)


def sharded(shuffle=True, generator=lambda: None, workers=None, **options):
    def make(data, batch, rank, size):
        batch *= size if options.get("split_batches") else 1
        loader = DataLoader(data, batch, shuffle, generator=generator(), **workers or {})
        return accelerated(loader, rank, size, **options)
    return make


AT_ONE_SIZE = {
    "list": lambda: list(torch.arange(8)),
    "shuffled": shuffled,
    "own generator": lambda: shuffled(generator=torch.Generator().manual_seed(5)),
    "weighted": lambda: DataLoader(Augmented(), 2, sampler=WeightedRandomSampler([1] * SAMPLES, SAMPLES)),
    "distributed": lambda: distributed(Augmented(), 1, 1, 2),
    "sampler": lambda: sampled(Augmented(), 1, 0, 2),
    "prefetcher": lambda: Prefetcher(shuffled(), 3),
    "prefetcher around torchdata": lambda: Prefetcher(shuffled(StatefulDataLoader)),
    "accelerate": lambda: accelerated(shuffled()),
    "accelerate's shard": lambda: accelerated(shuffled(), 1, 2),
    "accelerate's seed": lambda: accelerated(shuffled(), use_seedable_sampler=True),
    "accelerate's state": lambda: accelerated(shuffled(), use_stateful_dataloader=True),
    "accelerate's stream": lambda: accelerated(rows(), device="cpu", put_on_device=True),
    "fabric": lambda: _FabricDataLoader(distributed(Augmented(), 1, 1, 2)),
    "fabric around a state": lambda: _FabricDataLoader(RollingOver()),
    "torchdata": lambda: shuffled(StatefulDataLoader),
    "torchdata's sampler": lambda: distributed(Augmented(), 1, 1, 2, StatefulDataLoader, StatefulDistributedSampler),
    "stream": lambda: DataLoader(Stream(), 2),
    "stream in torchdata": lambda: StatefulDataLoader(Stream(), 2),
    "stateful stream": lambda: DataLoader(StatefulStream(), 2),
    "datasets": rows,
    "datasets with a buffer": lambda: rows(buffer=4),
    "datasets in torchdata": lambda: rows(StatefulDataLoader),
}
WITH_WORKERS = {
    "workers": lambda: shuffled(num_workers=2),
    "persistent workers in a prefetcher": lambda: Prefetcher(shuffled(**PERSISTENT)),
    "persistent workers with a stream": lambda: DataLoader(Stream(), 4, **PERSISTENT),
    "torchdata's workers": lambda: shuffled(StatefulDataLoader, **PERSISTENT),
}
AT_ANY_SIZE = {
    "distributed": distributed,
    "torchdata": lambda *place: distributed(*place, StatefulDataLoader),
    "torchdata's sampler": lambda *place: distributed(*place, StatefulDataLoader, StatefulDistributedSampler),
    "prefetcher": lambda *place: Prefetcher(distributed(*place), noise=int),
    "fabric": lambda *place: _FabricDataLoader(distributed(*place)),
    "sampler": lambda *place: sampled(*place, collate_fn=torch.tensor),
    "accelerate": sharded(),
    "accelerate in order": sharded(shuffle=False),
    "accelerate with a generator": sharded(generator=lambda: torch.Generator().manual_seed(2)),
    "accelerate's seed": sharded(use_seedable_sampler=True),
    "accelerate's split": sharded(split_batches=True),
    "accelerate's state": sharded(use_seedable_sampler=True, use_stateful_dataloader=True),
}
