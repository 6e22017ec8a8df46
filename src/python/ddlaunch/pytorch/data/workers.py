"""Reads and sets the random state of a DataLoader's worker processes, between two passes.

Persistent workers are seeded only once, so their state depends on all earlier epochs. PyTorch has no call for it. But
a worker sends back the message that announces a new pass, so a message that is made inside the worker can carry an
answer. The batches of an unfinished pass are dropped, as they are when the next pass begins.
"""
from __future__ import annotations

import inspect
import pickle
import random
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import torch
from torch.utils.data import IterDataPipe, get_worker_info

from . import random_state
from .loader import Generators, Loader, parts_of

worker: Any = sys.modules.get("torch.utils.data._utils.worker")  # None if a release has moved it
_REFERENCES_WHEN_UNUSED = 2  # the loader's, and the argument of getrefcount()
_TWISTER_WORDS = 624  # a Mersenne Twister has this position until it is first used


def are_running(loader: Loader) -> bool:
    return getattr(loader.base, "persistent_workers", False) and getattr(loader.base, "_iterator", None) is not None


def capture(loader: Loader) -> list[Any]:
    """Returns a state for each running worker, or none if they cannot be asked."""
    return _call_in_workers(loader, _capture, [()] * loader.base.num_workers)


def restore(loader: Loader, states: list[Any]) -> None:
    if len(states) == loader.base.num_workers:
        _call_in_workers(loader, _restore, [(state,) for state in states])


def draw_random_numbers(loader: Loader) -> bool:
    """Starts the workers of torchdata's loader, and tells whether their first batches have used a global generator."""
    iter(loader.base)
    return any(_call_in_workers(loader, _has_drawn, [()] * loader.base.num_workers))


@dataclass
class _Call:
    """Runs in the worker that unpickles it. Tensors go as bytes, which keeps them out of shared memory."""

    function: Callable[..., Any]
    arguments: tuple[Any, ...]

    def __reduce__(self) -> tuple[Any, ...]:
        return _answer, (self.function, pickle.dumps(self.arguments))


def _answer(function: Callable[..., Any], arguments: bytes) -> Any:
    info: Any = get_worker_info()
    answer: Any = pickle.dumps((info.id, function(*pickle.loads(arguments))))
    return worker._ResumeIteration(seed=answer)  # only data pipes read the seed


def _call_in_workers(loader: Loader, function: Callable[..., Any], arguments: list[Any]) -> list[Any]:
    if not _can_be_asked(loader):
        return []
    iterator = loader.base._iterator
    for number, queue in enumerate(iterator._index_queues):
        queue.put(_Call(function, arguments[number]))
    answers: dict[int, Any] = {}
    while len(answers) < len(arguments):
        message: Any = iterator._get_data()[0]
        if isinstance(message, worker._ResumeIteration):
            answers.update([pickle.loads(vars(message)["seed"])])
    return [answers[number] for number in sorted(answers)]


def _can_be_asked(loader: Loader) -> bool:
    """Whether a _Call can be sent to the workers without disturbing the data.

    The message makes a worker call its stream's __iter__(), which has no effect only if that is a generator."""
    if not loader.is_standard() or isinstance(loader.dataset, IterDataPipe):
        return False
    if loader.is_stream and not inspect.isgeneratorfunction(loader.dataset.__iter__):
        return False
    if loader.has_unknown_wrapper() and sys.getrefcount(loader.base._iterator) > _REFERENCES_WHEN_UNUSED:
        return False  # the wrapper may go on with this pass, and would wait for the dropped batches
    iterator = loader.base._iterator
    has_message = hasattr(getattr(worker, "_ResumeIteration", None), "seed")
    has_queues = len(getattr(iterator, "_index_queues", ())) == loader.base.num_workers
    return has_message and has_queues and hasattr(iterator, "_get_data")


def _generators() -> Generators:
    info: Any = get_worker_info()
    return Generators(parts_of(info.dataset, "dataset"))


def _capture() -> dict[str, Any]:
    return {**random_state.capture(), "generators": _generators().capture()}


def _restore(state: dict[str, Any]) -> None:
    random_state.restore(state)
    _generators().restore(state["generators"])


def _has_drawn() -> bool:
    unused = torch.Generator().manual_seed(torch.initial_seed())
    positions = {random.getstate()[1][-1]}
    if numpy_random := sys.modules.get("numpy.random"):
        positions.add(numpy_random.get_state(legacy=False)["state"].get("pos"))
    return positions != {_TWISTER_WORDS} or not torch.equal(torch.get_rng_state(), unused.get_state())
