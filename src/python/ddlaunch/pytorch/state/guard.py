"""Makes a program wait for a snapshot's background copy before it accesses an optimiser's `state`."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any


def _forwarded(name: str) -> Any:
    """Returns a method that forwards the special method `name`, such as __getitem__, to the guard's __getattr__.

    Python looks special methods up in the class, so they would not reach __getattr__ by themselves.
    """
    return lambda guard, *arguments: guard.__getattr__(name)(*arguments)


class StateGuard:
    """Replaces `optimizer.state` until remove(). Each access calls `wait`, and is then forwarded to the real state."""

    def __init__(self, optimizer: Any, wait: Callable[[], None]) -> None:
        self._optimizer, self._state, self._wait = optimizer, optimizer.state, wait
        optimizer.state = self

    def remove(self) -> None:
        if self._optimizer.state is self:  # The optimizer's load_state_dict() may have replaced the guard already.
            self._optimizer.state = self._state

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._state.__class__

    def __getattr__(self, name: str) -> Any:
        self._wait()
        return getattr(self._state, name)


for _name in ("getitem", "setitem", "delitem", "contains", "iter", "reversed", "len", "eq", "or", "ror", "ior", "repr",
              "reduce_ex"):
    setattr(StateGuard, f"__{_name}__", _forwarded(f"__{_name}__"))
