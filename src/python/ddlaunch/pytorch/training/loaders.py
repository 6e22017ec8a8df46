"""Watches the data loaders that a Training was given, for the ends of their epochs and for their resume."""
from __future__ import annotations

import functools
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from torch.utils.data import DataLoader

from ..._lines import say, warn_once
from ..check import ResumeCheck
from ..data import outside_position, own_state, random_state
from ..data.bare import HiddenBatches
from ..data.batches import Batches
from ..data.loader import Loader, length_of
from ..data.persistent import PersistentWorkers, find_unnamed
from ..data.read_ahead import READS_AHEAD
from ..fields import Fields
from ..refusal import refuse_or_warn
from ..state import NamedState, is_a

# At most this many values of the Training's state are searched for a batch that the loop has fetched ahead.
_MAX_NAMED_VALUES = 256


class _BareLoader:
    """Adapts torchdata's StatefulDataLoader to the part of Batches' interface that the class Loaders uses.

    A StatefulDataLoader draws a seed from the global generator for each iterator, even when it continues a saved pass.
    So this adapter calls `on_continue` after that draw, which lets Loaders undo it.
    """

    mismatch = ""
    on_continue: Callable[[], None] | None = None

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __len__(self) -> int:
        return len(self._loader)

    @property
    def index(self) -> int:
        iterator = self._loader._iterator
        return 0 if getattr(iterator, "_finished", False) else getattr(iterator, "_num_yielded", 0)

    @property
    def is_at_last_batch(self) -> bool:
        return 0 < self.index == length_of(self)

    def watch_next_iterator(self) -> None:
        self._loader._get_iterator = self._continue

    def _continue(self) -> Any:
        del self._loader._get_iterator
        iterator = self._loader._get_iterator()
        if self.on_continue:
            self.on_continue()
        return iterator


