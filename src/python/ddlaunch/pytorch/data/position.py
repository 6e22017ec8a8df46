"""Defines Pass, one iteration over a loader that can report its position and resume from a saved position.

A pass resumes through the loader's own state_dict(), or else by a replay: the loader is rewound to the start of the
pass, and the batches that were already done are read and dropped. The replay jumps over the batches before the saved
marks. Its last few fetches get the random state that they had originally, since a prefetching wrapper may have loaded
upcoming batches during them. If their batches differ from the saved ones, the replay is repeated without a jump.
"""
from __future__ import annotations

import copy
import importlib
import itertools
import os
import time
from collections.abc import Iterator
from typing import Any, TypedDict

from ..._library import Error
from ..._lines import warn
from ..refusal import is_inexact_allowed
from . import own_state, random_state, reachable, start
from .division import Division, Order, samples_in
from .fingerprint import Fingerprint
from .loader import PARTS_IN_WORKERS, Loader, has_state, iterable
from .marks import Marks
from .recorder import Mark
from .replay import replay
from .start import PassStart

# A prefetching wrapper in this process may be at most this many batches ahead for a resume to be exact.
_MAX_FETCHED_AHEAD = 3
# Accelerate fetches one batch ahead, and its state lacks that batch. So the state from this many fetches earlier is
# saved, and a resume repeats those fetches.
_FETCHES_AFTER_ACCELERATES_STATE = 3
# With --allow-inexact, a replay counts as long if the pass has run for this long.
_LONG_PASS_SECONDS = 60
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
    digests: dict[int, str]  # The digests of the first and the last fetched batches, by the fetch's number.
    marks: list[Mark | None]  # The newest usable mark of each worker. Releases before 0.7.0 stored none.
    obstacle: str  # The reason why marks are missing, if it is known.
    counter: str  # The path of a number in this process that the pass changes and a jump would not, or "".
    seconds: float  # How long the pass has run.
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


class _Indices:
    """Replaces the batch sampler of a pass that begins in the middle of an epoch."""

    def __init__(self, loader: Loader, layout: Layout) -> None:
        self._loader, self._layout = loader, layout
        self.was_read = False

    def __getattr__(self, name: str) -> Any:
        return getattr(getattr(vars(self).get("_loader"), "batch_sampler", None), name)

    def __len__(self) -> int:
        return len(self._loader.batch_sampler)

    def __iter__(self) -> Iterator[Any]:
        self.was_read = True
        return self._rest()

    def _rest(self) -> Iterator[Any]:
        layout = self._layout
        if "done" in layout and (division := Division.of(self._loader)):
            yield from division.batches(samples_in(layout["order"])[layout["done"]:])
        else:
            first = layout["first"] if "is_skipping" in layout else 0
            yield from itertools.islice(self._loader.batch_sampler, first, None)


def _holds_on_any_rank(loader: Loader, condition: bool) -> bool:
    """Lets the ranks decide together if Accelerate starts their passes together. Otherwise it returns `condition`."""
    if loader.is_dispatched or getattr(loader.accelerate, "rng_types", None) is not None:
        return any(importlib.import_module("accelerate.utils").gather_object([condition]))
    return condition


