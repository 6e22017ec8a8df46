"""Provides Sampler, which yields every sample once per epoch, however often the number of ranks changes."""
from __future__ import annotations

import copy
import ctypes
from collections.abc import Iterator

from ._library import RawSampler, library, unsigned
from ._world import World


class Sampler:
    """Shuffles the indices of a data set, and divides each batch among the ranks at any world size.

    `batch_size` counts the samples of all ranks in one step. The sampler's only state is `position`.

    The order depends only on the number of samples, the seed and the epoch. Use `position` as the step of your own
    checkpoint, and seek() to go on from it. Only advance() moves the position, so a DataLoader may prefetch.

    A rank's share can be empty, and that rank must still take part in the step:

        def collate(items):    # an empty share becomes tensors with no rows
            return [column[:len(items)] for column in default_collate(items or [dataset[0]])]

        loader = DataLoader(dataset, batch_sampler=sampler.batches(world), collate_fn=collate)
        while sampler.epoch < epochs:
            for inputs, targets in loader:
                loss = (model(inputs) - targets).square().sum() / sampler.batch_size
                optimizer.zero_grad()
                (loss * world.world_size).backward()    # DDP divides by the world size
                optimizer.step()
                sampler.advance()
    """

    def __init__(self, samples: int, batch_size: int, seed: int = 0) -> None:
        self._raw = RawSampler(unsigned("the number of samples", samples, 1), unsigned("the batch size", batch_size, 1),
                               unsigned("the seed", seed), 0)

    def indices(self, world: World) -> list[int]:
        """Returns the sample indices of this rank's share of the current batch. The list can be empty.

        Only the attributes rank and world_size of `world` are read.
        """
        if not 0 <= world.rank < world.world_size:
            raise ValueError("the rank must be at least 0 and below the world size")
        place = (self._raw, world.rank, world.world_size)
        share = (ctypes.c_uint64 * library.ddl_sampler_indices(*place, None, 0))()
        library.ddl_sampler_indices(*place, share, len(share))
        return list(share)

    def batches(self, world: World) -> Batches:
        """Returns a batch_sampler for a DataLoader.

        Each iteration over it yields this rank's share of every remaining batch of the current epoch.
        """
        return Batches(self, world)

    def advance(self) -> bool:
        """Moves to the next batch. Returns True if the previous batch was the last of its epoch."""
        self._raw.position += self.batch_size
        return self._raw.position % self._raw.samples == 0

    def seek(self, position: int) -> None:
        self._raw.position = unsigned("the position", position)

    def position_after(self, position: int, samples: int | None = None) -> int:
        """Returns the position that lies `samples` samples after `position`, but not beyond the end of that epoch.

        If `samples` is None, it returns the end of the epoch.
        """
        left = self._raw.samples - position % self._raw.samples
        return position + (left if samples is None else min(samples, left))

    def state_dict(self) -> dict[str, int]:
        return {"position": self.position}

    def load_state_dict(self, state: dict[str, int]) -> None:
        self.seek(state["position"])

    load_resized = load_state_dict  # The position is valid at any world size, so loading needs no conversion.

    @property
    def full_batch_size(self) -> int:
        return self._raw.batch_size

    @property
    def batch_size(self) -> int:
        """The number of samples in the current batch, over all ranks. An epoch's last batch can be smaller."""
        return library.ddl_sampler_batch_size(self._raw)

    @property
    def epoch(self) -> int:
        return self._raw.position // self._raw.samples

    @property
    def position(self) -> int:
        """The number of samples that all ranks have processed, counted over all epochs."""
        return self._raw.position


class Batches:
    """The batch_sampler that Sampler.batches() returns.

    It iterates over a copy of the sampler, so batches that a DataLoader only prefetches do not move the position.
    """

    def __init__(self, sampler: Sampler, world: World) -> None:
        self._sampler, self._world = sampler, world

    def __len__(self) -> int:
        raw = self._sampler._raw
        return len(range(raw.position % raw.samples, raw.samples, raw.batch_size))

    def __iter__(self) -> Iterator[list[int]]:
        ahead = copy.deepcopy(self._sampler)
        yield ahead.indices(self._world)
        while not ahead.advance():
            yield ahead.indices(self._world)
