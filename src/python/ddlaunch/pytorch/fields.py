"""Defines the public class Fields, which lets snapshots save chosen attributes. This module does not import PyTorch."""
from __future__ import annotations

from collections.abc import MutableMapping
from typing import Any


class Fields:
    """Gives state_dict() and load_state_dict() to some attributes of an object, or to some keys of a dict.

        training = ddlaunch.Training("snapshots", model=model, reader=ddlaunch.Fields(reader, "shard", "position"))

    A snapshot treats the fields like the members of a dict that is passed to Training. So if a field holds a model or a
    scheduler, that object is loaded in place and is not replaced.
    """

    def __init__(self, owner: Any, *names: str) -> None:
        if not names:
            raise TypeError('Fields needs the names to keep, as in Fields(reader, "position")')
        self._owner, self._names = owner, names
        self.state_dict()  # a misspelt name fails here, and not at the first snapshot

    def state_dict(self) -> dict[str, Any]:
        if isinstance(self._owner, MutableMapping):
            return {name: self._owner[name] for name in self._names}
        return {name: getattr(self._owner, name) for name in self._names}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        for name, value in state.items():
            if isinstance(self._owner, MutableMapping):
                self._owner[name] = value
            else:
                setattr(self._owner, name, value)
