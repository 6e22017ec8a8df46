"""One pass over a loader, which can tell its position and continue from one.

A pass continues through the loader's own state_dict(), or else by a replay: the loader is rewound to the pass's start,
and the batches that were done are dropped. The last fetches get the random state that they had, since a wrapper may
have used them to load batches that are still to come.
"""
from __future__ import annotations

import copy
import functools
import itertools
import os
from collections.abc import Iterable, Iterator
from typing import Any, TypedDict

import torch

from ..._library import Error
from . import own_state, random_state, start
from .division import Division, Order, samples_in
from .fingerprint import Fingerprint
from .loader import Loader, iterable
from .replay import Indices, Shortcut, replay
from .start import PassStart

_MAX_FETCHED_AHEAD = 3  # the most batches that a wrapper in this process may have fetched ahead
# Accelerate's state lacks the batch that it has fetched ahead. So an older state is kept, and these fetches repeated.
_FETCHES_AFTER_ACCELERATES_STATE = 3
_USUAL_REASONS = "; usually its data set is unseeded, it keeps an iterator, or its files were edited"


class Layout(TypedDict, total=False):
    """Which batches a pass gives. A pass that began in the middle of an epoch has `first`."""

    first: int                # the index of its first batch in the epoch
    length: int | None        # the index at which it ends
    rank: int
    ranks: int                # the ranks among which the samples are divided
    global_batch: int
    order: Order
    done: int                 # the samples of `order` that were done before, at another size
    is_skipping: bool         # the program has left out the batches before `first`
    is_empty: bool


class Position(TypedDict, total=False):
    """Plain values, apart from what the loader's own state holds. Only `batch` and `start` are always there."""

    batch: int                  # the number of fetches that are done
    start: PassStart
    layout: Layout
    before: dict[int, Any]      # the random state before the first fetch and the last ones
    digests: dict[int, str]     # the digests of the first batch and the last
    generators: dict[str, Any]  # the loader's own, at the time of the snapshot
    loader: Any                 # the loader's own state, or None
    repeated: int               # the fetches between that state and `batch`
    has_stream_ended: bool      # the last batch has used up the stream, whose state may be the next pass's


def describe(loader: Loader) -> Layout:
    """Returns the layout of a whole epoch, without its order."""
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
    """Returns the position of a new pass without its first batches."""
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
    """An iterator. Call begin() or resume() first. `depth` is the most fetches that position() is asked to go back."""

    def __init__(self, loader: Loader, device: torch.device | None = None, depth: int = 0,
                 uses_own_state: bool = True) -> None:
        self._loader, self._device, self._depth = loader, device, depth
        self._keeper = own_state.keeper(loader) if uses_own_state else None
        self._repeated = 0
        if self._keeper is not None and self._keeper is loader.accelerate:
            self._repeated = _FETCHES_AFTER_ACCELERATES_STATE
        self._batches: Iterator[Any] = iter(())
        # These three are kept for the first fetch and the last ones.
        self._before: dict[int, Any] = {}
        self._states: dict[int, Any] = {}
        self._fingerprints: dict[int, Fingerprint] = {}
        self._saved = Position()  # what resume() was given
        self.start = PassStart()
        self.layout = Layout()
        self.fetches = 0    # the number of fetches, including one that has found the end
        self._difference = ""  # says how the batches that resume() has read differ; empty: they do not

    @property
    def mismatch(self) -> str:
        return self.explain_mismatch()

    def explain_mismatch(self, cause: str = "") -> str:
        """Returns a clause about what resume() has found, or "". Only another length proves that data has changed."""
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
        """Returns "" after a mismatch, so that a verdict does not also say that the batch differs."""
        last = self._fingerprints.get(self.fetches - 1)
        return last.digest() if last and not self._difference else ""

    def is_part_of_last_batch(self, value: Any) -> bool:
        last = self._fingerprints.get(self.fetches - 1)
        return last is not None and last.shares_array_with(Fingerprint(value))

    def note_start(self) -> None:
        self.start = start.capture(self._loader, self._device)
        self.layout = {**describe(self._loader), **self.layout}

    def begin(self, batches: Iterator[Any] | None = None) -> None:
        """A caller that makes the iterator itself calls note_start() before that."""
        if batches is None:
            self.note_start()
            batches = iter(self._loader.outer)
        self._batches = batches

    def __iter__(self) -> Pass:
        return self

    def __next__(self) -> Any:
        number = self.fetches
        self.fetches += 1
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
        self._saved, self.start = position, position["start"]
        self.layout = position.get("layout", Layout()).copy()
        if self._has_other_indices():
            self._keeper = None  # its state would count batches of the loader's own sampler
        if position.get("loader") is None or self._keeper is None:
            self._replay(self._shortcut())
        else:
            tries_replay = "random" in self.start and not own_state.is_complete(self._loader)
            if not tries_replay or not self._replay(Shortcut.OWN_STATE) or self._difference:
                self._load_own_state()
        self.fetches = position["batch"]
        self._loader.generators.restore(position.get("generators", {}))

    def _prepare_fetch(self, number: int) -> None:
        if number in self._before:
            self._restore_random_state(number)
        else:
            generators = self._loader.generators.capture()
            self._before[number] = {**random_state.capture(self._device), "generators": generators}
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
        random_state.restore(self._before[number], self._device)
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
        start.rewind(self._loader, self.start, self._device)
        if "random" not in self.start:
            self.note_start()
        self.layout = {**describe(self._loader), **self.layout}

    def _has_other_indices(self) -> bool:
        return self._loader.is_indexed() and ("done" in self.layout or "is_skipping" in self.layout)

    def _shortcut(self) -> Shortcut:
        loader = self._loader
        if not loader.is_indexed() or self._keeper is not None:  # a loader that counts its batches must see them all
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
                self._restore_random_state(0)  # this fetch draws the order
                next(self._batches)
            for later in range(number + 1, saved["batch"]):
                self._fetch_again(later)
        except StopIteration:
            self._note_early_end()
