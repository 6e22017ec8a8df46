"""Defines ddlaunch.Batches, a wrapper that counts a loader's epochs and batches and can resume in mid-epoch."""
from __future__ import annotations

import contextlib
import copy
import itertools
from collections.abc import Callable, Iterator
from typing import Any

import torch

from ..._library import Error
from ..._lines import warn, warn_once
from .. import needed_names
from ..refusal import refuse
from . import own_state, random_state, resize, start
from .kept_iterators import UNORDERED, Flaw, KeptIterators, find_used_iterator
from .loader import Loader, is_of_datasets
from .position import Layout, Pass, Position, describe, index_of, skipping
from .read_ahead import READS_AHEAD, ReadAhead
from .skipping import serve_accelerate


class Batches:
    """Wraps `loader` so that its position can be saved and restored. Each pass (iteration) over it is one epoch.

        data = ddlaunch.Batches(loader)
        training = ddlaunch.Training("run", model=model, optimizer=optimizer, data=data)
        for epoch in range(data.epoch, epochs):
            for index, batch in enumerate(data, data.index):
                ...
                training.step_done()

    The argument `epoch` is the number of the first epoch, by default 0. The attribute `epoch` is the current epoch, and
    `loader` is the original loader. Attributes that this class lacks, such as `sampler`, are forwarded to the loader.

    A resume jumps to the saved position if it can. It reads the epoch's earlier batches again in these cases:

    - The loader is neither a DataLoader with indices nor a stream of `datasets`, and neither it nor its stream has
      state_dict() and load_state_dict(). A wrapper of Accelerate or Fabric around a DataLoader does no harm.
    - The data set or a prefetcher keeps a counter or a list that loading changes. Give the data set a state_dict().
    - A stream is inside a prefetcher, or draws random numbers before its shuffle buffer or in a batched map().
    - A stream has several shuffle buffers. Or it is shuffled before it is interleaved, inside a stream of your own, or
      in workers that are not forked.
    - A rank's shuffle buffers exceed 256 MiB, or hold other objects than plain data, arrays and tensors.

    After a jump, the library `datasets` still reads its present shard again.

    To continue from your own checkpoint, pass `epoch` and call skip_first_batches(). Accelerator.skip_first_batches()
    has the same effect. You can also put state_dict() into your own checkpoints, even without the launcher.

    These are the special cases:

    - A prefetcher that draws random numbers in the training's process may be up to three batches ahead.
    - When a resumed pass begins, it undoes the random draws of the code before the inner loop. So prefer endless() to a
      generator of your own, which would begin the pass in the middle of a step.
    - A `break` ends the epoch, once no variable holds the iterator. Put the `break` at the top of the loop's body,
      since a resume does not run the code that follows step_done().
    - Peeking at a batch with next(iter(data)) does not count as an epoch. After a resume it returns the batch at the
      saved position, and not the epoch's first. Peek before you call endless(), and never through its iterator.
    - At another world size, a shuffled loader with Accelerate's use_stateful_dataloader needs use_seedable_sampler too.
      Accelerate's loader may then repeat samples even without even_batches. `index` still ends at len(data).
    """

    loader: Any = None
    # A message that says how the batches of a resumed pass differ from the earlier ones. It is empty if they are the
    # same.
    mismatch = ""
    # This callback is called when a resumed pass has reached its saved position.
    on_continue: Callable[[], None] | None = None
    _pass: Pass | None = None
    # The position at which the next pass begins, or None if it begins at the start of the epoch.
    _pending: Position | None = None
    # The position at which the current pass began, or None if it began at the start of the epoch.
    _resumed: Position | None = None
    _is_just_loaded = False  # Whether a state has been loaded and no pass has begun since.
    _has_trained = False  # Whether a real pass has ended, as opposed to a peek at the first batch with next(iter(...)).
    # How often the program has peeked at the first batch before its first epoch: in this process, and before the
    # restart.
    _looks = _expected_looks = 0
    _epoch = 0
    _counts_from_zero = False  # Whether the first epoch is 0 only by default, because no epoch was given or loaded.
    # Which of the properties "epoch" and "index" the program has read since the state was loaded.
    _known: frozenset[str] = frozenset()
    _flaw: Flaw | None = None  # The first reason found why a resume could give other batches than an uninterrupted run.
    # The id() of the loader if it has yielded batches and has not reached its end, and otherwise None.
    _unfinished: int | None = None
    # Whether the loaded state counts batches that the loop had fetched ahead and not trained on.
    _has_read_ahead = False
    _read_ahead: Any = None
    # This callback is called during the program's first fetch of each pass.
    _on_first_fetch: Callable[[], None] | None = None

    def __init__(self, loader: Any, epoch: int | None = None) -> None:
        if not hasattr(loader, "__iter__") and not hasattr(loader, "__getitem__"):
            raise TypeError(f"Batches needs a loader or another iterable, not a {type(loader).__name__}")
        self.loader, self._epoch, self._read_ahead = loader, epoch or 0, ReadAhead()
        self._counts_from_zero = epoch is None
        serve_accelerate(Batches)

    @property
    def epoch(self) -> int:
        self._known |= {"epoch"}
        return self._epoch

    @epoch.setter
    def epoch(self, epoch: int) -> None:
        self._epoch, self._counts_from_zero = epoch, False

    @property
    def index(self) -> int:
        """The number of batches of this epoch that the program has received."""
        self._known |= {"index"}
        if self._pass:
            return self._pass.index
        return index_of(self._pending) if self._pending else 0

    @property
    def is_at_last_batch(self) -> bool:
        return self._pass is not None and self._pass.index == self._pass.layout.get("length")

    @property
    def fixed_size_cause(self) -> str | None:
        """The reason why the position cannot be loaded at another world size, or None if it can."""
        return resize.obstacle(Loader(self.loader))

    def __iter__(self) -> Iterator[Any]:
        self._read_ahead.on_new_pass()
        return self._begin_pass()

    def endless(self) -> Iterator[Any]:
        """Returns an iterator over all further epochs, which calls set_epoch() on samplers and data sets.

            batches = data.endless()
            for step in range(training.step, steps):
                batch = next(batches)
        """
        def begin() -> Iterator[Any]:
            for part in Loader(self.loader).parts.values():
                if hasattr(part, "set_epoch"):
                    part.set_epoch(self.epoch)
            return iter(self)

        def later_epochs() -> Iterator[Any]:
            while first := list(itertools.islice(batches := begin(), 1)):
                yield first.pop()
                yield from batches

        # A loop over endless() counts steps and needs neither `epoch` nor `index`. Mark both as read, so that no
        # warning says that the loop ignores them.
        self._known |= {"epoch", "index"}
        self._counts_from_zero = False
        return itertools.chain(begin(), later_epochs())

    def skip_first_batches(self, count: int) -> Batches:
        """Makes the next pass skip its first `count` batches, as after the program's own checkpoint.

        It skips nothing if a position has been loaded from a saved state, since that position takes precedence.
        """
        self._end_pass(is_complete=False)
        if count and not self._pending:
            self._pending = skipping(count)
        return self

    def state_dict(self) -> dict[str, Any]:
        """Returns the epoch and the position in it. Each batch that the program has received counts as done.

        Loading this state does not restore the global random state.
        """
        position = self._pass.position() if self._pass else self._pending
        return {"epoch": self._epoch, "is_in_pass": position is not None,
                "position": position or self._between_passes(), "looks": max(self._looks, self._expected_looks),
                "reads_ahead": self._flaw is READS_AHEAD}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if missing := needed_names.find_missing(needed_names.LOADERS):
            warn_once(f"Batches does not support {missing}; it reads the epoch's batches again, and may miss the "
                      "random state of the loader's workers")
        loader, position = Loader(self.loader), state["position"]
        is_in_order = "order" in position["layout"] or loader.sampler
        if is_in_order and resize.is_divided_differently(loader, position):
            self.load_resized(state)
        else:
            resize.announce_global_batch(loader, position)
            self._load(loader, state, position)

    def load_resized(self, state: dict[str, Any]) -> None:
        """Loads the state that rank 0 had at another world size. All ranks must call this method."""
        loader = Loader(self.loader)
        position = resize.carried_over(loader, state["position"])
        if position is None:
            cause = resize.obstacle(loader) or "the sampler or the number of samples has changed too"
            refuse("Batches", f"the position does not load at another world size or batch size: {cause}")
        resize.announce_global_batch(loader, state["position"])
        self._load(loader, state, position)

    def __len__(self) -> int:
        """Returns the number of batches in the epoch. It does not change during a pass, even with ddlaunch.Sampler."""
        layout = self._pending["layout"] if self._pending else Layout()
        if self._pass:
            layout = self._pass.layout
        return layout.get("length") or len(self.loader)

    def __bool__(self) -> bool:
        return True  # Without this method, bool() would call __len__(), which fails for a loader without a length.

    def __getattr__(self, name: str) -> Any:
        # Only code that builds a copy of a loader reads this attribute, and the copy would not track the position.
        if name == "worker_init_fn":
            refuse("Batches", "a loader that is built from its attributes would lose the position; to skip batches, "
                   "call its skip_first_batches(), and otherwise wrap the finished loader")
        if name.startswith("__"):
            raise AttributeError(name)
        return getattr(self.loader, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if hasattr(type(self), name):
            super().__setattr__(name, value)
        else:
            setattr(self.loader, name, value)

    def _begin_pass(self) -> Iterator[Any]:
        self._end_pass(is_complete=False)
        self._is_just_loaded = False
        if not torch.is_grad_enabled():
            self._on_pass_without_gradients()
        self._look_for_used_iterator(is_after_look=not self._has_trained)
        loader = Loader(self.loader)
        self._flaw = self._flaw or (UNORDERED if loader.is_unordered else None)
        current, kept = Pass(loader), KeptIterators(loader)
        if not self._pending:
            current.begin()
        # A position without a start comes from skip_first_batches(), not from a saved state.
        elif not self._pending["start"]:
            current.resume(self._pending)
        else:
            self._continue(current, self._pending, kept)
        self._pass, self._resumed, self._pending = current, self._pending, None
        return self._batches(loader, current, kept)

    def _on_pass_without_gradients(self) -> None:
        warn_once("a pass over Batches without gradients counts as an epoch too; to evaluate, use its `.loader`")

    def _takes_up(self, current: Pass) -> bool:
        """Returns whether `current` goes on, although the program has begun another pass or loaded a state since."""
        if self._pass or not self._is_just_loaded:
            raise Error("Batches: a pass has begun during this one; use `.loader` for passes that do not train")
        return False

    def _look_for_used_iterator(self, is_after_look: bool = False) -> None:
        has_given_batches = self._unfinished == id(self.loader)
        self._flaw = self._flaw or find_used_iterator(self.loader, has_given_batches, is_after_look)

    def _fetch(self, current: Pass, kept: KeptIterators) -> Any:
        is_first = current.fetches == (self._resumed["batch"] if self._resumed else 0)
        if is_first and self._on_first_fetch:
            self._on_first_fetch()
        batch = next(current)
        self._read_ahead.on_fetch()
        if is_first:
            self._unfinished, self._flaw = id(self.loader), self._flaw or kept.find()
        return batch

    def _batches(self, loader: Loader, current: Pass, kept: KeptIterators) -> Iterator[Any]:
        try:
            while self._pass is current or self._takes_up(current):
                _move_sampler(loader, current, current.fetches)
                yield self._fetch(current, kept)
        except StopIteration:
            self._unfinished = None
            self._end_pass(is_complete=True)
        except GeneratorExit:  # the program has left its loop
            if self._pass is current:
                self._end_pass(is_complete=False)
        else:
            with random_state.preserved() if self._pending else contextlib.nullcontext():
                # The program created this iterator before the state was loaded, so begin again at the loaded position.
                batches = self._begin_pass()
            yield from batches

    def _continue(self, current: Pass, position: Position, kept: KeptIterators) -> None:
        with random_state.preserved():
            current.resume(position)
        flaw = self._flaw or (kept.find() if current.mismatch else None)
        self.mismatch = current.explain_mismatch(flaw.cause if flaw else "")
        if self.on_continue:
            self.on_continue()
        elif self.mismatch:
            warn(self.mismatch)

    def _end_pass(self, is_complete: bool) -> None:
        """Ends the current pass and counts an epoch, unless the program only peeked at the first batch (a "look")."""
        ended, self._pass = self._pass, None
        if ended is None:
            return
        self._read_ahead.on_end_of_pass()
        fetches = ended.fetches - (self._resumed["batch"] if self._resumed else 0)
        # A pass that ends after one batch is normally only a look at the data. A resumed pass may really train on just
        # one batch, so it counts as a look only if the run before the restart made more looks than this process has.
        may_be_look = not self._resumed or self._looks < self._expected_looks
        # Only the snapshots of resumable() hold a fetched batch, and they do not record the number of looks. After such
        # a snapshot, a pass of one batch counts as a look if the program has not yet called step_done().
        may_be_look = may_be_look or ("fetched" in (self._resumed or ()) and not self._read_ahead.steps)
        is_look = not is_complete and (fetches == 0 or (fetches == 1 and may_be_look))
        if "sampler" in ended.start:
            _move_sampler(Loader(self.loader), ended, 0 if is_look else None)
        if is_look:
            self._pending = self._resumed
            if fetches and not self._has_trained:
                self._looks += 1
        else:
            self._epoch += 1
            self._has_trained = True

    def _between_passes(self) -> Position:
        loader = Loader(self.loader)
        position = Position(batch=0, start=start.capture(loader), layout=describe(loader))
        keeper = own_state.keeper(loader)
        # For torchdata and `datasets`, state_dict() describes the previous pass. A new pass does not depend on that, so
        # it is not saved.
        begins_anew = loader.is_of_torchdata or is_of_datasets(keeper)
        if keeper is not None and not begins_anew:
            position["loader"] = copy.deepcopy(keeper.state_dict())
        return position

    def _load(self, loader: Loader, state: dict[str, Any], position: Position) -> None:
        self._epoch, self._expected_looks = state["epoch"], state["looks"]
        self._known, self._has_read_ahead = frozenset(), state.get("reads_ahead", False)
        self._pass = self._pending = None
        self._is_just_loaded, self._counts_from_zero = True, False
        if state["is_in_pass"]:
            self._pending = position
            if loader.sampler and "sampler" in position["start"]:
                # Move the sampler now, since the program may read the sampler's epoch before the pass begins.
                loader.sampler.seek(position["start"]["sampler"])
            return
        with random_state.preserved():
            start.rewind(loader, position["start"])
        if position.get("loader") is not None:
            own_state.load(loader, position["loader"])


def _move_sampler(loader: Loader, current: Pass, batches: int | None) -> None:
    """If the loader uses ddlaunch.Sampler, sets its position to after `batches` of this pass, or all if None.

    This keeps the sampler's position right whether or not the program calls its advance().
    """
    if loader.sampler:
        loader.sampler.seek(resize.sampler_position(loader, current.start, current.layout, batches))
