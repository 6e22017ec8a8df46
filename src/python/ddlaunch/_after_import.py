"""Calls a function right after one of some modules has been loaded.

_hook/sitecustomize.py loads this module without the rest of the package.
"""
from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Collection
from importlib.machinery import ModuleSpec
from typing import Any


def after_import(names: Collection[str], notify: Callable[[str], None]) -> None:
    """Calls `notify` with each of the module `names`: now if the module is loaded, and otherwise after its import."""
    loaded = [name for name in names if sys.modules.get(name) is not None]
    if missing := set(names).difference(loaded):
        sys.meta_path.insert(0, _Finder(missing, notify))
    for name in loaded:
        notify(name)


class _Finder:
    """Wraps a method of a module's usual loader, since a new loader would confuse the preloader and other hooks."""

    def __init__(self, names: set[str], notify: Callable[[str], None]) -> None:
        self._names, self._notify = names, notify
        # The modules that are being searched for. find_spec() asks all finders, including itself, and must not recurse.
        self._searched: set[str] = set()

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name not in self._names or name in self._searched:
            return None
        self._searched.add(name)
        try:
            specs = (finder.find_spec(name, path, target) for finder in sys.meta_path if hasattr(finder, "find_spec"))
            spec = next(filter(None, specs), None)
        finally:
            self._searched.remove(name)
        if spec:
            # If the loader cannot be wrapped, the import goes on without the call.
            with contextlib.suppress(AttributeError):
                self._wrap(spec.loader)
        return spec

    def _wrap(self, loader: Any) -> None:
        plain = loader.exec_module

        def exec_module(module: Any) -> None:
            plain(module)
            if module.__name__ in self._names:  # One loader may serve many modules, as that of a zip archive does.
                self._notify(module.__name__)

        loader.exec_module = exec_module
