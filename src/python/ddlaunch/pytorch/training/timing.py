"""Decides where a Training's steps end and when it takes a snapshot, with the same answer on all ranks.

The ranks agree through votes, each of which is an all-reduce. A rank may skip an optimizer update, or make its updates
at other calls of step_done() than the other ranks. So what a rank has seen of its own optimizers affects how it votes,
but never whether it takes part in a vote. Otherwise the other ranks would wait for it.
"""
from __future__ import annotations

import collections
import dataclasses

from ..._collectives import all_reduce
from ..check import CHECKED_STEPS
from .gradients import PendingGradients
from .loaders import Loaders
from .session import ARRIVAL_SECONDS, Session

_REGULAR_GAPS = 3  # A rank's optimizer updates count as regular if this many consecutive gaps between them were equal.
# A rank that cannot observe optimizer updates votes with this huge number of calls, so any real number beats it.
_UNKNOWN = 1 << 40


@dataclasses.dataclass
class _Vote:
    """One rank's vote, or the outcome of a vote, which has the maximum over all ranks for each field.

    A field named negated_* holds a negated number, so that the maximum yields that number's minimum.
    """

    is_training: int = True
    has_updated: int = False
    is_idle: int = False
    has_gradients: int = False
    is_at_last_batch: int = False
    negated_stride: int = -_UNKNOWN
    negated_calls_to_update: int = -_UNKNOWN
    skips: int = 0
    negated_skips: int = 0

    @property
    def ends_step(self) -> bool:
        """Whether a step ends at this call of step_done(), which is so if any rank has seen an optimizer update.

        If none has, the step still ends unless a rank is accumulating. That covers ranks that cannot observe updates,
        such as those without an optimizer.
        """
        return bool(self.has_updated or not self.is_idle)


class Timing:
    """Decides after each call of step_done() whether to take a snapshot.

    A snapshot that is due waits until some rank has made an optimizer update and no rank has unused gradients. It also
    avoids an epoch's last batch: a resume there would skip the inner loop, so the code after that loop would lack
    variables such as `loss`.

    The ranks vote while a snapshot is due, and that vote also sets `stride`. A loop with regular updates needs no other
    vote. Without a stride, the ranks also vote on the ends of the two steps that the check of a resume compares.
    """

    def __init__(self, session: Session, loaders: Loaders) -> None:
        self._session, self._loaders, self._watch = session, loaders, session.optimizer_watch
        self.gradients = PendingGradients(self._watch.optimizers, session.state)
        # The number of step_done() calls per optimizer update, as the ranks have agreed. It is 0 if that is irregular.
        self.stride = 0
        self._origin = 0  # The step of the last snapshot, from which strides are counted.
        self._steps_to_check = 0
        # The numbers of step_done() calls between this rank's most recent optimizer updates.
        self._gaps = collections.deque([0], _REGULAR_GAPS)
        self.idle_calls = 0  # The number of step_done() calls since this rank's last optimizer update.
        self._due_since: int | None = None
        self._next_vote = 0  # The step of the next vote. No rank expects an optimizer update before it.
        self._waited = 0  # The number of optimizer updates for which the due snapshot has been put off.
        self._was_put_off_for_epoch = False

    def on_loaded(self, step: int, stride: int) -> None:
        """Restores the snapshot's stride, so that the steps that the resume check compares end where they did before.
        """
        self.stride = stride
        self.on_snapshot(step)

    def on_snapshot(self, step: int) -> None:
        self._origin, self._due_since, self._waited = step, None, 0
        self._steps_to_check = CHECKED_STEPS if self._session.snapshots.enabled else 0

    def on_step_done(self, step: int) -> bool:
        """Tells the session if a step has ended, and returns whether to take a snapshot now."""
        has_stepped = self._note_updates(step)
        # If updates cannot be observed, each call ends a step. The guess of poll() could differ after a resume.
        ends_step = has_stepped or not self._watch.sees_steps
        is_on_stride = (step - self._origin) % (self.stride or 1) == 0
        if self._steps_to_check:
            if not (is_on_stride if self.stride else self._vote(self._activity(ends_step)).ends_step):
                return False
            self._steps_to_check -= 1
            self._session.end_step()
        elif ends_step:
            self._session.end_step()
        if self._due_since is None and is_on_stride and self._session.state.is_due(step):
            self._due_since = self._next_vote = step
        return self._due_since is not None and step >= self._next_vote and self._agrees(step, has_stepped)

    def finish(self) -> None:
        """Keeps taking part in votes until all ranks have finished, since other ranks may make more steps than this.

        It votes against each snapshot, so that the other ranks put theirs off until they finish too.
        """
        while self._session.snapshots.enabled and self._vote(_Vote(is_training=False, has_gradients=True)).is_training:
            pass

    def close(self) -> None:
        self.gradients.close()

    def _note_updates(self, step: int) -> bool:
        has_stepped = self._watch.poll()
        self.gradients.on_step_done(step, has_stepped)
        self.idle_calls += 1
        if has_stepped:
            self._gaps.append(self.idle_calls)
            self.idle_calls = 0
        return has_stepped

    def _activity(self, has_stepped: bool) -> _Vote:
        return _Vote(has_updated=has_stepped and self._watch.sees_steps, is_idle=not has_stepped)

    def _agrees(self, step: int, has_stepped: bool) -> bool:
        """Votes on whether the snapshot that is due is taken at this call."""
        own = self._activity(has_stepped)
        own.has_gradients = self.gradients.put_off(self._due_since or 0, self._waited)
        own.is_at_last_batch = self._loaders.is_at_last_batch()
        if self._watch.sees_steps:
            stride = self._gaps[0] if len(set(self._gaps)) == 1 else 0
            own.negated_stride, own.negated_calls_to_update = -stride, -max(stride - self.idle_calls, 1)
        outcome = self._vote(own)
        if not outcome.ends_step or outcome.has_gradients or self._waits_for_epoch(bool(outcome.is_at_last_batch)):
            self._waited += outcome.ends_step
            self._next_vote = step + _calls(outcome.negated_calls_to_update)
            return False
        if not self._session.check.awaits_verdict:
            self.stride = _calls(outcome.negated_stride)
        return True

    def _vote(self, own: _Vote) -> _Vote:
        """Returns the outcome of a vote among all ranks.

        A vote also shows whether the ranks have skipped different updates of a DDP model. If so, their replicas are no
        longer equal, and are saved separately from then on.
        """
        own.skips, own.negated_skips = self.gradients.skips, -self.gradients.skips
        outcome = _Vote(*all_reduce(list(vars(own).values()), "max", ARRIVAL_SECONDS))
        if outcome.skips != -outcome.negated_skips:
            self._session.state.keep_copies_apart()
        return outcome

    def _waits_for_epoch(self, is_at_last_batch: bool) -> bool:
        """Returns whether to put the snapshot off because this is an epoch's last batch.

        It never does so twice in a row, since with one batch per epoch every batch is the last.
        """
        self._was_put_off_for_epoch = is_at_last_batch and not self._was_put_off_for_epoch
        return self._was_put_off_for_epoch


def _calls(negated: int) -> int:
    return 1 if negated == -_UNKNOWN else -negated
