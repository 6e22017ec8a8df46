"""Runs where a loader's batches are made: in each worker process, or in the training's process if there are none.

A Recorder takes the place of the fetch() method of PyTorch's fetcher. Now and then it makes a *mark*, which is the
state before one of its batches. After a resume, it restores a mark instead of loading the batches before it.
"""
from __future__ import annotations

import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypedDict

from . import own_state, random_state, reachable
from .loader import has_state, is_of_datasets
from .packing import MAX_BYTES, pack, unpack
from .shuffle_buffer import ShuffledStream, shuffles_in

# The marks of all workers together take at most this share of the time. So a resume loads only the batches of
# 1 / _TIME_SHARE times as long as a round of marks takes.
_TIME_SHARE = 0.002
# These estimates give the cost of a mark until one has been measured.
_SECONDS_PER_MARK, _SECONDS_PER_BUFFERED_SAMPLE = 200e-6, 2e-6


class Mark(TypedDict, total=False):
    """The state before one of a worker's batches. A mark with only a `number` leaves the worker's state as it is."""

    number: int  # How many batches the worker had made in this pass.
    state: bytes  # The packed states of the data set and of all generators.
    # The next two show whether a resume has repeated the batch. This is the generators' checksum after the batch.
    checksum: str
    counters: dict[str, float]  # The data set's numeric attributes that loading has changed, after the batch.


@dataclass
class Task:
    """Tells a Recorder what to do in the rest of a pass."""

    workers: int
    number: int  # The number of the worker's next batch.
    mark: Mark | None  # The mark to restore.


@dataclass
class Report:
    """What a Recorder sends along with a batch."""

    mark: Mark | None = None
    is_restored: bool = False  # Whether the task's mark has been restored, and its batch was repeated.
    obstacle: str = ""  # The reason why marks cannot be made or restored.


class _Schedule:
    """Decides when a worker's next mark is due. A cost is the CPU time of the worker's thread, in seconds.

    Each mark is followed by a wait in proportion to its cost. A mark may be slow by chance, for example because of an
    import or a garbage collection, so no mark counts for more than the costliest mark before it. The waits of a pass
    still add up to the cost of all its marks except the costliest.
    """

    def __init__(self, workers: int, estimated_cost: float) -> None:
        self._workers, self._highest_cost = workers, estimated_cost
        self.note_mark(estimated_cost)

    def is_due(self) -> bool:
        return time.monotonic() >= self._due

    def note_mark(self, cost: float) -> None:
        self._due = time.monotonic() + min(cost, self._highest_cost) * self._workers / _TIME_SHARE
        self._highest_cost = max(cost, self._highest_cost)

    def stop(self) -> None:
        self._due = float("inf")


