"""Keeps the position in Lightning's training loader, and the state of its validation loaders."""
from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from ...data.loader import length_of
from ...data.persistent import PersistentWorkers
from ...data.trainer_epoch import Epoch, moved
from ..training import TrainerSession, replaced


class Data:
    """Tracks the position in the training data by giving Lightning's data fetcher a proxy for the loader.

    The program itself still sees its own loader.
    """

    def __init__(self, trainer: Any, training: TrainerSession) -> None:
        self._trainer, self._training, self._kept = trainer, training, training.values
        self._epoch: Any = None
        self.batches: int | None = None  # The length of the loader, or None if that is unknown.
        # Whether a resume is in progress. Hooks clears this flag when the first batch starts.
        self.is_resuming = bool(training.has_snapshot or training.checkpoint)

    def position(self) -> Any:
        """Returns the position before the present batch, or None if the loader cannot go back to it."""
        return self._epoch.position_before(self._unused)

    def collect(self) -> dict[str, Any]:
        loop, validation = self._trainer.fit_loop, self._trainer.fit_loop.epoch_loop.val_loop
        return {"epoch": self._trainer.current_epoch, "batches": self.batches,
                "validation": [one.state_dict() for one in _validation_workers(validation)],
                "reloads": (loop._last_train_dl_reload_epoch, validation._last_val_dl_reload_epoch)}

    def loaders(self) -> list[Any]:
        return list(map(_unwrapped, getattr(self._trainer.fit_loop._combined_loader, "flattened", ())))

    def close(self) -> None:
        self._epoch = None  # Drop the epoch's iterator, which would keep the loader's worker processes alive.
        if (combined := self._trainer.fit_loop._combined_loader) is not None:
            combined.flattened = self.loaders()

    def resume_validation(self) -> None:
        """Restarts the validation loaders' persistent workers, and restores the epochs of the loaders' last reload."""
        trainer, loop = self._trainer, self._trainer.fit_loop.epoch_loop.val_loop
        if states := self._kept.get("validation"):
            trainer.validating = True
            loop.setup_data()
            trainer.training = True
            for workers, state in zip(_validation_workers(loop), states):  # noqa: B905
                # A finished training starts no workers, since no validation would follow to shut them down.
                state["are_running"] &= not self._training.is_finished
                is_resized = self._training.old_world_size != trainer.world_size
                (workers.load_resized if is_resized else workers.load_state_dict)(state)
        if reloads := self._kept.get("reloads"):
            trainer.fit_loop._last_train_dl_reload_epoch, loop._last_val_dl_reload_epoch = reloads

    def setup_data(self, plain: Callable[[], None]) -> None:
        """Wraps fit_loop.setup_data(), so that each training loader gets a _LoaderStandIn.

        Lightning may call the method as early as the sanity check, through trainer.estimated_stepping_batches.
        """
        strategy = self._trainer.strategy
        process = strategy.process_dataloader

        def make_stand_in(loader: Any) -> _LoaderStandIn:
            # If the program has its own CombinedLoader, that may still contain the stand-in from an earlier call.
            loader = _unwrapped(loader)
            return _LoaderStandIn(process(loader), self._iterate)

        with replaced(strategy, "process_dataloader", make_stand_in):
            plain()

    def _iterate(self, loader: Any) -> Iterator[Any]:
        combined = self._trainer.fit_loop._combined_loader
        stand_ins = combined.flattened
        # Setting `flattened` makes trainer.train_dataloader the program's loader again, so that a hook that iterates
        # over it does not start an epoch here. Setting `_flattened` then gives only the fetcher the stand-in.
        combined.flattened = list(map(_unwrapped, stand_ins))
        if len(stand_ins) > 1 or not self._training.is_active:
            return iter(loader)
        combined._flattened = stand_ins
        is_stateful = hasattr(loader, "state_dict") and hasattr(loader, "load_state_dict")
        self._epoch, self.batches = Epoch(loader, 2, is_stateful), length_of(loader)
        has_end = self.batches is not None or isinstance(self._trainer.limit_train_batches, int)
        # `_unused` counts the batches that are fetched but not yet trained on when a batch starts. If the epoch's
        # length is unknown, Lightning fetches one batch ahead.
        self._unused = 1 if has_end else 2
        if self._kept.get("position") or (self.is_resuming and self._unused == 1 and not is_stateful):
            return self._resumed()
        self._epoch.begin()
        return iter(self._epoch)

    def _resumed(self) -> Iterator[Any]:
        """Yields the rest of the resumed epoch.

        As a generator, it opens the loader only at the first batch. That matters because Lightning creates the iterator
        before it calls set_epoch() on the sampler.
        """
        trainer = self._trainer
        position: Any = self._kept.get("position")
        batch = trainer.fit_loop.epoch_loop.batch_progress.current.ready if self._unused == 1 else position["batch"]
        if position and position["loader"] is not None and self._training.old_world_size != trainer.world_size:
            # At another world size the loader's saved state would give wrong data, so the epoch starts over.
            position, batch = None, 0
        is_first_epoch = self._kept.get("epoch", trainer.current_epoch) == 0
        self._epoch.resume_at(moved(position, batch), is_first_epoch, self._training.check.doubt)
        yield from self._epoch


class _LoaderStandIn:
    """A proxy for the training loader. It forwards everything except iteration, for which it calls `iterate`."""

    def __init__(self, loader: Any, iterate: Callable[[Any], Iterator[Any]]) -> None:
        vars(self).update(_loader=loader, _iterate=iterate)
        vars(self).update({name: getattr(loader, name) for name in ("state_dict", "load_state_dict")
                           if hasattr(loader, name)})  # Lightning's test for a stateful loader skips __getattr__

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._loader, name, value)

    def __len__(self) -> int:
        return len(self._loader)

    def __iter__(self) -> Iterator[Any]:
        return self._iterate(self._loader)  # type: ignore[no-any-return]


def _unwrapped(loader: Any) -> Any:
    return loader._loader if type(loader) is _LoaderStandIn else loader


def _validation_workers(loop: Any) -> list[PersistentWorkers]:
    return [PersistentWorkers(one) for one in getattr(loop._combined_loader, "flattened", ())]
