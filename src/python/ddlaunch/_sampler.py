"""Sampler: every sample once in each epoch, however often the number of ranks changes."""
from __future__ import annotations

import copy
import ctypes
from collections.abc import Iterator

from ._library import RawSampler, library, unsigned
from ._world import World


class Sampler:
    """`batch_size` counts the samples of all ranks in one step. The whole state is `position`.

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
        """This rank's share of the current batch; it can be empty. Of `world`, only rank and world_size are read."""
        if not 0 <= world.rank < world.world_size:
            raise ValueError("the rank must be at least 0 and below the world size")
        place = (self._raw, world.rank, world.world_size)
        share = (ctypes.c_uint64 * library.ddl_sampler_indices(*place, None, 0))()
        library.ddl_sampler_indices(*place, share, len(share))
        return list(share)

    def batches(self, world: World) -> Batches:
        """A DataLoader's batch_sampler. Each pass gives this rank's shares of the rest of the current epoch."""
        return Batches(self, world)

    def advance(self) -> bool:
        """Moves to the next batch. True if that has ended an epoch."""
        self._raw.position += self.batch_size
        return self._raw.position % self._raw.samples == 0

    def seek(self, position: int) -> None:
        self._raw.position = unsigned("the position", position)

    def position_after(self, position: int, samples: int | None = None) -> int:
        """The position so many samples after `position`, but at most the end of that epoch. None: that end."""
        left = self._raw.samples - position % self._raw.samples
        return position + (left if samples is None else min(samples, left))

    def state_dict(self) -> dict[str, int]:
        return {"position": self.position}

    def load_state_dict(self, state: dict[str, int]) -> None:
        self.seek(state["position"])

    load_resized = load_state_dict  # the position holds at any world size

    @property
    def full_batch_size(self) -> int:
        return self._raw.batch_size

    @property
    def batch_size(self) -> int:
        """Of the current batch, on all ranks together. The last batch of an epoch can be smaller than the others."""
        return library.ddl_sampler_batch_size(self._raw)

    @property
    def epoch(self) -> int:
        return self._raw.position // self._raw.samples

    @property
    def position(self) -> int:
        """The samples done, in all epochs."""
        return self._raw.position


class Batches:
    """Runs ahead on a copy of the sampler, so that what is only prefetched does not count as done."""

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
