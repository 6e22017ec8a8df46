"""Saves and restores a stream of the library `datasets` with its shuffle buffer, which its state_dict() lacks.

The library's own code still does the shuffling. When the shuffle stage asks its source for a sample, its whole state is
its generator and its buffer. A new stage with that generator, which is first fed the buffer, continues in the same way.

Later stages resume by going back to an earlier state of the shuffle stage, which they have copied into their own state.
To learn which one that is, this module appends a count of the stage's outputs to the unused entry "type" of its state.

Samples pass in runs, and no Python code of this module is called inside a run, since that would slow a quick stream.
"""
from __future__ import annotations

import contextlib
import copy
import functools
import itertools
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from torch.utils.data import get_worker_info

from .fingerprint import Fingerprint
from .loader import is_a, is_of_datasets
from .packing import pack, unpack
from .workers import variables_of

_SHUFFLE = "BufferShuffledExamplesIterable"
# Releases whose shuffle has the variable `indices_iterator` draw this many indices at once.
_INDICES_PER_DRAW = 1000
_MAX_RUN = 256
_reading = threading.local()  # Its attribute `stream` is the ShuffledStream that this thread is reading.
_serial_numbers = itertools.count()


def shuffles_in(stream: Any) -> list[Any]:
    """Returns the stages of `stream` that have a shuffle buffer. The list is empty if it is not of `datasets`."""
    stages, found = [getattr(stream, "_ex_iterable", None)] if is_of_datasets(stream) else [], []
    while stages:
        stage: Any = stages.pop()
        if type(stage).__name__ == _SHUFFLE:
            found.append(stage)
        stages += getattr(stage, "ex_iterables", [])
        if hasattr(stage, "ex_iterable"):
            stages.append(stage.ex_iterable)
    return found


def observe_shuffles(stream: Any) -> None:
    """Makes the shuffle stages of this process and its forks observable. Call it before `stream` is read."""
    for kind in set(map(type, shuffles_in(stream))):
        for name in ("__iter__", "_iter_arrow"):
            method = vars(kind).get(name)
            if method and not isinstance(method, functools.partialmethod):
                setattr(kind, name, functools.partialmethod(_shuffle, method))


def _obstacle_in(stream: Any) -> str:
    shuffle, *others = shuffles_in(stream)
    stage = stream._ex_iterable
    while stage is not shuffle and hasattr(stage, "ex_iterable"):
        stage = stage.ex_iterable
    if others or stage is not shuffle:
        return "the stream has several shuffle buffers, or is shuffled before it is combined with another"
    is_observed = isinstance(vars(type(shuffle)).get("__iter__"), functools.partialmethod)
    return "" if is_observed else "the stream is shuffled in a worker that was not forked for this pass"


@dataclass
class _Cut:
    """The shuffle stage's state at a moment at which it has asked its source for a sample."""

    label: str  # The text before the count of outputs in the entry "type".
    content: bytes  # The packed state of the generator, and the buffer.
    source_state: Any
    next_digest: str = ""  # The digest of the sample that the source gave then.
    outputs: int = 0  # The number of the stage's outputs since then.


class ShuffledStream:
    """Captures and restores a stream with one shuffle buffer. The stream must be read inside `with reading():`."""

    def __init__(self, stream: Any, max_bytes: int) -> None:
        self._stream, self._max_bytes = stream, max_bytes
        self.wants_cut = False
        self._obstacle = _obstacle_in(stream)  # The reason why the buffer cannot be saved.
        self.cut: _Cut | None = None
        self.seconds = 0.0  # The CPU time that packing the buffer has taken the last time.
        self.loaded: dict[str, Any] | None = None  # The state with which the next shuffle stage begins.

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        _reading.stream = self
        # The library would warn that the loaded state lacks the buffer.
        logger = logging.getLogger("datasets.iterable_dataset")
        was_disabled, logger.disabled = logger.disabled, logger.disabled or self.loaded is not None
        try:
            yield
        finally:
            _reading.stream, logger.disabled = None, was_disabled

    def capture(self) -> dict[str, Any] | None:
        """Returns the stream's state, or None if more samples must be read first. Call it between two batches."""
        if self._obstacle:
            raise TypeError(self._obstacle)
        cut, self.wants_cut = self.cut, True
        if cut is None:
            return None
        state = inner = self._stream.state_dict()
        while inner and cut.label not in inner.get("type", ""):
            inner = inner.get("previous_state") or inner.get("examples_iterable")
        if not inner:
            return None
        outputs = int(inner["type"].rpartition(cut.label)[2])
        inner.clear()
        inner.update(cut.source_state)
        self.cut, self.wants_cut = None, False
        return {"stream": state, "content": cut.content, "outputs": outputs, "next_digest": cut.next_digest}

    def restore(self, state: dict[str, Any]) -> None:
        """Makes the stream's next iterator continue at `state`."""
        stream, self.loaded = self._stream, state
        stream.load_state_dict(state["stream"])
        if get_worker_info() is None:
            return

        # Before `datasets` 5.3, a loader's worker loads the state twice: into the stages of the whole stream, where it
        # may not fit, and then into the stages of its own shards. So the stream has no state while it prepares the
        # former. Later releases remove the state for that time themselves.
        def prepare() -> Any:
            del stream._prepare_ex_iterable_for_iteration
            hidden, stream._starting_state_dict = stream._starting_state_dict, None
            stages = stream._prepare_ex_iterable_for_iteration()
            stream._starting_state_dict = hidden
            return stages

        stream._prepare_ex_iterable_for_iteration = prepare

    def cut_if_wanted(self, stage: Any, frame: Any) -> _Cut | None:
        """Saves the state of `stage`, which is running in `frame`."""
        if self.cut or self._obstacle or not self.wants_cut:
            return None
        began = time.thread_time()
        try:
            variables = variables_of(frame)
            buffer = variables["tables"] if "tables" in variables else [one for _, one in variables["mem_buffer"]]
            content = pack((variables["rng"].bit_generator.state, buffer), self._max_bytes)
            self.cut = _Cut(f" after cut {next(_serial_numbers)}: ", content, stage.ex_iterable.state_dict())
        except Exception as error:  # The stream itself must go on.
            self._obstacle = repr(error)
        self.seconds = time.thread_time() - began
        return self.cut


