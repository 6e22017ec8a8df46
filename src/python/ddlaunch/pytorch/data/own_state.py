"""Resumes through the state_dict() of a loader or of an iterable data set (a stream), instead of reading it again.

It also knows what the states of torchdata and of the `datasets` library leave out.
"""
from __future__ import annotations

import contextlib
import copy
import inspect
import itertools
import sys
from collections.abc import Iterator
from typing import Any

from .loader import Loader, has_state, is_of_datasets, is_of_fabric
from .shuffle_buffer import shuffles_in


def keeper(loader: Loader) -> Any:
    """Returns the object whose state_dict() has the position of the program's next batch, or None."""
    is_generator = loader.is_stream and inspect.isgeneratorfunction(loader.dataset.__iter__)
    if loader.is_of_torchdata and is_generator and not has_state(loader.dataset):
        # torchdata would also resume by reading the data again, but without our heartbeats and comparison of batches.
        return None
    for layer in [*loader.wrappers, loader.base]:
        if has_state(layer):
            return layer
        if layer is not loader.base and not is_of_fabric(layer):
            # This wrapper may have fetched ahead, so the state of the loader inside it may be past the program's
            # position.
            return None
    is_read_here = loader.is_standard() and loader.is_stream and not loader.has_workers
    return loader.dataset if is_read_here and has_state(loader.dataset) else None


def is_complete(loader: Loader) -> bool:
    """Whether to rely on the loader's own state, and not on marks or a replay."""
    if has_shuffle_buffer(loader) or (loader.is_of_torchdata and loader.has_workers):
        return False
    # The state of an unknown stream may lag by one sample, if it counts a sample only when the next is requested.
    return keeper(loader) is not loader.dataset or is_of_datasets(loader.dataset)


def has_shuffle_buffer(loader: Loader) -> bool:
    """Whether a stream of the `datasets` library has a shuffle buffer, whose samples its state_dict() lacks."""
    return any(map(shuffles_in, loader.objects.values()))


@contextlib.contextmanager
def keeping_epochs() -> Iterator[None]:
    """Keeps load_state_dict() from moving a stream of the `datasets` library back to an earlier epoch.

    Until a stream is read, its state_dict() describes its previous pass. Releases before 5.3 ignore a state of another
    epoch, but later ones call set_epoch() with it. That call cannot be undone afterwards, since all workers share the
    epoch. The program's own calls of set_epoch() still have their effect.
    """
    library = sys.modules.get("datasets.iterable_dataset")
    if library is None:
        yield
        return
    original = library.IterableDataset.set_epoch

    def set_epoch(stream: Any, epoch: int) -> None:
        is_called_by_library = sys._getframe(1).f_globals is vars(library)
        if not is_called_by_library or epoch >= stream.epoch:
            original(stream, epoch)

    library.IterableDataset.set_epoch = set_epoch
    try:
        yield
    finally:
        library.IterableDataset.set_epoch = original


@keeping_epochs()
def load(loader: Loader, state: Any, is_prepared: bool = False) -> None:
    keeper(loader).load_state_dict(copy.deepcopy(state))
    if is_prepared:
        # This call makes torchdata create its iterator now, as it had in the saved run, so the first fetch draws no
        # seed.
        loader.base.state_dict()


def end_pass(loader: Loader, state: Any) -> None:
    """Finishes the pass of a loader that was restored to a state from after its last batch.

    From such a state, some loaders give an empty pass, and others begin the next epoch. If the loader yields a batch,
    it is of the second kind, and `state` is loaded again to undo that fetch.
    """
    if list(itertools.islice(loader.outer, 1)):
        load(loader, state)


def forget(loader: Loader) -> None:
    """Clears the loaded state of each stream of the `datasets` library."""
    for stream in filter(is_of_datasets, loader.parts.values()):
        forget_in(stream)


def forget_in(stream: Any) -> None:
    """Clears the loaded state of a stream of the `datasets` library, which has no public method for that.

    Before release 5.3, the stream would otherwise begin each later pass of the same epoch at the loaded state.
    """
    stream._starting_state_dict = None


def has_stream_ended(batches: Iterator[Any]) -> bool:
    """Whether a DataLoader's iterator reached the end of its iterable data set while it filled the last batch."""
    return getattr(getattr(batches, "_dataset_fetcher", None), "ended", False)
