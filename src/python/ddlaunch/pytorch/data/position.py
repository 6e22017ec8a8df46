"""Defines Pass, one iteration over a loader that can report its position and resume from a saved position.

A pass resumes through the loader's own state_dict(), or else by a replay: the loader is rewound to the start of the
pass, and the batches that were already done are read and dropped. The last few fetches of a replay get the random state
that they had originally, since a prefetching wrapper may have loaded upcoming batches during them.
"""
from __future__ import annotations

import copy
import functools
import itertools
import os
from collections.abc import Iterable, Iterator
from typing import Any, TypedDict

from ..._library import Error
from . import own_state, random_state, start
from .division import Division, Order, samples_in
from .fingerprint import Fingerprint
from .loader import Loader, iterable
from .replay import Indices, Shortcut, replay
from .start import PassStart

# A prefetching wrapper in this process may be at most this many batches ahead for a resume to be exact.
_MAX_FETCHED_AHEAD = 3
# Accelerate fetches one batch ahead, and its state lacks that batch. So the state from this many fetches earlier is
# saved, and a resume repeats those fetches.
_FETCHES_AFTER_ACCELERATES_STATE = 3
_USUAL_REASONS = "; usually its data set is unseeded, it keeps an iterator, or its files were edited"


class Layout(TypedDict, total=False):
    """Describes which batches a pass yields. `first` is set only if the pass began in the middle of an epoch."""

    first: int  # The index in the epoch of the pass's first batch.
    length: int | None  # The batch index at which the pass ends, or None if the loader has no length.
    rank: int
    ranks: int  # The number of ranks among which the samples are divided.
    global_batch: int
    order: Order
    done: int  # How many samples of `order` were already used before the world size or the batch size changed.
    is_skipping: bool  # This is set if the program has asked to skip the batches before `first`.
    is_empty: bool


class Position(TypedDict, total=False):
    """A position within a pass, as it is saved in a snapshot. Only `batch` and `start` are always present.

    All values are plain data, except possibly the loader's own state.
    """

    batch: int  # The number of batches that have been fetched in this pass.
    start: PassStart
    layout: Layout
    # The random state before the first fetch and before each of the last few, by the fetch's number.
    before: dict[int, Any]
    digests: dict[int, str]  # The digests of the first and the last fetched batch, by the fetch's number.
    generators: dict[str, Any]  # The states of the loader's own random generators at the time of the snapshot.
    loader: Any  # The result of the loader's own state_dict(), or None.
    repeated: int  # How many fetches before `batch` the state in `loader` was taken. A resume repeats these fetches.
    # Whether the last batch has exhausted the iterable data set, whose state may then describe the next pass.
    has_stream_ended: bool
    # Batches that were fetched after `batch` and not yet used. All other keys then describe the loader after those
    # fetches. Only the positions that stored_formats/ converts have this key.
    fetched: list[Any]


def describe(loader: Loader) -> Layout:
    """Returns the layout of a whole epoch of this loader, without the key `order`."""
    layout = Layout(length=loader.length(), rank=int(os.environ.get("RANK", "0")))
    layout["ranks"] = int(os.environ.get("WORLD_SIZE", "1"))
    if loader.sampler:
        layout["global_batch"] = loader.sampler.full_batch_size
    elif (division := Division.of(loader)) and division.is_by_rank:
        layout.update({"ranks": division.ranks, "global_batch": division.global_batch})
    elif isinstance(batch_size := getattr(loader.base, "batch_size", None), int):
        layout["global_batch"] = batch_size * layout["ranks"]
    return layout


def index_of(position: Position) -> int:
    return position.get("layout", Layout()).get("first", 0) + position["batch"]


def skipping(batches: int) -> Position:
    """Returns the position of a new pass that skips its first `batches` batches."""
    return Position(batch=0, start=PassStart(), layout=Layout(first=batches, is_skipping=True))


def _indices(loader: Loader, layout: Layout) -> Iterable[Any]:
    if "done" in layout and (division := Division.of(loader)):
        return division.batches(samples_in(layout["order"])[layout["done"]:])
    if "is_skipping" in layout:
        return itertools.islice(loader.batch_sampler, layout["first"], None)
    return loader.batch_sampler


def _made_of(indices: Indices, batches: Iterator[Any]) -> Iterator[Any]:
    for batch in batches:
        if not indices.was_read:
            raise Error("the rest of the epoch cannot be divided anew, since the loader's wrapper keeps an iterator "
                        "from before; let its __iter__() start the loader, or go back to the old world size")
        yield batch


