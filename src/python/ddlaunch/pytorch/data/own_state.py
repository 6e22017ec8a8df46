"""Uses the state_dict() of a loader or a stream, and knows what those of torchdata and `datasets` leave out."""
from __future__ import annotations

import copy
import inspect
import itertools
from collections.abc import Iterator
from typing import Any

from . import workers
from .loader import Loader, has_state, is_of_datasets, is_of_fabric


def keeper(loader: Loader) -> Any:
    """Returns the object whose state_dict() has the position of the program's next batch, or None."""
    is_generator = loader.is_stream and inspect.isgeneratorfunction(loader.dataset.__iter__)
    if loader.is_of_torchdata and is_generator and not has_state(loader.dataset):
        return None  # torchdata would read it again too, but without heartbeats or a comparison
    for layer in [*loader.wrappers, loader.base]:
        if has_state(layer):
            return layer
        if layer is not loader.base and not is_of_fabric(layer):
            return None  # this wrapper may have fetched ahead
    is_read_here = loader.is_standard() and loader.is_stream and not loader.has_workers
    return loader.dataset if is_read_here and has_state(loader.dataset) else None


def is_complete(loader: Loader) -> bool:
    """Whether to rely on the loader's own state. False: a replay restores more, and should be tried first."""
    if loader.accelerate is not None:
        return True  # its ranks start a pass together, so one of them cannot give up a replay and start again
    if _has_shuffle_buffer(loader):
        return False
    if keeper(loader) is loader.dataset:  # an unknown stream may count a sample only when the next one is asked for
        return is_of_datasets(loader.dataset)
    if loader.is_of_torchdata and loader.has_workers:
        return not workers.draw_random_numbers(loader)
    return True


def load(loader: Loader, state: Any, is_prepared: bool = False) -> None:
    keeper(loader).load_state_dict(copy.deepcopy(state))
    if is_prepared:
        loader.base.state_dict()  # makes torchdata's iterator, so that the first fetch draws no seed, as before


def end_pass(loader: Loader, state: Any) -> None:
    """Lets a restored loader finish its pass, and loads `state` again if it yields a batch instead.

    With a state from after the last batch, some loaders give an empty pass, and others begin the next epoch."""
    if list(itertools.islice(loader.outer, 1)):
        load(loader, state)


def forget(loader: Loader) -> None:
    """Clears the loaded state of each stream of the `datasets` library.

    A stream of `datasets` would begin each later pass of the same epoch at the state that it has loaded."""
    for stream in filter(is_of_datasets, loader.parts.values()):
        stream.load_state_dict(None)


def has_stream_ended(batches: Iterator[Any]) -> bool:
    """Whether a DataLoader has met the end of its stream while it filled the last batch."""
    return getattr(getattr(batches, "_dataset_fetcher", None), "ended", False)


def _has_shuffle_buffer(loader: Loader) -> bool:
    """The state of a stream of `datasets` lacks the samples in that buffer."""
    stages = [getattr(part, "_ex_iterable", None) for part in loader.parts.values() if is_of_datasets(part)]
    while stages:
        stage: Any = stages.pop()
        if type(stage).__name__ == "BufferShuffledExamplesIterable":
            return True
        stages += getattr(stage, "ex_iterables", [])
        if hasattr(stage, "ex_iterable"):
            stages.append(stage.ex_iterable)
    return False