def _made_of(indices: _Indices, batches: Iterator[Any]) -> Iterator[Any]:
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
        self._marks = self._new_marks()
        self._began = time.monotonic()
        self._first_numbers: dict[str, float] | None = None  # The result of _numbers() after the first fetch.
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

        A caller may pass its own iterator as `batches`, if that starts the loader only at the first fetch. It must call
        note_start() before it creates that iterator.
        """
        if not self.start:
            self.note_start()
        self._marks.watch()
        self._batches = iter(self._loader.outer) if batches is None else batches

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
            if number == 0:
                self._end_first_fetch()
            if self._marks.arrived:
                self._marks.take_reports(self.fetches, self._depth)
            if number == self._saved.get("batch") and self._saved.get("loader") is not None:
                own_state.forget(self._loader)
        self._fingerprints[number] = Fingerprint(batch)
        return batch

    def position(self, unused: int = 0) -> Position:
        """Returns the position before the last `unused` fetches."""
        if self._fetched:
            return {**self._saved, "batch": self.fetches, "fetched": list(self._fetched)}
        batch = self.fetches - unused
        # If marks keep generators of this process, the replay leaves them as they were before the unused fetches.
        left_out = PARTS_IN_WORKERS if self._marks.has_generators and not self._loader.has_workers else ()
        position = Position(batch=batch, start=self.start, layout=self.layout.copy(), before=dict(self._before),
                            digests=self._digests(batch), generators=self._loader.all_generators.capture(left_out),
                            loader=self._states.get(batch - self._repeated), repeated=self._repeated,
                            marks=self._marks.usable_at(batch), obstacle=self._marks.obstacle,
                            counter=self._find_counter(),
                            seconds=self._saved.get("seconds", 0) + time.monotonic() - self._began)
        if self._keeper is not None and position["loader"] is None and batch and not (unused or self._repeated):
            position["loader"] = copy.deepcopy(self._keeper.state_dict())
        if self._keeper is not None and self._keeper is self._loader.dataset:
            has_ended = own_state.has_stream_ended(self._batches)
            position["has_stream_ended"] = has_ended or self._saved.get("has_stream_ended", False)
        return position

    def resume(self, position: Position, is_repeatable: bool = True) -> None:
        """Moves to `position`, by the loader's own state or by a replay. Changes the global random state.

        `is_repeatable` is false if no replay could bring back the workers' random numbers, so that none is tried.
        """
        fetched = list(position.get("fetched", ()))
        self._saved, self.start = {**position, "batch": position["batch"] + len(fetched)}, position["start"]
        self.layout = position.get("layout", Layout()).copy()
        if self._has_other_indices():
            # The loader's own state is useless here: it counts the batches of its own sampler, which this pass
            # replaces.
            self._keeper = None
        has_own_state = position.get("loader") is not None and self._keeper is not None
        if has_own_state and ("random" not in self.start or own_state.is_complete(self._loader)):
            self._load_own_state()
        else:
            self._find_position(has_own_state, is_repeatable and "random" in self.start)
        self.fetches, self._fetched = position["batch"], fetched
        self._loader.all_generators.restore(position.get("generators", {}))

    def _find_position(self, has_own_state: bool, is_repeatable: bool) -> None:
        loader, saved = self._loader, self._saved
        may_lose_state = has_own_state and is_inexact_allowed() and _holds_on_any_rank(
            loader, saved.get("seconds", float("inf")) > _LONG_PASS_SECONDS)
        needs_replay = may_lose_state and not _holds_on_any_rank(loader, any(saved.get("marks", ())))
        cause = f"loading changes `{saved['counter']}`" if saved.get("counter") else saved.get("obstacle", "")
        # A pass that reaches its end advances the epochs of some loaders, so note them for a second attempt.
        epochs = PassStart(epochs=start.epochs(loader))
        may_count = is_repeatable and saved.get("counter", loader.has_unknown_wrapper())
        if not needs_replay:
            self._replay(cause, may_jump=not may_count, needs_marks=is_repeatable)
            has_failed = self._marks.has_jumped and (bool(self._difference) or not self._marks.is_confirmed)
            needs_replay = saved["batch"] > 0 and _holds_on_any_rank(loader, has_failed)
            cause = self._marks.obstacle or "the loader gave other batches when it continued from its saved state"
        if needs_replay:
            self.start = {**epochs, **self.start}
            if may_lose_state:
                warn(f"because of --allow-inexact, the loader's state_dict() is loaded in place of reading "
                     f"{saved['batch']} batches again; it lacks the workers' random numbers and any shuffle buffer")
                self._load_own_state()
                return
            self._replay(cause, may_jump=False)
        # If no replay gives the saved batches, they depend on something that only the loader's own state has.
        if has_own_state and _holds_on_any_rank(loader, bool(self._difference)):
            difference, self.start = self._difference, {**epochs, **self.start}
            self._load_own_state()
            if own_state.has_shuffle_buffer(loader):
                self._difference = difference

    def _new_marks(self) -> Marks:
        return Marks(self._loader, is_used=self._keeper is None or not own_state.is_complete(self._loader))

    def _end_first_fetch(self) -> None:
        self._marks.unwatch()
        if not self._loader.has_workers:
            self._loader.look_for_new_generators()
        self._first_numbers = self._numbers()

    def _numbers(self) -> dict[str, float]:
        """Returns the numeric attributes of the wrappers, and of a data set that no mark or state covers."""
        loader = self._loader
        objects = {f"wrapper{depth}": one for depth, one in enumerate(loader.wrappers)}
        if not (loader.has_workers or loader.is_stream or has_state(loader.dataset)):
            objects.update({path: one for path, one in loader.objects.items() if path.startswith(PARTS_IN_WORKERS)})
        return reachable.numbers_of(objects)

    def _find_counter(self) -> str:
        changed = self._numbers().items() - self._first_numbers.items() if self._first_numbers else ()
        return min((path for path, _ in changed), default="")

    def _prepare_fetch(self, number: int) -> None:
        if number in self._before:
            self._restore_random_state(number)
        else:
            generators = self._loader.all_generators.capture(PARTS_IN_WORKERS if self._marks.has_generators else ())
            self._before[number] = {**random_state.capture(), "generators": generators}
        if number == 0:
            division = Division.of(self._loader)
            if "order" not in self.layout and division and division.knows_the_order():
                self.layout["order"] = division.order(starts_workers="workers" not in self.start)
        elif self._keeper is not None and (self._depth or self._repeated) and number not in self._states:
            self._states[number] = copy.deepcopy(self._keeper.state_dict())
        oldest = number - self._depth - _MAX_FETCHED_AHEAD
        oldest_compared = number - self._depth - self._marks.loaded_again + 1
        for kept, first in ((self._before, oldest), (self._states, oldest), (self._fingerprints, oldest_compared)):
            for old in [one for one in kept if 0 < one < first]:
                del kept[old]

    def _restore_random_state(self, number: int) -> None:
        random_state.restore(self._before[number])
        self._loader.all_generators.restore(self._before[number].get("generators", {}))

    def _digests(self, batch: int) -> dict[int, str]:
        known = self._saved.get("digests", {}) if not self._difference else {}
        # A batch that this process has loaded or wrapped depends on the random state of up to three earlier fetches.
        is_of_workers = self._loader.has_workers and not self._loader.has_unknown_wrapper()
        wanted = {0, *range(batch - (self._marks.loaded_again if is_of_workers else 1), batch)}
        digests = {number: known[number] for number in wanted & known.keys()}
        for number in wanted & self._fingerprints.keys() - digests.keys():
            digests[number] = self._fingerprints[number].full_digest()
        return digests

    def _rewind(self) -> None:
        self._batches, self._fingerprints, self._difference = iter(()), {}, ""
        self._before, self._states = dict(self._saved.get("before", {})), {}
        start.rewind(self._loader, self.start)
        self._marks = self._new_marks()
        if "random" not in self.start:
            self.note_start()
        self.layout = {**describe(self._loader), **self.layout}

    def _has_other_indices(self) -> bool:
        return self._loader.is_indexed() and ("done" in self.layout or "is_skipping" in self.layout)

    def _replay(self, cause: str, may_jump: bool, needs_marks: bool = True) -> None:
        self._rewind()
        if self.layout.get("is_empty"):
            return
        if may_jump:
            self._marks.plan_jump(self._saved["batch"], self._saved.get("marks", []), needs_marks)
        self._marks.watch()
        if self._has_other_indices():
            indices = _Indices(self._loader, self.layout)
            self._batches = _made_of(indices, self._loader.iterate_with(indices))
        else:
            self._batches = iter(self._loader.outer)
            if "is_skipping" in self.layout:
                self._batches = itertools.islice(iterable(self._batches), self.layout["first"], None)
        try:
            replay(self._saved["batch"], self._fetch_again, self._marks, cause)
        except StopIteration:
            self._note_early_end()

    def _fetch_again(self, number: int) -> None:
        self.fetches = number
        next(self)
        expected = self._saved.get("digests", {}).get(number)
        # Marks also bring back state that the start of the pass has not kept, so the first batch may differ.
        if number == 0 and not self._marks.is_confirmed:
            return
        if expected and not self._fingerprints[number].full_digest().startswith(expected):
            self._difference = self._difference or f"seen at batch {self.index - 1}"

    def _note_early_end(self) -> None:
        self._difference = f"it ended after {self.index - 1} batches, but {index_of(self._saved)} were done"

    @own_state.keeping_epochs()  # torchdata passes a loaded state on to its stream only when the pass begins.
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
