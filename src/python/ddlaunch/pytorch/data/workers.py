"""Reads and sets the random state of a DataLoader's worker processes, between two passes.

Persistent workers are seeded only once, so their state depends on all earlier epochs. PyTorch has no API for that
state. But a worker echoes the _ResumeIteration message that announces a new pass. So this module sends an object that
runs a function when the worker unpickles it, and turns into such a message with the result inside.

This drops the prefetched batches of an unfinished pass, just as the start of the next pass would.
"""
from __future__ import annotations

import contextlib
import inspect
import operator
import pickle
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from torch.utils.data import IterDataPipe, get_worker_info

from . import random_state, reachable
from .loader import Generators, Loader, has_state, is_of_datasets, parts_of
from .packing import MAX_BYTES, pack, unpack

# PyTorch's private module for loader workers, or None if a release has moved it.
worker: Any = sys.modules.get("torch.utils.data._utils.worker")
# The reference count of an iterator that only its loader holds. The second reference is getrefcount()'s argument.
_REFERENCES_WHEN_UNUSED = 2
# With --snapshots the package need not be installed, so a worker that was not forked may be unable to import it.
_IMPORT_PACKAGE = """
import importlib.util, sys
if "ddlaunch" not in sys.modules:
    spec = importlib.util.spec_from_file_location("ddlaunch", file)
    sys.modules["ddlaunch"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules["ddlaunch"])
"""


def are_running(loader: Loader) -> bool:
    return getattr(loader.base, "persistent_workers", False) and getattr(loader.base, "_iterator", None) is not None


def capture(loader: Loader) -> list[Any]:
    """Returns the random state of each running worker, or an empty list if the workers cannot be asked safely."""
    return _call_in_workers(loader, _capture, [()] * loader.base.num_workers)


def restore(loader: Loader, states: list[Any]) -> None:
    if len(states) == loader.base.num_workers:
        _call_in_workers(loader, _restore, [(state,) for state in states])


def fetcher_and_init_fn() -> tuple[Any, Any]:
    """Returns this worker process's fetcher and worker_init_fn, which only the variables of its main loop hold.

    The fetcher is None if the worker has failed to start.
    """
    frame: Any = sys._getframe()
    while frame and frame.f_code.co_name != "_worker_loop":
        frame = frame.f_back
    variables = variables_of(frame) if frame else {}
    return variables.get("fetcher"), variables.get("init_fn")


def variables_of(frame: Any) -> dict[str, Any]:
    """Returns a copy of a running function's variables, and leaves none behind that would keep their values alive."""
    variables = dict(kept := frame.f_locals)
    if type(kept) is dict:  # Before Python 3.13, the frame holds such a copy too.
        kept.clear()
    return variables


@dataclass
class Call:
    """A function call that runs in the process that unpickles this object. The object turns into the call's result."""

    function: Callable[..., Any]
    arguments: tuple[Any, ...]

    def __reduce__(self) -> tuple[Any, ...]:
        return self.function, self.arguments


def call_in_worker(function: Callable[..., Any], *arguments: Any) -> Call:
    """Returns a Call for a worker's queue. The worker imports this package before it looks up `function`."""
    first = Call(exec, (_IMPORT_PACKAGE, {"file": sys.modules["ddlaunch"].__file__}))
    return Call(operator.getitem, ((first, Call(function, arguments)), 1))


def _answer(function: Callable[..., Any], arguments: bytes) -> Any:
    info: Any = get_worker_info()
    answer: Any = pickle.dumps((info.id, function(*pickle.loads(arguments))))
    # The `seed` field can carry the answer, since PyTorch reads it only for data pipes, which are never asked.
    return worker._ResumeIteration(seed=answer)


def _call_in_workers(loader: Loader, function: Callable[..., Any], arguments: list[Any]) -> list[Any]:
    if not _can_be_asked(loader):
        return []
    iterator = loader.base._iterator
    for number, queue in enumerate(iterator._index_queues):
        # The arguments and the result travel as bytes, so that PyTorch does not put their tensors in shared memory.
        queue.put(call_in_worker(_answer, function, pickle.dumps(arguments[number])))
    answers: dict[int, Any] = {}
    while len(answers) < len(arguments):
        message: Any = iterator._get_data()[0]
        if isinstance(message, worker._ResumeIteration):
            answers.update([pickle.loads(vars(message)["seed"])])
    return [answers[number] for number in sorted(answers)]


def _can_be_asked(loader: Loader) -> bool:
    """Whether a Call can be sent to the workers without disturbing the data.

    The message makes a worker call __iter__() on an iterable data set. That is sure to be harmless only if __iter__()
    is a generator function, whose body does not run yet.
    """
    if not loader.is_standard() or isinstance(loader.dataset, IterDataPipe):
        return False
    if loader.is_stream and not inspect.isgeneratorfunction(loader.dataset.__iter__):
        return False
    if loader.has_unknown_wrapper() and sys.getrefcount(loader.base._iterator) > _REFERENCES_WHEN_UNUSED:
        # The wrapper holds the iterator and may continue this pass. It would then wait for the dropped batches.
        return False
    iterator = loader.base._iterator
    has_message = hasattr(getattr(worker, "_ResumeIteration", None), "seed")
    has_queues = len(getattr(iterator, "_index_queues", ())) == loader.base.num_workers
    return has_message and has_queues and hasattr(iterator, "_get_data")


def _generators() -> Generators:
    info: Any = get_worker_info()
    fetcher, init_fn = fetcher_and_init_fn()
    parts = {**parts_of(info.dataset, "dataset"), "collate_fn": getattr(fetcher, "collate_fn", None),
             "worker_init_fn": init_fn}
    return Generators(parts, reachable.objects_below(parts))


def _capture() -> dict[str, Any]:
    info: Any = get_worker_info()
    state = {**random_state.capture(), "generators": _generators().capture()}
    # A stream of `datasets` begins each pass anew, but would continue the previous pass from a loaded state.
    parts = reachable.objects_below({"dataset": info.dataset}).values() if has_state(info.dataset) else ()
    if parts and not any(map(is_of_datasets, parts)):
        with contextlib.suppress(Exception):  # A resume then finds other batches, and says so.
            state["dataset"] = pack(info.dataset.state_dict(), MAX_BYTES // info.num_workers)
    return state


def _restore(state: dict[str, Any]) -> None:
    info: Any = get_worker_info()
    if "dataset" in state:
        info.dataset.load_state_dict(unpack(state["dataset"]))
    random_state.restore(state)
    _generators().restore(state["generators"])
