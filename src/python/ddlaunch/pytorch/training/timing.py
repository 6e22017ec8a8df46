"""Decides after which steps a Training takes a snapshot, with the same answer on all ranks."""
from __future__ import annotations

from ..._collectives import all_reduce
from .gradients import PendingGradients
from .loaders import Loaders
from .session import Session


class Timing:
    """Puts a snapshot off while gradients are pending, and at an epoch's last batch.

    After a resume at that batch, the code behind the inner loop would miss variables such as `loss`. With one optimizer
    and loaders in lockstep, each rank knows the answer. Otherwise the ranks vote, but only while a snapshot is due."""

    def __init__(self, session: Session, loaders: Loaders, gradients: PendingGradients) -> None:
        self._session, self._loaders, self._gradients = session, loaders, gradients
        self._needs_votes: bool | None = None  # whether the ranks must vote; None until the first step has ended
        self._waited = 0  # the steps for which a snapshot has been due
        self._was_put_off_for_epoch = False

    def is_due(self, step: int) -> bool:
        """All ranks call it after each step of an optimizer."""
        if self._needs_votes is None:
            self._needs_votes = self._session.snapshots.enabled and self._may_ranks_differ()
        if not self._needs_votes:
            return not self._waits_for_epoch(self._loaders.is_at_last_batch()) and self._session.state.is_due(step)
        self._gradients.on_step_done()
        if not self._waited and not self._session.state.is_due(step):
            return False
        votes = [int(self._gradients.put_off(self._waited)), int(self._loaders.is_at_last_batch())]
        has_gradients, is_at_last_batch = all_reduce(votes, "max")
        waits = has_gradients or self._waits_for_epoch(bool(is_at_last_batch))
        self._waited = self._waited + 1 if waits else 0
        return not waits

    def close(self) -> None:
        self._gradients.close()

    def _may_ranks_differ(self) -> bool:
        return bool(all_reduce(int(self._gradients.are_possible), "max")) or not self._loaders.are_in_lockstep()

    def _waits_for_epoch(self, is_at_last_batch: bool) -> bool:
        """A snapshot never waits twice in a row, since each step may be an epoch's last."""
        self._was_put_off_for_epoch = is_at_last_batch and not self._was_put_off_for_epoch
        return self._was_put_off_for_epoch