class Loaders:
    """Detects the last batch of an epoch, and the moment at which a resumed loader continues.

    The code between the Training's construction and the inner loop runs again after a resume, and may draw random
    numbers. So the random state is restored once more when the first loader continues. This class also warns if a
    Batches object has found a reason why a resume could give other batches.
    """

    def __init__(self, objects: dict[str, Any], state: NamedState, check: ResumeCheck) -> None:
        named = {id(one): one for one in _flattened(objects)}.values()
        bare = [one for one in named if is_a(one, "torchdata.stateful_dataloader", "StatefulDataLoader")]
        complete = [one for one in bare if own_state.is_complete(Loader(one))]
        self._bare = list(map(_BareLoader, complete))
        self._hidden = [HiddenBatches(one) for one in bare if one not in complete]
        self._batches: list[Any] = [*self._bare, *self._hidden, *(one for one in named if isinstance(one, Batches))]
        self._generators, self._device, self._check = state.generators, state.device, check
        # These functions restore the random state that was loaded. The list is cleared after the first step.
        self._restorers: list[Callable[[], None]] = []
        # The first loader that has continued after the resume. It continues twice if the program peeks at a batch
        # first.
        self._first: Any = None
        # Whether the loop has started at epoch 0 although the program has loaded its own checkpoint of a later epoch.
        self.repeats_epochs = False
        for batches in self._batches:
            batches.on_continue = functools.partial(self._on_continue, batches)
        wrapped = [one for one in named if isinstance(one, Batches)]
        self._objects, self._wrapped = objects, wrapped
        for batches in wrapped:
            # Before the first step, check whether the program has already advanced an iterator, which a resume would
            # miss.
            if not batches._read_ahead.steps:
                batches._look_for_used_iterator()
        check.batch_digest = lambda: "".join(one._pass.last_digest() for one in wrapped if one._pass)
        _mention_unnamed_workers(named)

    def on_loaded(self, restorers: Iterable[Callable[[], None]]) -> None:
        """`restorers` set further loaded state again, whenever the random state is restored."""
        for loader in self._bare:
            loader.watch_next_iterator()
        for batches in self._wrapped:
            batches._on_first_fetch = functools.partial(self._suggest_cause, batches)
            if batches._has_read_ahead:
                self._check.doubt(READS_AHEAD.cause)
        # The random state comes last, since loading an object may draw random numbers.
        self._restorers = [*restorers,
                           functools.partial(random_state.restore, random_state.capture(self._device), self._device)]
        for generator in self._generators:
            state = random_state.get_state(generator)
            self._restorers.append(functools.partial(random_state.set_state, generator, state))

    def on_own_checkpoint(self, step: int) -> None:
        """Arranges to check that the loop continues in the right epoch after the program's own checkpoint of `step`.

        The check runs at the loop's first fetch, since the program may still set the position of a Batches until then.
        """
        for batches in self._wrapped:
            batches._on_first_fetch = functools.partial(self._look_for_lost_epoch, batches, step)

    def restore_random_state(self) -> None:
        """Undoes all random draws since the snapshot was loaded. It does nothing once a step has been made."""
        for restore in self._restorers:
            restore()

    def on_step_done(self) -> None:
        self._restorers = []
        for batches in self._wrapped:
            batches._on_first_fetch = None
            if batches._read_ahead.end_step() and not self._has_last_batch(batches):
                self._check.doubt(READS_AHEAD.cause)
                batches._flaw = batches._flaw or READS_AHEAD
            if (flaw := batches._flaw) and flaw.is_certain:
                refuse_or_warn(f"{flaw.cause}, so a resume gets other batches", flaw.remedy)
            elif flaw:
                warn_once(f"{flaw.cause}, so a resume can get other batches; {flaw.remedy}")

    def is_at_last_batch(self) -> bool:
        return any(one.is_at_last_batch for one in self._batches)

    def detach(self) -> None:
        for batches in self._batches:
            batches.on_continue = batches._on_first_fetch = None
        for hidden in self._hidden:
            hidden.detach()

    def _has_last_batch(self, batches: Batches) -> bool:
        """Returns whether the last fetched batch is part of the Training's state, which makes reading ahead safe."""
        values = itertools.islice(_flattened(self._objects), _MAX_NAMED_VALUES)
        return batches._pass is not None and any(map(batches._pass.is_part_of_last_batch, values))

    def _look_for_lost_epoch(self, batches: Batches, step: int) -> None:
        """Sets `repeats_epochs` if the loop starts at epoch 0 although the program's checkpoint is from a later epoch.

        If `batches` skips at least as many batches as the checkpoint has steps, epoch 0 is correct.
        """
        if batches._counts_from_zero and "epoch" in batches._known and batches._epoch == 0 and batches.index < step:
            self.repeats_epochs = True

    def _suggest_cause(self, batches: Batches) -> None:
        # Save `_known` and put it back, since reading `batches.index` here would count as a read by the program.
        known = batches._known
        clause = outside_position.likely_cause(batches._epoch, batches.index, known)
        batches._known = known
        # An empty clause is passed on too: the loop's real pass thus withdraws a hint from an earlier peek at a batch.
        if clause or batches is self._first:
            self._check.suggest_cause(clause)

    def _on_continue(self, batches: Batches | _BareLoader) -> None:
        if self._first is None or self._first is batches:
            self._first = batches
            self.restore_random_state()
        if batches.mismatch:
            self._check.doubt(batches.mismatch)


def loaders_in(objects: dict[str, Any]) -> list[Any]:
    return [one for one in _flattened(objects) if isinstance(one, (Batches, DataLoader))]


def _mention_unnamed_workers(named: Iterable[Any]) -> None:
    """Prints a hint for each kind of loader with persistent workers that the Training was not given.

    Such a loader shifts the random numbers only at its next pass, which is too late for the resume check to notice.
    """
    loaders = [one.loader for one in named if isinstance(one, (Batches, PersistentWorkers))]
    loaders += [one for one in named if isinstance(one, DataLoader)]
    for kind in sorted({type(one.dataset).__name__ for one in find_unnamed(loaders)}):
        say(f"a loader of {kind} has persistent workers and is not named, so its first pass after a resume can shift "
            "the training's random numbers; if it only evaluates, give Training ddlaunch.PersistentWorkers(loader)")


def _flattened(value: Any, depth: int = 4) -> Iterator[Any]:
    if isinstance(value, Fields):
        value = value.state_dict()
    if depth and isinstance(value, (dict, list, tuple)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _flattened(item, depth - 1)
    else:
        yield value
