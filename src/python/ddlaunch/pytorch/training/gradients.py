"""Finds the gradients that one optimizer accumulates while another makes steps. A snapshot would lose them."""
from __future__ import annotations

import contextlib
import weakref
from typing import Any

from ..._lines import warn_once
from ..state.optimizer import parameters_of, unwrapped
from ..state.tensors import local_of
from .optimizer_watch import is_compiling

MAX_WAIT = 128  # steps


class _Gradients:
    """Follows the gradients of one optimizer."""

    def __init__(self, optimizer: Any) -> None:
        self.optimizer = optimizer
        self.hook = unwrapped(optimizer, "optimizer").register_step_post_hook(self._on_step)
        self.idle_steps = 0  # the training's steps since the optimizer's last one
        self.are_discarded = False  # whether the program dropped the accumulated gradients before its last step
        self._has_stepped = False
        self._carried: Any = None  # a weak reference to a gradient that it had after the last step, if it was idle
        self._note_used()

    def on_step_done(self) -> None:
        if self._has_stepped:
            self._has_stepped, self.idle_steps, self._carried = False, 0, None
            self._note_used()
        else:
            self.idle_steps += 1
            self._carried = next((weakref.ref(one.grad) for one in self._with_gradients()), None)

    def are_pending(self, just_updated: set[int]) -> bool:
        """Whether a parameter whose id is not in `just_updated` has got a gradient since the optimizer's last step."""
        gradients = (one.grad for one in self._with_gradients() if id(one) not in just_updated)
        fresh = (one for one in gradients if self._used.get((id(one), one._version)) is None)
        return any(one.is_sparse or local_of(one).any() for one in fresh)

    def _with_gradients(self) -> Any:
        return (one for one in parameters_of(self.optimizer) if one.grad is not None)

    def _note_used(self) -> None:
        gradients = (one.grad for one in self._with_gradients())
        self._used: Any = weakref.WeakValueDictionary({(id(one), one._version): one for one in gradients})

    def _on_step(self, *_: Any) -> None:
        self._has_stepped = True
        if not is_compiling() and self._carried:
            self.are_discarded = not any(one.grad is self._carried() for one in self._with_gradients())


class PendingGradients:
    """Says whether this rank wants a snapshot to wait for an optimizer's step.

    If optimizers take turns, as in a GAN, one of them may always have gradients. So a snapshot waits for only one step
    of an optimizer that discards them, and for MAX_WAIT steps in all."""

    def __init__(self, optimizers: list[Any]) -> None:
        self._watched: list[_Gradients] = []
        self._has_given_up = False  # a wait has reached MAX_WAIT; a snapshot without gradients resets this
        for optimizer in optimizers if len(optimizers) > 1 else ():
            with contextlib.suppress(AttributeError):  # a wrapper that has not initialised its base has no hooks
                self._watched.append(_Gradients(optimizer))

    @property
    def are_possible(self) -> bool:
        return bool(self._watched)

    def on_step_done(self) -> None:
        for gradients in self._watched:
            gradients.on_step_done()

    def put_off(self, waited: int) -> bool:
        """Whether a snapshot that has been due for `waited` steps should wait for another."""
        updated = {id(parameter) for one in self._watched if not one.idle_steps
                   for parameter in parameters_of(one.optimizer)}
        awaited = [one for one in self._watched if not (one.are_discarded and one.idle_steps <= waited)]
        if not any(one.are_pending(updated) for one in awaited):
            self._has_given_up = False
            return False
        if waited >= MAX_WAIT:
            self._has_given_up = True
            warn_once(f"for {MAX_WAIT} steps, some optimiser always had unused gradients; snapshots go on without "
                      "them, so a resume is exact only if the program zeroes them before their use")
        return not self._has_given_up

    def close(self) -> None:
        while self._watched:
            self._watched.pop().hook.remove()
