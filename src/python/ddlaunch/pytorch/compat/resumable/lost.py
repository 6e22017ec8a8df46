"""Reports to the user the variables that a training loop changes, but that snapshots do not restore."""
from __future__ import annotations

from typing import Any

from ...._lines import quoted_names, say, warn
from ...state import NamedState
from .source import Statement


class LostVariables:
    """Finds the loop's variables that a resume would not restore, and collects their names in `names`.

    `given` holds the state objects that were passed to resumable(), and `data` holds its `steps` and `loader`.
    """

    def __init__(self, state: NamedState, given: tuple[Any, ...], data: list[Any]) -> None:
        self.names: list[str] = []
        self._state, self._data = state, data
        parts = [part for one in state.engines for part in (one.module, one.optimizer, one.lr_scheduler)]
        self._known_ids = set(map(id, [*given, *parts]))
        # The ids of the `self` objects of the methods that contain the loops. Their attributes are compared one by one,
        # so the objects are not reported as a whole.
        self._owner_ids: set[int] = set()

    def note_objects(self, statements: list[Statement]) -> None:
        """Records the loops' objects for search() to compare. Call it before the loop changes them."""
        for statement in statements:
            statement.note_objects(lambda: self._restored_ids(statements))

    def search(self, statements: list[Statement], ignored_ids: set[int]) -> None:
        """Reports each changed variable that no snapshot restores, and adds it to `names`.

        An object that is changed in place gets a notice instead of a warning, because most such objects are meters that
        do not affect the training.
        """
        restored = self._restored_ids(statements)
        for statement in statements:
            for name in statement.left_out(restored):
                if name not in self.names:
                    self.names.append(name)
                    warn(f"the loop changes `{name}`, which a snapshot does not bring back")
            in_place = statement.changed_in_place(restored, ignored_ids)
            if changed := [name for name in in_place if name not in self.names]:
                self.names += changed
                say(f"the loop changes {quoted_names(changed)} in place, which a snapshot does not bring back")

    def _restored_ids(self, statements: list[Statement]) -> set[int]:
        restored = [getattr(one, name, None) for one in self._data for name in ("dataset", "sampler", "batch_sampler")]
        restored += [getattr(one, "param_groups", None) for one in self._state.optimizers]
        for model in self._state.models:
            restored += [*model.modules(), *model.parameters(), *model.buffers()]
        self._owner_ids.update(id(statement.owner()) for statement in statements)
        return self._known_ids | set(map(id, restored + self._data)) | self._owner_ids
