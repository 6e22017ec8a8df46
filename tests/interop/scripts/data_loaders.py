"""Loaders of many kinds for data_cases.py."""
import functools
import itertools
import multiprocessing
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


LONG = 240
loads = multiprocessing.Value("i", 0)  # of all processes
worker_noise = None


def count_load(value):
    with loads.get_lock():
        loads.value += 1
    return value


def seed_noise(worker):
    global worker_noise
    worker_noise = random.Random(torch.initial_seed() + worker)


class Jitter:
    """Makes its generator when it is first called."""

    rng = None

    def __call__(self):
        self.rng = self.rng or np.random.RandomState(1)
        return self.rng.rand()


class Pictures:
    """Draws from generators in all kinds of places. Its arrays leave a worker faster than tensors would."""

    def __init__(self):
        hidden = torch.Generator().manual_seed(2)
        self.steps = {"train": [Jitter(), lambda: torch.rand((), generator=hidden).item()]}

    def __len__(self):
        return LONG

    def __getitem__(self, index):
        noise = worker_noise.random() if worker_noise else 0
        return np.array([count_load(index), noise, *(step() for step in self.steps["train"]), *draw()])


class Counting(Pictures):
    """Its counter changes nothing until the epoch's last batches."""

    calls = 0

    def __getitem__(self, index):
        self.calls += 1
        return super().__getitem__(index) * (1 + (self.calls > 110))


class CountingWithState(Counting):
    def state_dict(self):
        return {"calls": self.calls}

    def load_state_dict(self, state):
        vars(self).update(state)


class Remembering(Pictures):
    """Mixes each sample with all earlier ones of its worker, which it keeps where no mark looks."""

    def __init__(self):
        super().__init__()
        self.seen = set()

    def __getitem__(self, index):
        self.seen.add(index)
        return super().__getitem__(index) + sum(self.seen)


class Pooling(Pictures):
    def __init__(self):
        super().__init__()
        self.pool = []

    def __getitem__(self, index):
        self.pool.append(index)
        return super().__getitem__(index) * (1 + (len(self.pool) > 110))


class Boxed:
    def __init__(self, samples):
        self.array = np.stack(samples)

    def tolist(self):
        return self.array.tolist()


class Slotted:
    __slots__ = ("rng",)

    def __init__(self):
        self.rng = random.Random(1)

    def __call__(self):
        return self.rng.random()


class Simulated(Pictures):
    def __init__(self):
        self.steps = {"train": [Slotted() for _ in range(20)]}


class Forwarding(IterableDataset):
    def __init__(self, stream):
        self.stream, self.state_dict, self.load_state_dict = stream, stream.state_dict, stream.load_state_dict

    def __iter__(self):
        yield from self.stream


class Chained(IterableDataset):
    """Reads two streams of `datasets` in turn. Until the second begins, its state is that of the previous epoch."""

    def __init__(self):
        self.streams = [generated(5, 5, 5, 5), generated(3, 3, 3)]

    def __iter__(self):
        return itertools.chain(*self.streams)

    def state_dict(self):
        return {"streams": [stream.state_dict() for stream in self.streams]}

    def load_state_dict(self, state):
        for number, stream in enumerate(self.streams):
            stream.load_state_dict(state["streams"][number])


class Warming(Prefetcher):
    step = 0

    def __iter__(self):
        for batch in self.source:
            self.step += 1
            yield batch * (1 + (self.step > 110))


class Lines(StatefulStream):
    def __iter__(self):
        while self.row < LONG // 2:
            self.row += 1
            yield count_load(self.row) + random.random()
        self.row = 0


def mix(samples, rng):
    return np.stack(samples) + rng.random()


def pictures(kind=DataLoader, data=Pictures, **options):
    collate = functools.partial(mix, rng=np.random.default_rng(4))
    return kind(data(), 2, shuffle=True, collate_fn=collate, worker_init_fn=seed_noise, **options)


def numbers(shards):
    for shard in shards:
        yield from ({"x": number} for number in shard)


def generated(*sizes):
    shards = [tuple(range(1000 * shard, 1000 * shard + size)) for shard, size in enumerate(sizes)]
    return datasets.IterableDataset.from_generator(numbers, gen_kwargs={"shards": shards})


