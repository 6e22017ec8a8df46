"""Collects the marks of a pass's workers, and uses saved marks to skip the batches before them.

The pass begins as usual, with the tasks that PyTorch sends at once. Just after those, whole rounds of indices are
dropped, and each worker's next task installs a Recorder. Tasks and reports travel inside the loader's own messages, as
objects that call a function when they are unpickled and turn into the plain message. So the loader sees neither.
"""
from __future__ import annotations

import collections
import functools
import itertools
import weakref
from typing import Any

from . import workers
from .loader import PARTS_IN_WORKERS, Loader, has_state
from .recorder import Mark, Recorder, Report, Task
from .shuffle_buffer import observe_shuffles
from .workers import Call

# A resume really loads at least this many batches, which a prefetcher may hold, and compares them with the snapshot.
_LOADED_AGAIN = 4
# A loader without workers or wrappers of unknown kind needs only these: the fetch that jumps has the wrong random
# state, so it must not be the one that loads the last batch.
_LOADED_AGAIN_IF_PLAIN = 2
# Without workers, a pass copies the data set's generators at each fetch. If there are more, marks keep them instead.
_MAX_COPIED_GENERATORS = 4

_by_key: weakref.WeakValueDictionary[int, Marks] = weakref.WeakValueDictionary()
_keys = itertools.count()


class Marks:
    """The marks of one pass. Call watch() before the loader's iterator is made, and unwatch() after the first fetch.

    A caller that resumes calls plan_jump() before all that. Without `is_used`, no marks are made.
    """

    def __init__(self, loader: Loader, is_used: bool) -> None:
        self._loader, self._key = loader, next(_keys)
        _by_key[self._key] = self
        base = loader.base
        self._is_possible = is_used and loader.is_standard() and not loader.is_unordered
        if loader.is_stream:
            self._is_possible &= not loader.has_unknown_wrapper()
        else:
            self._is_possible &= loader.gives_one_batch_for_each() or not loader.has_unknown_wrapper()
        self._workers: int = base.num_workers if self._is_possible and loader.has_workers else 1
        # Each worker has been given this many tasks when its Recorder is installed.
        self._first_tasks: int = base.prefetch_factor if self._is_possible and loader.has_workers else 1
        generators = sum(path.startswith(PARTS_IN_WORKERS) for path in loader.all_generators.by_path)
        # Whether only the marks have the generators of the data set and the collate function.
        self.has_generators = loader.has_workers or (self._is_possible and generators > _MAX_COPIED_GENERATORS)
        self._records = self.has_generators or loader.is_stream or has_state(loader.dataset)
        self.loaded_again = max(_LOADED_AGAIN, self._workers)  # This includes a batch of each worker.
        # Each worker's marks, with the number of fetches from which on a resume can use them. The oldest comes first.
        self._marks: list[list[tuple[int, Mark]]] = [[] for _ in range(self._workers)]
        self._wanted: list[Mark | None] = [None] * self._workers
        self._rounds = 0  # The number of tasks that the jump leaves out for each worker.
        self._unconfirmed: set[int] = set()  # The workers that have yet to report that they have restored their marks.
        self.arrived: collections.deque[tuple[int, Report]] = collections.deque()  # Any thread may add to this.
        self.left_out = 0  # The number of batches that the jump has left out so far.
        self.has_jumped = False
        self.obstacle = ""  # The reason why a worker could not make or restore a mark.

    @property
    def is_confirmed(self) -> bool:
        return not self._unconfirmed

    def plan_jump(self, count: int, saved: list[Mark | None], needs_marks: bool) -> None:
        """Plans to leave out as many of the first `count` batches as the `saved` marks allow.

        Without `needs_marks`, a loader with indices jumps even so, and its workers draw other random numbers.
        """
        loader = self._loader
        if not self._is_possible:
            return
        loaded = self.loaded_again if self._records or loader.has_unknown_wrapper() else _LOADED_AGAIN_IF_PLAIN
        rounds = (count - loaded) // self._workers - self._first_tasks if loader.gives_one_batch_for_each() else 0
        if len(saved) == self._workers:
            self._wanted = saved
        # No replay brings back the random numbers of another number of workers.
        needs_marks = needs_marks and len(saved) in (0, self._workers)
        is_free = not (loader.is_stream or has_state(loader.dataset)) and not (self._records and needs_marks)
        if not is_free:
            rounds = min(rounds, *(one["number"] - self._first_tasks if one else 0 for one in self._wanted))
        # torchdata takes its own state at every Nth batch, and counts both the tasks and the batches for that.
        self._rounds = max(rounds - rounds % (getattr(loader.base, "snapshot_every_n_steps", None) or 1), 0)
        if is_free and self._records and self._rounds:
            # A resume from one of the next snapshots must make the same jump.
            self._wanted = [Mark(number=self._first_tasks + self._rounds)] * self._workers

    def watch(self) -> None:
        if not self._is_possible or not (self._records or self._rounds):
            return
        base = self._loader.base
        observe_shuffles(self._loader.dataset)
        if base._iterator is not None:  # Persistent workers and torchdata may use this iterator again.
            _intercept(self._key, base._iterator)
        vars(base)["_get_iterator"] = functools.partial(_make_iterator, self._key, weakref.ref(base))

    def unwatch(self) -> None:
        if self._is_possible:
            vars(self._loader.base).pop("_get_iterator", None)

    def take_reports(self, fetches: int, depth: int) -> None:
        """Files the reports that have arrived by now. Positions more than `depth` fetches back are not needed."""
        while self.arrived:
            worker, report = self.arrived.popleft()
            self.obstacle = report.obstacle or self.obstacle
            if report.is_restored:
                self._unconfirmed.discard(worker)
            if report.mark:
                marks = self._marks[worker]
                marks.append((self._fetches_until(report.mark, fetches) + self.loaded_again, report.mark))
                while len(marks) > 1 and marks[1][0] <= fetches - depth:
                    del marks[0]

    def usable_at(self, fetches: int) -> list[Mark | None]:
        """Returns each worker's newest mark from which a resume can reach the position after `fetches` fetches."""
        return [next((mark for first, mark in reversed(marks) if first <= fetches), None) for marks in self._marks]

    def on_index(self, iterator: Any) -> bool:
        """Jumps and installs the recorders if the iterator has just sent its first tasks. Returns whether it has."""
        sent = iterator._send_idx if self._loader.has_workers else iterator._num_yielded
        if sent != self._first_tasks * self._workers:
            return False
        self._marks = [[(0, one)] if one else [] for one in self._wanted]
        self._unconfirmed = {worker for worker, one in enumerate(self._wanted) if one and "state" in one}
        self.has_jumped = bool(self._rounds or self._unconfirmed)
        for worker, mark in enumerate(self._wanted if self._records else ()):
            task = Task(self._workers, self._first_tasks + self._rounds, mark)
            if self._loader.has_workers:
                queue = iterator._index_queues[worker]
                queue.put = functools.partial(_put_with_task, weakref.ref(queue), self._key, worker, task)
            else:
                fetcher = iterator._dataset_fetcher
                fetcher.fetch = Recorder(fetcher, None, task, functools.partial(_receive, self._key, 0)).fetch
        self._wanted, self.left_out = [], self._rounds * self._workers
        iterator._num_yielded += self.left_out
        for _ in range(self.left_out):
            type(iterator)._next_index(iterator)
        return True

    def _fetches_until(self, mark: Mark, fetches: int) -> int:
        """Returns a number of fetches after which the program surely has the batch of a mark that has just arrived."""
        if not self._loader.is_stream and self._loader.gives_one_batch_for_each():
            return (mark["number"] + 1) * self._workers
        # The workers of a stream may end at different times. But only so many batches can be on their way.
        return fetches + self._first_tasks * self._workers + 1