class _Observer:
    """Runs the library's `method` on a copy of a shuffle stage, and stands in for that copy's source."""

    def __init__(self, stage: Any, method: Callable[[Any], Iterator[Any]]) -> None:
        self._stage, self._method = stage, method
        self._draws_ahead = "indices_iterator" in method.__code__.co_varnames
        # Releases that do not draw ahead pass on a few large tables, so each is a run.
        has_large_tables = method.__name__ == "_iter_arrow" and not self._draws_ahead
        self._run = 1 if has_large_tables else max(1, min(stage.buffer_size // 4, _MAX_RUN))
        self._buffer: list[Any] = []  # The saved buffer, which the copy gets before the source's samples.
        self._next_digest = ""  # The digest that the source's first sample must have.
        self._counts_outputs = False

    def output_runs(self) -> Iterator[Any]:
        twin, skipped = copy.copy(self._stage), 0
        twin.ex_iterable = self
        if stream := _stream_being_read():
            if stream.loaded:
                twin.generator = copy.deepcopy(twin.generator)
                twin.generator.bit_generator.state, self._buffer = unpack(stream.loaded["content"])
                self._next_digest, skipped = stream.loaded["next_digest"], stream.loaded["outputs"]
            stream.loaded = stream.cut = None
        outputs = itertools.islice(self._method(twin), skipped, None)
        while True:
            stream = _stream_being_read()
            self._counts_outputs = stream is not None and stream.wants_cut
            if (item := next(outputs, None)) is None:
                return
            if stream and (cut := stream.cut):
                cut.outputs += 1
                self._stage._state_dict["type"] = f"{cut.source_state.get('type')}{cut.label}{cut.outputs}"
            length, self._counts_outputs = 1 if self._counts_outputs else self._run, False
            yield itertools.chain([item], itertools.islice(outputs, length - 1))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stage.ex_iterable, name)

    def __iter__(self) -> Iterator[Any]:
        return itertools.chain.from_iterable(self._input_runs(iter(self._stage.ex_iterable)))

    @property
    def iter_arrow(self) -> Any:
        tables = self._stage.ex_iterable.iter_arrow
        return tables and (lambda: itertools.chain.from_iterable(self._input_runs(tables())))

    def _input_runs(self, items: Iterator[Any]) -> Iterator[Any]:
        # A stage that draws its indices ahead has none left over between runs of these lengths.
        is_filled = bool(self._buffer) or not self._draws_ahead
        yield enumerate(self._buffer) if is_filled else itertools.islice(items, self._stage.buffer_size)
        length, self._buffer = _INDICES_PER_DRAW if self._draws_ahead else self._run, []
        while True:
            stream = _stream_being_read() if self._counts_outputs else None
            cut = stream.cut_if_wanted(self._stage, sys._getframe(1)) if stream else None
            item = next(items, None)
            if cut:
                cut.next_digest = _digest(item)
            if self._next_digest and self._next_digest != _digest(item):
                raise ValueError("the stream's source has not come back to its position")
            if item is None:
                return
            self._next_digest = ""
            yield itertools.chain([item], itertools.islice(items, length - 1))


def _shuffle(stage: Any, method: Callable[[Any], Iterator[Any]]) -> Iterator[Any]:
    return itertools.chain.from_iterable(_Observer(stage, method).output_runs())


def _stream_being_read() -> ShuffledStream | None:
    return vars(_reading).get("stream")


def _digest(item: Any) -> str:
    sample = item and item[1]
    return Fingerprint(sample.slice(0, 1).to_pylist() if is_a(sample, "pyarrow", "Table") else sample).digest()