def table():
    return datasets.Dataset.from_dict({"x": list(range(LONG))}).to_iterable_dataset(num_shards=4)


def masked(batch):
    return np.array([count_load(float(row["x"])) + random.random() for row in batch])


def documents(stream, kind=DataLoader, before=lambda one: one, after=lambda one: one, collate=masked, **options):
    return kind(after(before(stream).shuffle(seed=1, buffer_size=10)), 2, collate_fn=collate, **options)


def packed(stream):
    return stream.map(lambda rows: {"x": [*rows["x"], sum(rows["x"])]}, batched=True, batch_size=7)


def noisy(stream):
    return stream.map(lambda rows: {"x": [x + np.random.rand() for x in rows["x"]]}, batched=True, batch_size=LONG)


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
    "persistent workers with a stateful stream": lambda: DataLoader(StatefulStream(), 4, **PERSISTENT),
    "torchdata's workers": lambda: shuffled(StatefulDataLoader, **PERSISTENT),
}
TWO = {"num_workers": 2}
JUMPING = {
    "no workers": lambda: DataLoader(Pictures(), 2, shuffle=True),
    "no workers and many generators": lambda: pictures(data=Simulated),
    "workers": lambda: pictures(num_workers=3, prefetch_factor=1),
    "persistent workers": lambda: pictures(**PERSISTENT),
    "a data set with a state": lambda: pictures(data=CountingWithState, **TWO),
    "no batch sampler": lambda: DataLoader(Pictures(), None, sampler=range(LONG // 2), collate_fn=np.array, **TWO),
    "prefetcher": lambda: Prefetcher(pictures(**TWO), 3),
    "accelerate": lambda: accelerated(pictures(**PERSISTENT)),
    "accelerate's state": lambda: accelerated(pictures(**TWO), use_stateful_dataloader=True),
    "torchdata": lambda: pictures(StatefulDataLoader, snapshot_every_n_steps=3, **PERSISTENT),
    "stateful stream": lambda: DataLoader(Lines(), 2, collate_fn=np.array, **TWO),
    "datasets inside a stream": lambda: DataLoader(Forwarding(generated(120, 120)), 2, collate_fn=masked, **PERSISTENT),
    "stateful stream without workers": lambda: DataLoader(Lines(), 1),
}
SHUFFLED = {
    "generator": lambda: documents(generated(LONG), after=lambda one: one.map(dict)),
    "tables": lambda: documents(table(), after=lambda one: one.with_format("torch")),
    "packed before and after": lambda: documents(table(), before=packed, after=packed),
    "filtered and cut": lambda: documents(generated(200, 200), after=lambda one: one.filter(
        lambda row: row["x"] % 5).skip(3).take(LONG)),
    "interleaved": lambda: documents(datasets.interleave_datasets([generated(150), generated(140)], [0.5, 0.5], 3)),
    "workers": lambda: documents(table(), after=packed, **PERSISTENT),
    "a worker that ends early": lambda: documents(generated(30, 100, 110), num_workers=3),
    "dispatched": lambda: accelerated(documents(table(), collate=lambda rows: torch.tensor(masked(rows)), **TWO),
                                      device="cpu", put_on_device=True),
    "torchdata": lambda: documents(generated(60, 60, 60, 60), StatefulDataLoader, **TWO),
}
REPLAYED = {
    "a counter": lambda: pictures(data=Counting, **TWO),
    "a counter without workers": lambda: DataLoader(Counting(), 1, sampler=range(105)),
    "a list": lambda: pictures(data=Pooling, **TWO),
    "a set, and a batch of its own class": lambda: DataLoader(Remembering(), 2, collate_fn=Boxed, **TWO),
    "shuffled and then interleaved": lambda: DataLoader(
        datasets.interleave_datasets([generated(150).shuffle(1, buffer_size=9), generated(140)]), 2, collate_fn=masked),
    "shuffled inside a stream": lambda: documents(generated(LONG), StatefulDataLoader, after=Forwarding),
    "a wrapper's counter": lambda: Warming(pictures()),
    "noise that was drawn ahead": lambda: documents(generated(LONG), after=noisy, num_workers=1),
    "samples that cannot be saved": lambda: documents(generated(LONG), before=lambda one: one.map(
        lambda row: {"object": Jitter()})),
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
