"""Describes how a loader divides an epoch's samples among the ranks.

DistributedSampler and Accelerate put all samples into one global order, and each step takes the next samples from it.
So the number of samples used so far is a position that is valid for any number of ranks.
"""
from __future__ import annotations

import copy
import itertools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, TypedDict

import torch
from torch.utils.data import BatchSampler, DistributedSampler, RandomSampler, SequentialSampler

from .loader import Loader, is_of_fabric

_ACCELERATE = "accelerate.data_loader"
_TORCHDATA = "torchdata.stateful_dataloader.sampler"


class Order(TypedDict):
    samples: int
    # The state of the generator from which randperm() makes the order, or None if the samples are not shuffled.
    shuffle: torch.Tensor | None


def samples_in(order: Order) -> Sequence[int]:
    if order["shuffle"] is None:
        return range(order["samples"])
    generator = torch.Generator()
    generator.set_state(order["shuffle"])
    return torch.randperm(order["samples"], generator=generator, device="cpu").tolist()


@dataclass
class Division:
    loader: Loader
    sampler: Any
    batch_sampler: Any
    shard: Any  # Accelerate's BatchSamplerShard that wraps `batch_sampler`, or None.

    @staticmethod
    def of(loader: Loader) -> Division | None:
        """Returns the loader's division, or None if it uses a sampler whose behaviour this module does not know."""
        if not loader.is_indexed():
            return None
        shard = loader.batch_sampler if _iterates_as(loader.batch_sampler, _ACCELERATE, "BatchSamplerShard") else None
        batches = loader.batch_sampler if shard is None else shard.batch_sampler
        if not any(_iterates_as(batches, module, "BatchSampler") for module in (BatchSampler.__module__, _TORCHDATA)):
            return None
        is_known = _is_whole(batches.sampler) or (_is_distributed(batches.sampler) and shard is None)
        return Division(loader, batches.sampler, batches, shard) if is_known else None

    @property
    def is_by_rank(self) -> bool:
        """Whether the samples are divided among the ranks. If not, each rank reads its whole data set."""
        return _is_distributed(self.sampler) or self.loader.accelerate is not None

    @property
    def ranks(self) -> int:
        return getattr(self.sampler, "num_replicas", 1) if self.shard is None else self.shard.num_processes

    @property
    def samples(self) -> int:
        return len(self.sampler.dataset if _is_distributed(self.sampler) else self.sampler)

    @property
    def global_batch(self) -> int:
        is_split = getattr(self.shard, "split_batches", False)
        return self.batch_sampler.batch_size * (1 if is_split else self.ranks)

    def knows_the_order(self) -> bool:
        """Whether the samples are divided among the ranks in an order that order() can predict.

        A RandomSampler under torchdata is not predictable, since its order may have been drawn when the loader was
        made.
        """
        return self.is_by_rank and not (self.loader.is_of_torchdata and type(self.sampler) is RandomSampler)

    def order(self, starts_workers: bool) -> Order:
        """Predicts the order of this epoch's samples. Call it just before the pass's first fetch."""
        generator = torch.Generator()
        if isinstance(self.sampler, SequentialSampler) or not getattr(self.sampler, "shuffle", True):
            return Order(samples=self.samples, shuffle=None)
        if _is_distributed(self.sampler):
            generator.manual_seed(self.sampler.seed + self._epoch())
        elif hasattr(self.sampler, "initial_seed"):
            generator.manual_seed(self.sampler.initial_seed + self._epoch())
        else:
            generator.set_state((self.sampler.generator or torch.default_generator).get_state())
            if starts_workers and self.loader.base.generator is self.sampler.generator:
                # A new DataLoader iterator first draws a seed for its workers, even if it has none.
                _draw_seed(generator)
            if self.sampler.generator is None:
                generator.manual_seed(_draw_seed(generator))
        return Order(samples=self.samples, shuffle=generator.get_state())

    def batches(self, samples: Sequence[int]) -> Any:
        """Returns this rank's batch sampler over `samples`. It pads or drops samples as the loader itself does."""
        if _is_distributed(self.sampler):
            each = len(samples) // self.ranks if self.sampler.drop_last else -(-len(samples) // self.ranks)
            samples = list(itertools.islice(itertools.cycle(samples), self.sampler.rank, each * self.ranks, self.ranks))
        batches = BatchSampler(samples, self.batch_sampler.batch_size, self.batch_sampler.drop_last)
        if self.shard is None:
            return batches
        shard = copy.copy(self.shard)
        shard.batch_sampler = batches
        # All ranks must get equally many batches, or the rank with an extra batch would wait for the others for ever.
        shard.even_batches = True
        return shard

    def _epoch(self) -> int:
        """Returns the epoch with which the sampler will shuffle.

        Accelerate and Fabric set the sampler's epoch only during the first fetch, so their own counters are used.
        """
        if self.loader.accelerate is not None:
            return self.loader.accelerate.iteration
        fabric = next(filter(is_of_fabric, self.loader.wrappers), None)
        return getattr(fabric, "_num_iter_calls", self.sampler.epoch)


def _iterates_as(sampler: Any, module: str, name: str) -> bool:
    """Whether the sampler uses the named class's __iter__(). A subclass that overrides it may have any order."""
    method = getattr(type(sampler), "__iter__", None)
    return (getattr(method, "__module__", ""), getattr(method, "__qualname__", "")) == (module, f"{name}.__iter__")


def _is_distributed(sampler: Any) -> bool:
    return (_iterates_as(sampler, DistributedSampler.__module__, "DistributedSampler")
            or _iterates_as(sampler, _TORCHDATA, "StatefulDistributedSampler"))


def _is_whole(sampler: Any) -> bool:
    """Whether the sampler yields each sample exactly once, either in sequence or shuffled by a CPU generator."""
    if type(sampler) is RandomSampler or _iterates_as(sampler, _ACCELERATE, "SeedableRandomSampler"):
        is_on_cpu = sampler.generator is None or sampler.generator.device.type == "cpu"
        return is_on_cpu and not sampler.replacement and len(sampler) == len(sampler.data_source)
    return type(sampler) is SequentialSampler


def _draw_seed(generator: torch.Generator) -> int:
    return int(torch.empty((), dtype=torch.int64, device="cpu").random_(generator=generator))
