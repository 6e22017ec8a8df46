"""ddlaunch.Batches: a loader that counts its epochs and batches, and continues where it was."""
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
from .kept_iterators import Flaw, KeptIterators, find_used_iterator
from .loader import Loader, is_of_datasets
from .position import Layout, Pass, Position, describe, index_of, skipping
from .read_ahead import READS_AHEAD, ReadAhead
from .skipping import StandIn, serve_accelerate


class Batches(StandIn):
    """Gives the batches of `loader`, and has their position as its state. Each pass over it is one epoch.

        data = ddlaunch.Batches(loader)
        training = ddlaunch.Training("run", model=model, optimizer=optimizer, data=data)
        for epoch in range(data.epoch, epochs):
            for index, batch in enumerate(data, data.index):
                ...
                training.step_done()

    `epoch` is the number of the first epoch, by default 0. Attributes that this class lacks, such as `sampler`, are the
    loader's.

    After your own checkpoint, start it with `epoch` and skip_first_batches(); an Accelerator's method of that name does
    the same. state_dict() also serves your own checkpoints, and works without the launcher. These are the special
    cases:

    - A prefetcher that draws random numbers in the training's process may be up to three batches ahead.
    - Random numbers that code before the inner loop draws are undone when the resumed pass begins. So prefer endless()
      to a generator of your own, which begins the pass in the middle of a step.
    - A `break` ends the epoch, once no variable holds the iterator. Test for it at the top of the body, since a resume
      does not run what follows step_done().
    - A look at next(iter(data)) is no epoch. After a resume it sees the next batch, and not the first.
    - A generator that is an attribute of a data set, sampler or transform comes back. Generators that lie deeper do
      not.
    - A stream without workers cannot be read again exactly if it shuffles with a global generator that the model uses
      too. Give it a generator of its own.
    - At another world size, a shuffled loader with Accelerate's use_stateful_dataloader needs use_seedable_sampler too.
    """

    loader: Any = None
    mismatch = ""  # says how the batches of a resumed pass differ from the earlier ones; empty: they do not
    on_continue: Callable[[], None] | None = None  # is called when a resumed pass has found its position
    _pass: Pass | None = None
    _pending: Position | None = None  # where the next pass begins, if not at its start
    _resumed: Position | None = None  # where the current pass began
    _is_just_loaded = False           # no pass has begun since a state was loaded
    _has_trained = False              # whether a pass has ended that was no mere look at the first batch
    _looks = _expected_looks = 0      # such looks before the first epoch: in this process, and before the restart
    _epoch = 0
    _counts_from_zero = False         # a loop over its epochs would begin at 0, since no epoch was given or loaded
    _known: frozenset[str] = frozenset()  # it has "epoch" and "index" if the program has read them since the load
    _flaw: Flaw | None = None             # the first reason that was found why a resume can give other batches
    _unfinished: int | None = None        # the id() of the loader, while it has given batches and has not ended
    _has_read_ahead = False               # the loaded state counts batches that were not trained on
    _read_ahead: Any = None
    _on_first_fetch: Callable[[], None] | None = None  # is called within the program's first fetch of a pass

    def __init__(self, loader: Any, epoch: int | None = None) -> None:
        if not hasattr(loader, "__iter__") and not hasattr(loader, "__getitem__"):
            raise TypeError(f"Batches needs a loader or another iterable, not a {type(loader).__name__}")
        self.loader, self._epoch, self._read_ahead = loader, epoch or 0, ReadAhead()
        self._counts_from_zero = epoch is None
        serve_accelerate()

    @property
    def epoch(self) -> int:
        self._known |= {"epoch"}
        return self._epoch

    @epoch.setter
    def epoch(self, epoch: int) -> None:
        self._epoch, self._counts_from_zero = epoch, False

    @property
    def index(self) -> int:
        """The number of batches of this epoch that the program has got."""
        self._known |= {"index"}
        if self._pass:
            return self._pass.index
        return index_of(self._pending) if self._pending else 0

    @property
    def is_at_last_batch(self) -> bool:
        return self._pass is not None and self._pass.index == self._pass.layout.get("length")

    @property
    def fixed_size_cause(self) -> str | None:
        """Says why the position does not load at another world size. None: it does."""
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

        self._known |= {"epoch", "index"}  # such a loop counts steps
        self._counts_from_zero = False
        return itertools.chain(begin(), later_epochs())

    def skip_first_batches(self, count: int) -> Batches:
        """Begins the next pass at this index, as for the program's own checkpoint. A loaded position wins."""
        self._end_pass(is_complete=False)
        if count and not self._pending:
            self._pending = skipping(count)
        return self

    def state_dict(self) -> dict[str, Any]:
        """Counts each batch that the program has got as done. The global random state is not restored from it."""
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
        """Loads the state that rank 0 had at another world size. All ranks call it."""
        loader = Loader(self.loader)
        position = resize.carried_over(loader, state["position"])
        if position is None:
            cause = resize.obstacle(loader) or "the sampler or the number of samples has changed too"
            refuse("Batches", f"the position does not load at another world size or batch size: {cause}")
        resize.announce_global_batch(loader, state["position"])
        self._load(loader, state, position)

    def __len__(self) -> int:
        """Stays the same during a pass, also with ddlaunch's Sampler."""
        layout = self._pending["layout"] if self._pending else Layout()
        if self._pass:
            layout = self._pass.layout
        return layout.get("length") or len(self.loader)

    def __bool__(self) -> bool:
        return True  # a stream has no length to decide that by

    def __getattr__(self, name: str) -> Any:
        if name == "worker_init_fn":  # only code that copies a loader reads it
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
            warn_once("a pass over Batches without gradients counts as an epoch too; to evaluate, use its `.loader`")
        self._look_for_used_iterator()
        loader = Loader(self.loader)
        current, kept = Pass(loader), KeptIterators(loader)
        if not self._pending:
            current.begin()
        elif not self._pending["start"]:  # the program skips batches
            current.resume(self._pending)
        else:
            self._continue(current, self._pending, kept)
        self._pass, self._resumed, self._pending = current, self._pending, None
        return self._batches(loader, current, kept)

    def _look_for_used_iterator(self) -> None:
        self._flaw = self._flaw or find_used_iterator(self.loader, self._unfinished == id(self.loader))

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
            while self._pass is current:
                _move_sampler(loader, current, current.fetches)
                yield self._fetch(current, kept)
        except StopIteration:
            self._unfinished = None
            self._end_pass(is_complete=True)
        except GeneratorExit:  # the program has left its loop
            if self._pass is current:
                self._end_pass(is_complete=False)
        else:
            if self._pass or not self._is_just_loaded:
                raise Error("Batches: a pass has begun during this one; use `.loader` for passes that do not train")
            with random_state.preserved() if self._pending else contextlib.nullcontext():
                batches = self._begin_pass()  # the program has made its iterator before the load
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
        # A resumed pass may really train on just one batch. It counts as a look only if the earlier run looked too.
        may_be_look = not self._resumed or self._looks < self._expected_looks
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
        position = Position(batch=0, start=start.capture(loader, None), layout=describe(loader))
        keeper = own_state.keeper(loader)
        # The state of these is that of the last pass, which a new pass does not depend on.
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
                loader.sampler.seek(position["start"]["sampler"])  # the program may read the sampler's epoch
            return
        with random_state.preserved():
            start.rewind(loader, position["start"], None)
        if position.get("loader") is not None:
            own_state.load(loader, position["loader"])


def _move_sampler(loader: Loader, current: Pass, batches: int | None) -> None:
    """Moves ddlaunch's Sampler past `batches` of this pass (None: all), whether or not the program calls advance()."""
    if loader.sampler:
        loader.sampler.seek(resize.sampler_position(loader, current.start, current.layout, batches))
