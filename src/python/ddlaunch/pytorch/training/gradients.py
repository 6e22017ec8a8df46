"""Detects accumulated gradients that no optimizer step has used yet. A snapshot waits for them, or saves them.

They exist between two steps if one optimizer accumulates while another one, on this or another rank, makes steps.
"""
from __future__ import annotations

import contextlib
import itertools
import weakref
from typing import Any

from ..state import NamedState
from ..state.optimizer import parameters_of, unwrapped
from ..state.tensors import is_dtensor, local_of
from .optimizer_watch import is_compiling

MAX_WAIT = 128  # A snapshot waits at most this many steps for accumulated gradients to be used.


class _Gradients:
    """Tracks whether one optimizer has gradients that it has not used yet.

    `is_alone` says that this is the rank's only optimizer. Nothing else adds to its gradients then, so checking its
    first gradient is enough to know whether all have been used.
    """

    def __init__(self, optimizer: Any, is_alone: bool) -> None:
        self.optimizer, self._is_alone = optimizer, is_alone
        self.hook = unwrapped(optimizer, "optimizer").register_step_post_hook(self._on_step)
        self.last_update = -1  # The training step in which the optimizer last made an update.
        # Whether the program threw away the accumulated gradients before the optimizer's last update.
        self.are_discarded = False
        self._has_stepped = False
        # A weak reference to one of the optimizer's gradients after the last training step in which it made no update.
        # If that gradient is gone at its next update, the program has discarded the accumulated gradients.
        self._carried: Any = None
        self._note_used()

    def on_step_done(self, step: int, has_any_stepped: bool) -> None:
        if self._has_stepped:
            self._has_stepped, self.last_update, self._carried = False, step, None
            self._note_used()
        elif has_any_stepped or self._is_alone:
            self._carried = next((weakref.ref(one.grad) for one in self._with_gradients()), None)

    def are_pending(self, just_updated: set[int]) -> bool:
        """Whether a parameter whose id is not in `just_updated` has got a gradient since the optimizer's last step."""
        for gradient in (one.grad for one in self._with_gradients() if id(one) not in just_updated):
            is_fresh = self._used.get((id(gradient), gradient._version)) is None
            if (is_fresh or self._is_alone) and (gradient.is_sparse or local_of(gradient).any()):
                return is_fresh
        return False

    def _with_gradients(self) -> Any:
        return (one for one in parameters_of(self.optimizer) if one.grad is not None)

    def _note_used(self) -> None:
        gradients = (one.grad for one in itertools.islice(self._with_gradients(), 1 if self._is_alone else None))
        self._used: Any = weakref.WeakValueDictionary({(id(one), one._version): one for one in gradients})

    def _on_step(self, *_: Any) -> None:
        self._has_stepped = True
        if not is_compiling() and self._carried:
            self.are_discarded = not any(one.grad is self._carried() for one in self._with_gradients())


class PendingGradients:
    """Decides whether this rank wants a snapshot to wait until an optimizer has used its accumulated gradients.

    If optimizers take turns, as in a GAN, one of them may always have gradients. So if the program discards an
    optimizer's accumulated gradients anyway, a snapshot waits for only one update of that optimizer. No snapshot waits
    for more than MAX_WAIT steps: it then holds the gradients.
    """

    def __init__(self, optimizers: list[Any], state: NamedState) -> None:
        self._watched: list[_Gradients] = []
        # Whether a wait has reached MAX_WAIT. Snapshots then stop waiting, until one finds no pending gradients.
        self._has_given_up = False
        self.watch(optimizers, state)
        # A hash of the steps in which an optimizer of a DDP model made no update. The ranks compare their hashes.
        self.skips = 0
        parameters = (one for optimizer in optimizers for one in parameters_of(optimizer))
        # DeepSpeed and FSDP accumulate gradients in their own tensors, so `.grad` does not show them.
        self._are_hidden = bool(state.engines) or any(map(is_dtensor, parameters))
        self._step, self._has_stepped = 0, False

    def watch(self, optimizers: list[Any], state: NamedState) -> None:
        """Tracks these optimizers in place of any earlier ones."""
        self.close()
        for optimizer in optimizers:
            # An optimizer wrapper that has not called Optimizer.__init__() cannot register hooks.
            with contextlib.suppress(AttributeError):
                self._watched.append(_Gradients(optimizer, is_alone=len(optimizers) == 1))
        self._of_copies = [one for one in self._watched if state.trains_copies(one.optimizer)]

    @property
    def are_lost(self) -> bool:
        """Whether a snapshot at this step lacks gradients, because FSDP or DeepSpeed keeps them to itself."""
        return self._has_given_up and self._are_hidden and not self._has_stepped

    def capture(self) -> list[list[Any]]:
        """Returns each optimizer's gradients if a snapshot has not waited for their use, and otherwise nothing."""
        return [[one.grad for one in parameters_of(each.optimizer)] for each in self._watched if self._has_given_up]

    def restore(self, saved: list[list[Any]]) -> None:
        for watched, gradients in zip(self._watched, saved):  # noqa: B905 (strict needs Python 3.10)
            for parameter, gradient in zip(parameters_of(watched.optimizer), gradients):  # noqa: B905
                parameter.grad = gradient if gradient is None else gradient.to(parameter.device)

    def on_step_done(self, step: int, has_stepped: bool) -> None:
        """Records the end of a step. `has_stepped` says whether any optimizer or engine of this rank made an update."""
        self._step, self._has_stepped = step, has_stepped
        for gradients in self._watched:
            gradients.on_step_done(step, has_stepped)
        for number, gradients in enumerate(self._of_copies):
            if gradients.last_update != step:
                self.skips = hash((self.skips, step, number)) >> 1

    def put_off(self, due_since: int, waited: int) -> bool:
        """Whether the snapshot that is due should wait. It fell due at step `due_since`, `waited` updates ago."""
        if self._has_stepped and len(self._watched) < 2:
            return False
        updated = {id(parameter) for one in self._watched if one.last_update == self._step
                   for parameter in parameters_of(one.optimizer)}
        awaited = [one for one in self._watched if not (one.are_discarded and one.last_update >= due_since)]
        if not (self._are_hidden and not self._has_stepped) and not any(one.are_pending(updated) for one in awaited):
            self._has_given_up = False
            return False
        self._has_given_up |= waited >= MAX_WAIT
        return not self._has_given_up

    def close(self) -> None:
        self._of_copies = []
        while self._watched:
            self._watched.pop().hook.remove()