# The functions below hold their objects weakly, since a circle of references would keep the worker processes alive.
def _make_iterator(key: int, loader: weakref.ref[Any]) -> Any:
    base: Any = loader()
    del vars(base)["_get_iterator"]
    return _intercept(key, base._get_iterator())


def _intercept(key: int, iterator: Any) -> Any:
    iterator._next_index = functools.partial(_next_index, key, weakref.ref(iterator))
    return iterator


def _next_index(key: int, reference: weakref.ref[Any]) -> Any:
    iterator: Any = reference()
    hook, marks = vars(iterator).pop("_next_index"), _by_key.get(key)
    if marks and not marks.on_index(iterator):
        iterator._next_index = hook
    return type(iterator)._next_index(iterator)


def _put_with_task(reference: weakref.ref[Any], key: int, worker: int, task: Task, message: Any) -> None:
    queue: Any = reference()
    del queue.put
    # Any other message means that the pass is over.
    queue.put(workers.call_in_worker(_install, key, worker, task, message) if type(message) is tuple else message)


def _install(key: int, worker: int, task: Task, message: Any) -> Any:
    """Runs in a worker process, while that unpickles `message`."""
    fetcher, init_fn = workers.fetcher_and_init_fn()
    if fetcher is not None:
        recorder = Recorder(fetcher, init_fn, task, lambda report, batch: Call(_receive, (key, worker, report, batch)))
        fetcher.fetch = recorder.fetch
    return message


def _receive(key: int, worker: int, report: Report, batch: Any) -> Any:
    if marks := _by_key.get(key):
        marks.arrived.append((worker, report))
    return batch
