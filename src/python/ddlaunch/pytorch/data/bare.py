"""Keeps the position in a StatefulDataLoader that a Training was given without ddlaunch.Batches.

torchdata's own state lacks the workers' random numbers and the samples in a shuffle buffer. A loader that may have
either is therefore read through a Batches, whose state the snapshots hold in place of the loader's.
"""
from __future__ import annotations

from typing import Any

from .batches import Batches
from .loader import Loader
from .position import Pass, Position, describe
from .start import PassStart

# Accelerate's loader hides the usual attribute `__class__` behind a property.
_set_class = vars(object)["__class__"].__set__


class HiddenBatches(Batches):
    """Makes iter(`loader`) return the iterator of this object, until detach() is called."""

    _original: Any = None

    def __init__(self, loader: Any) -> None:
        if (earlier := state_owner(loader)) is not loader:  # An earlier Training has not been closed.
            earlier.detach()
        kind = type(loader)
        # The twin shares all attributes with the loader, so the loader's own state_dict() stays right.
        twin = object.__new__(kind)
        twin.__dict__ = vars(loader)
        super().__init__(twin)
        self._original = loader
        members = {"__iter__": lambda _: iter(self), "__module__": kind.__module__, "hidden_batches": self}
        _set_class(loader, type(kind.__name__, (kind,), members))

    def detach(self) -> None:
        if state_owner(self._original) is self:
            kind: Any = type(self._original)
            _set_class(self._original, type(self.loader))
            # A class lives until garbage is collected, and these members would keep the loader's workers alive.
            del kind.__iter__, kind.hidden_batches

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if "position" not in state:  # Releases before 0.7.0 stored the loader's own state.
            position = Position(batch=0, start=PassStart(epochs={}), layout=describe(Loader(self.loader)), loader=state)
            state = {"epoch": 0, "is_in_pass": True, "position": position, "looks": 0}
        super().load_state_dict(state)

    def _on_pass_without_gradients(self) -> None:
        """The program does not use the count of epochs, so it needs no warning."""

    def _takes_up(self, current: Pass) -> bool:
        """A plain loader lets a pass go on after another has begun, so this must too."""
        if not self._is_just_loaded:
            self._pass = current
        return self._pass is current


def state_owner(value: Any) -> Any:
    """Returns the object whose state_dict() a snapshot holds for `value`."""
    return vars(type(value)).get("hidden_batches", value)