class Pass:
    """An iterator over one pass of a loader, which tracks its position. Call begin() or resume() before iterating.

    `depth` is the largest value of `unused` that the caller will pass to position().
    """

    def __init__(self, loader: Loader, depth: int = 0, uses_own_state: bool = True) -> None:
        self._loader, self._depth = loader, depth
        self._keeper = own_state.keeper(loader) if uses_own_state else None
        self._repeated = 0
        if self._keeper is not None and self._keeper is loader.accelerate:
            self._repeated = _FETCHES_AFTER_ACCELERATES_STATE
        self._batches: Iterator[Any] = iter(())
        # These dicts hold the random state and the loader's state before a fetch, and the fetched batch's fingerprint.
        # They are indexed by the fetch's number, and only the first fetch and the last few are kept.
        self._before: dict[int, Any] = {}
        self._states: dict[int, Any] = {}
        self._fingerprints: dict[int, Fingerprint] = {}
        self._saved = Position()  # The position to which resume() has moved the loader.
        self._fetched: list[Any] = []  # The batches of Position.fetched that the caller has not received yet.
        self.start = PassStart()
        self.layout = Layout()
        self.fetches = 0  # The number of fetches so far, including a last one that raised StopIteration.
        # This text says how the batches that resume() has read differ from the saved ones. It is empty if they match.
        self._difference = ""

    @property
    def mismatch(self) -> str:
        return self.explain_mismatch()

    def explain_mismatch(self, cause: str = "") -> str:
        """Returns a message if resume() has read other batches than the saved run, and otherwise "".

        The message blames changed data only if the epoch's length has changed. Otherwise it names `cause`, if given.
        """
        if not self._difference:
            return ""
        old, new = self._saved.get("layout", Layout()), describe(self._loader)
        before, now = old.get("length"), new["length"]
        is_divided_alike = old.get("global_batch") == new.get("global_batch") and "first" not in old
        if before and now and before != now and is_divided_alike and not self._loader.sampler:
            return f"the data has changed since the snapshot (an epoch had {before} batches, and has {now} now)"
        if cause:
            return f"the loader gave other batches when it was read again, since {cause}"
        return f"the loader gave other batches when it was read again ({self._difference}{_USUAL_REASONS})"

    @property
    def index(self) -> int:
        """The next batch's index in the epoch."""
        return self.layout.get("first", 0) + self.fetches

    def last_digest(self) -> str:
        """Returns the digest of the last fetched batch, or "" if there is none.

        It is also "" if resume() has found other batches, so that the resume check does not report that twice.
        """
        last = self._fingerprints.get(self.fetches - 1)
        return last.digest() if last and not self._difference else ""

    def is_part_of_last_batch(self, value: Any) -> bool:
        last = self._fingerprints.get(self.fetches - 1)
        return last is not None and last.shares_array_with(Fingerprint(value))

    def note_start(self) -> None:
        self.start = start.capture(self._loader)
        self.layout = {**describe(self._loader), **self.layout}

    def begin(self, batches: Iterator[Any] | None = None) -> None:
        """Starts the pass at its first batch.

        A caller that passes its own iterator as `batches` must call note_start() before it creates that iterator.
        """
        if batches is None:
            self.note_start()
            batches = iter(self._loader.outer)
        self._batches = batches

    def __iter__(self) -> Pass:
        return self

    def __next__(self) -> Any:
        number = self.fetches
        self.fetches += 1
        if self._fetched:
            return self._fetched.pop(0)
        self._prepare_fetch(number)
        try:
            batch = next(self._batches)
        finally:
            if number == self._saved.get("batch") and self._saved.get("loader") is not None:
                own_state.forget(self._loader)
        self._fingerprints[number] = Fingerprint(batch)
        return batch

    def position(self, unused: int = 0) -> Position:
        """Returns the position before the last `unused` fetches."""
        if self._fetched:
            return {**self._saved, "batch": self.fetches, "fetched": list(self._fetched)}
        batch = self.fetches - unused
        position = Position(batch=batch, start=self.start, layout=self.layout.copy(), before=dict(self._before),
                            digests=self._digests(batch), generators=self._loader.generators.capture(),
                            loader=self._states.get(batch - self._repeated), repeated=self._repeated)
        if self._keeper is not None and position["loader"] is None and batch and not (unused or self._repeated):
            position["loader"] = copy.deepcopy(self._keeper.state_dict())
        if self._keeper is not None and self._keeper is self._loader.dataset:
            has_ended = own_state.has_stream_ended(self._batches)
            position["has_stream_ended"] = has_ended or self._saved.get("has_stream_ended", False)
        return position

    def resume(self, position: Position) -> None:
        """Moves to `position`, by the loader's own state or by a replay. Changes the global random state."""
        fetched = list(position.get("fetched", ()))
        self._saved, self.start = {**position, "batch": position["batch"] + len(fetched)}, position["start"]
        self.layout = position.get("layout", Layout()).copy()
        if self._has_other_indices():
            # The loader's own state is useless here: it counts the batches of its own sampler, which this pass
            # replaces.
            self._keeper = None
        if position.get("loader") is None or self._keeper is None:
            self._replay(self._shortcut())
        else:
            tries_replay = "random" in self.start and not own_state.is_complete(self._loader)
            if not tries_replay or not self._replay(Shortcut.OWN_STATE) or self._difference:
                self._load_own_state()
        self.fetches, self._fetched = position["batch"], fetched
        self._loader.generators.restore(position.get("generators", {}))

    def _prepare_fetch(self, number: int) -> None:
        if number in self._before:
            self._restore_random_state(number)
        else:
            generators = self._loader.generators.capture()
            self._before[number] = {**random_state.capture(), "generators": generators}
        if number == 0:
            division = Division.of(self._loader)
            if "order" not in self.layout and division and division.knows_the_order():
                self.layout["order"] = division.order(starts_workers="workers" not in self.start)
        elif self._keeper is not None and (self._depth or self._repeated) and number not in self._states:
            self._states[number] = copy.deepcopy(self._keeper.state_dict())
        oldest = number - self._depth - _MAX_FETCHED_AHEAD
        for kept in (self._before, self._states, self._fingerprints):
            for old in [one for one in kept if 0 < one < oldest]:
                del kept[old]

    def _restore_random_state(self, number: int) -> None:
        random_state.restore(self._before[number])
        self._loader.generators.restore(self._before[number].get("generators", {}))

    def _digests(self, batch: int) -> dict[int, str]:
        known = self._saved.get("digests", {}) if not self._difference else {}
        digests = {number: known[number] for number in {0, batch - 1} & known.keys()}
        for number in {0, batch - 1} & self._fingerprints.keys():
            digests[number] = self._fingerprints[number].digest()
        return digests

    def _rewind(self) -> None:
        self._batches, self._fingerprints, self._difference = iter(()), {}, ""
        self._before = dict(self._saved.get("before", {}))
        start.rewind(self._loader, self.start)
        if "random" not in self.start:
            self.note_start()
        self.layout = {**describe(self._loader), **self.layout}

    def _has_other_indices(self) -> bool:
        return self._loader.is_indexed() and ("done" in self.layout or "is_skipping" in self.layout)

    def _shortcut(self) -> Shortcut:
        loader = self._loader
        # Batches cannot be skipped by index if the loader has its own state, since that must count every batch.
        if not loader.is_indexed() or self._keeper is not None:
            return Shortcut.NONE
        has_hidden_state = loader.has_workers or loader.has_unknown_wrapper()
        if has_hidden_state or "loader.dataset" in start.stateful_parts(loader):
            return Shortcut.JUMP
        return Shortcut.EXACT_JUMP

    def _replay(self, shortcut: Shortcut) -> bool:
        self._rewind()
        indices = Indices(self._loader.batch_sampler, functools.partial(_indices, self._loader, self.layout))
        if self.layout.get("is_empty"):
            return True
        if shortcut in (Shortcut.JUMP, Shortcut.EXACT_JUMP):
            self._batches = self._loader.iterate_with(indices)
            if self._has_other_indices():
                self._batches = _made_of(indices, self._batches)
        else:
            self._batches = iter(self._loader.outer)
            if "is_skipping" in self.layout:
                self._batches = itertools.islice(iterable(self._batches), self.layout["first"], None)
        try:
            return replay(self._saved["batch"], self._fetch_again, indices, shortcut)
        except StopIteration:
            self._note_early_end()
            return True

    def _fetch_again(self, number: int) -> None:
        self.fetches = number
        next(self)
        expected = self._saved.get("digests", {}).get(number)
        if expected and expected != self._fingerprints[number].digest():
            self._difference = self._difference or f"seen at batch {self.index - 1}"

    def _note_early_end(self) -> None:
        self._difference = f"it ended after {self.index - 1} batches, but {index_of(self._saved)} were done"

    def _load_own_state(self) -> None:
        saved = self._saved
        number = saved["batch"] - saved.get("repeated", 0)
        self._rewind()
        self._states = {number: saved["loader"]}
        own_state.load(self._loader, saved["loader"], self.start.get("is_prepared", False))
        if saved.get("has_stream_ended") or number == self.layout.get("length"):
            own_state.end_pass(self._loader, saved["loader"])
        else:
            self._batches = iter(self._loader.outer)
        try:
            if number < saved["batch"]:
                # The first fetch draws the epoch's order, so it needs the random state from the start of the pass.
                self._restore_random_state(0)
                next(self._batches)
            for later in range(number + 1, saved["batch"]):
                self._fetch_again(later)
        except StopIteration:
            self._note_early_end()