class Recorder:
    """`attach` adds a report to a batch. `init_fn` is the loader's worker_init_fn, which may hold generators too."""

    def __init__(self, fetcher: Any, init_fn: Any, task: Task, attach: Callable[[Report, Any], Any]) -> None:
        # The fetcher holds this object. A circle of references would keep a stream's iterator alive after its pass.
        self._fetcher: Any = weakref.proxy(fetcher)
        self._fetch, self._attach = type(fetcher).fetch, attach
        self._dataset, self._number = fetcher.dataset, task.number
        self._roots = {"dataset": fetcher.dataset, "collate_fn": fetcher.collate_fn, "worker_init_fn": init_fn}
        self._wanted = task.mark if task.mark and (task.mark["number"] > task.number or "state" in task.mark) else None
        self._filler: list[Any] = []  # This holds the batch that is repeated in place of those before the mark.
        self._max_bytes = MAX_BYTES // task.workers
        shuffles = shuffles_in(self._dataset)
        self._shuffled = ShuffledStream(self._dataset, self._max_bytes) if shuffles else None
        objects = reachable.objects_below(self._roots)
        self._first_numbers = self._numbers(objects)
        self._hides_shuffle = not shuffles and any(map(shuffles_in, objects.values()))
        # The streams of `datasets` that have been given a state and have not begun since, each with its former state.
        self._loaded_streams: list[tuple[Any, Any]] = []
        buffered_samples = sum(one.buffer_size for one in shuffles)
        self._schedule = _Schedule(task.workers, _SECONDS_PER_MARK + _SECONDS_PER_BUFFERED_SAMPLE * buffered_samples)

    def fetch(self, index: Any) -> Any:
        self._number += 1
        if self._wanted:
            return self._approach(self._wanted, index)
        return self._load_and_mark(index) if self._schedule.is_due() else self._load(index)

    def _load(self, index: Any) -> Any:
        try:
            return self._fetch(self._fetcher, index)
        finally:
            if self._loaded_streams:
                self._forget_loaded_states()

    def _forget_loaded_states(self) -> None:
        """Clears the loaded state of each stream that has begun, or it would begin there in each later pass too."""
        for stream, former in self._loaded_streams:
            if stream._state_dict is not former:
                own_state.forget_in(stream)
        self._loaded_streams = [(one, former) for one, former in self._loaded_streams if one._state_dict is former]

    def _load_observed(self, index: Any) -> Any:
        if self._shuffled is None:
            return self._load(index)
        with self._shuffled.reading():
            return self._load(index)

    def _load_and_mark(self, index: Any) -> Any:
        began = time.thread_time()
        try:
            data = self._capture_data()
            search_began = time.thread_time()
            objects = {} if data is None else reachable.objects_below(self._roots)
            generators = reachable.generators_among(objects)
            searching = time.thread_time() - search_began
            state = None if data is None else pack((data, _states_of(generators)), self._max_bytes)
        except Exception as error:  # The program's state_dict() may raise any exception, but the training must go on.
            self._schedule.stop()
            return self._attach(Report(obstacle=f"the data's state cannot be saved ({error})"), self._load(index))
        if state is None:
            return self._load_observed(index)
        saving = time.thread_time() - began - searching + (self._shuffled.seconds if self._shuffled else 0)
        batch = self._load(index)
        check_began = time.thread_time()
        counters = dict(self._numbers(objects).items() - self._first_numbers.items())
        mark = Mark(number=self._number - 1, state=state, checksum=_checksum(generators), counters=counters)
        checking = time.thread_time() - check_began
        # Sending the state cannot be measured here. It is assumed to take as long as saving the state.
        self._schedule.note_mark(searching + 2 * saving + checking)
        return self._attach(Report(mark=mark), batch)

    def _approach(self, mark: Mark, index: Any) -> Any:
        """Returns a filler for each batch before the mark, and then restores the mark."""
        if self._number <= mark["number"]:
            self._filler = self._filler or [self._load(index)]
            return self._filler[0]
        self._wanted, self._filler = None, []
        if "state" not in mark:
            return self._load(index)
        try:
            return self._restore_and_load(mark, index)
        except Exception:
            # No report confirms the mark, so the pass is replayed. An error of the data itself is raised again then.
            if hasattr(self._fetcher, "dataset_iter"):
                raise StopIteration from None
            return self._load(index)

    def _restore_and_load(self, mark: Mark, index: Any) -> Any:
        data, states = unpack(mark["state"])
        streams = filter(is_of_datasets, reachable.objects_below(self._roots).values())
        self._loaded_streams = [(one, one._state_dict) for one in streams if hasattr(self._fetcher, "dataset_iter")]
        self._restore_data(data)
        objects = reachable.objects_below(self._roots)
        generators = {path: objects[path] for path in states["generators"]}
        for path, generator in generators.items():
            random_state.set_state(generator, states["generators"][path])
        random_state.restore(states)
        batch = self._load_observed(index)
        report, numbers = Report(), self._numbers(objects)
        if lost := sorted(path for path, value in mark["counters"].items() if numbers.get(path) != value):
            report.obstacle = f"loading changes `{lost[0]}`, and the data set has no state_dict()"
        elif _checksum(generators) != mark["checksum"]:
            report.obstacle = "the data draws other random numbers when it continues from its saved state"
        report.is_restored = not report.obstacle
        return self._attach(report, batch)

    def _numbers(self, objects: dict[str, Any]) -> dict[str, float]:
        return {} if any(map(has_state, self._holders())) else reachable.numbers_of(objects)

    def _holders(self) -> list[Any]:
        """Returns the data set and, for a stream, its iterator. torchdata lets either have a state_dict()."""
        iterator = getattr(self._fetcher, "dataset_iter", self._dataset)
        return [self._dataset] if iterator is self._dataset else [self._dataset, iterator]

    def _capture_data(self) -> Any:
        """Returns the state of the data set, or None if it is not known yet."""
        if self._shuffled:
            return self._shuffled.capture()
        if self._hides_shuffle:
            raise TypeError("the shuffled stream is inside another data set")
        states = [one.state_dict() if has_state(one) else None for one in self._holders()]
        if hasattr(self._fetcher, "dataset_iter") and all(one is None for one in states):
            raise TypeError("the stream has no state_dict()")
        return states

    @own_state.keeping_epochs()
    def _restore_data(self, data: Any) -> None:
        is_stream = hasattr(self._fetcher, "dataset_iter")
        if is_stream:
            self._fetcher.dataset_iter = None  # The old iterator may change the data set when it is closed.
        if self._shuffled:
            self._shuffled.restore(data)
        elif data[0] is not None:
            self._dataset.load_state_dict(data[0])
        if is_stream:
            self._fetcher.dataset_iter, self._fetcher.ended = iter(self._dataset), False
        if not self._shuffled and data[1:] and data[1] is not None:
            self._fetcher.dataset_iter.load_state_dict(data[1])


def _states_of(generators: dict[str, Any]) -> dict[str, Any]:
    own = {path: random_state.get_state(one) for path, one in generators.items()}
    return {**random_state.capture(), "generators": own}


def _checksum(generators: dict[str, Any]) -> str:
    states = _states_of(generators)
    return random_state.checksum({**states.pop("generators"), **states})
