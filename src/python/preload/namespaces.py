"""Notices when an import replaces a variable of another module, as in `torch.load = patched`, and can undo that."""
from __future__ import annotations

import sys
from _operator import is_

from . import TYPE_CHECKING, namespace
from .effects import PATCH, USES

if TYPE_CHECKING:
    from collections.abc import Container, Iterable
    from typing import Any

    from .library import Module

MISSING = object()
# These variables are not compared here, because they are tracked separately, in inputs.py, effects.py and logs.py.
NOT_COMPARED = {"sys": {"argv", "path", "meta_path", "path_hooks", "stdout", "stderr"},
                "warnings": {"filters", "showwarning"}}


class Namespaces:
    """Keeps a copy of each module's variables, to find those that a later import replaces.

    Only public names are tracked, since private ones are normally changed by the module itself.
    """

    def __init__(self) -> None:
        self.copies: dict[str, tuple[dict, dict]] = {}
        # A copy of sys.modules after the last step. After undo(), it has the hidden modules that a fork hands out.
        self.objects: dict[str, Any] = {}
        # For each replaced variable, this has the dicts that hold it, its name and its earlier value, for undo().
        self.former: list[tuple[tuple[dict, ...], str, Any]] = []

    def remember(self, names: Iterable[str]) -> None:
        for name in names:
            live = namespace(sys.modules.get(name))
            # Keep no reference to the variables of __main__: the program's files must get closed when Python exits.
            if live and live.get("__name__") != "__main__":
                self.copies[name] = live, live.copy()

    def note_step(self, step: list[Module]) -> None:
        """Logs which variables of earlier modules the modules of `step` use, and which they have replaced."""
        for module in [module for module in step if not module.standard]:
            names = set(module.names)
            reached = {*module.imports, *(f"{name}.{key}" for name in module.imports for key in names)}
            if uses := [(name, key, *self.copies[name]) for name in reached & self.copies.keys()
                        for key in self.copies[name][1].keys() & names
                        if key[:1] != "_" and key not in NOT_COMPARED.get(name, ())]:
                module.events.append((USES, uses))
        for name, (live, copy) in self.copies.items():
            if len(live) != len(copy) or not all(map(is_, live.values(), copy.values())):
                for key, new in live.copy().items():
                    if (old := copy.get(key, MISSING)) is not new and key not in NOT_COMPARED.get(name, ()):
                        self.note_change(step, name, key, old, new)
                copy.clear()
                copy.update(live)
        # An import may replace an entry of sys.modules itself, as when transformers executes its package a second time.
        for name, old in self.objects.items():
            if (new := sys.modules.get(name, old)) is not old:
                self.note_patch(step[0], (sys.modules, self.objects), name, old, new)
                self.remember([name])
        self.objects.update(sys.modules)
        self.remember(module.name for module in step)

    def note_change(self, step: list[Module], name: str, key: str, old: Any, new: Any) -> None:
        """Attributes the change of the variable `key` in the module `name` to a module of this step.

        A module that sets another module's data has the variable's name in its code. If none has, the module `name` is
        assumed to have changed its own data, and that is not logged. Changed functions and tempfile's settings always
        are.
        """
        if submodule := next((module for module in step if module.name == f"{name}.{key}"), None):
            self.note_patch(submodule, self.copies[name], key, old, new)
        elif isinstance(key, str) and not key.startswith("_"):
            users = [module for module in step if key in module.names]
            if users or callable(new) or name == "tempfile":
                self.note_patch(users[0] if len(users) == 1 else step[0], self.copies[name], key, old, new)

    def note_patch(self, module: Module, spaces: tuple[dict, ...], key: str, old: Any, new: Any) -> None:
        self.former.append((spaces, key, old))
        module.events.append((PATCH, spaces, key, new))

    def undo(self, visible: Container[str]) -> dict[str, Any]:
        for spaces, key, old in reversed(self.former):
            put(spaces, key, old)
        self.objects.clear()
        self.objects.update({name: sys.modules.pop(name) for name in list(sys.modules) if name not in visible})
        return self.objects


def put(spaces: tuple[dict, ...], key: str, value: Any) -> None:
    for variables in spaces:
        if value is MISSING:
            variables.pop(key, None)
        else:
            variables[key] = value
