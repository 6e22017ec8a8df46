"""Runs in a forked worker, and hands out a preloaded module when the program imports it.

Until then the module is not in sys.modules, and its side effects are undone. At the import, the module's log is
replayed in order: what it read is compared with the present values, its side effects are repeated, and the modules that
it imported are handed out too.

If a value differs, the worker exits. It cannot fall back to a real import, since many modules cannot be loaded twice,
and it cannot start over, since the program must not run a line twice.
"""
from __future__ import annotations

import os
import sys
from _thread import RLock

from . import TYPE_CHECKING, effects, hazards, inputs, machinery, packages, place_of
from .namespaces import MISSING, put

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from .inputs import Input
    from .library import Library, Module


class Replay:
    def __init__(self, library: Library, hidden: dict[str, Any]) -> None:
        assert library.effects
        self.library, self.effects, self.objects = library, library.effects, hidden
        self.pending = {name: module for name, module in library.modules.items() if name in hidden}
        self.original = machinery["_find_and_load"]
        self.lock = RLock()
        self.pid = 0
        self.current: Module
        self.handlers: dict[int, Callable] = {
            effects.READ: self.check_input, effects.NATIVE: self.check_native, effects.QUESTION: self.check_answer,
            effects.USES: self.check_uses, effects.PATCH: put, effects.LIST: self.effects.edit,
            effects.ALIAS: self.add_alias, effects.CALL: lambda function, *arguments: function(*arguments)}

    def install(self) -> None:
        self.pid = os.getpid()
        machinery["_find_and_load"] = self.find_and_load

    def find_and_load(self, name: str, import_: Any) -> Any:
        if name in self.pending or name.rpartition(".")[0] in self.pending:
            with self.lock:
                self.offer(name)
        return self.original(name, import_)

    def offer(self, name: str) -> None:
        """Puts the preloaded module `name` into sys.modules, unless a normal import would find a different module."""
        package = name.rpartition(".")[0]
        if package and package not in sys.modules:
            self.offer(package)
        if name not in self.pending or name in sys.modules:
            return
        module, parent = self.pending[name], sys.modules.get(package, MISSING)
        if package:
            is_found = parent is not MISSING and parent is self.objects.get(package, parent)
        else:
            is_found = (module.standard and module.path == sys.path) or module.file == place_of(
                machinery["_find_spec"](name, None))
        if is_found:
            self.reveal(name)

    def reveal(self, name: str) -> None:
        module = self.pending.pop(name)
        sys.modules[name] = self.objects[name]
        for event in module.events:
            self.current = module
            if type(event) is not str:
                self.handlers[event[0]](*event[1:])
            elif sys.modules.get(event, MISSING) is not self.objects.get(event, MISSING):
                self.need(event)
        packages.renew(name, self.objects[name])
        # Move the module to the end, since Python orders sys.modules by the time at which each import finishes.
        sys.modules[name] = sys.modules.pop(name)

    def need(self, name: str) -> None:
        if name not in self.objects:  # The module was loaded at Python's start, and so was never hidden.
            return
        if name not in sys.modules:
            (self.reveal if name in self.pending and self.pending[name].is_orphan else self.offer)(name)
        if name not in sys.modules and name not in self.library.modules:
            self.add_alias(name)
        if sys.modules.get(name, MISSING) is not self.objects[name]:
            self.differ(f"imports {name}, which resolves to a different module in this worker")

    def add_alias(self, name: str) -> None:
        if name in self.objects:
            sys.modules.setdefault(name, self.objects[name])

    def differ(self, why: str) -> NoReturn:
        """Tells the agent why the current module is out of date, and ends the worker.

        If this process is a child of the worker, it kills the worker too, which might not notice its child's exit.
        """
        self.library.settings.append("news", f"!{self.current.name} {why}"[:1000])
        try:
            if os.getpid() != self.pid and os.getsid(self.pid) == os.getsid(0):
                os.kill(self.pid, 9)
        finally:  # Exit even if getsid() or kill() has raised because the worker is already gone.
            os._exit(1)

    def check_input(self, key: Input, value: object) -> None:
        if inputs.value(key) != value:
            self.differ(f"uses {inputs.text(key)}, which has changed")

    def check_native(self, variables: dict[bytes, bytes]) -> None:
        changed = effects.differences(variables, self.effects.native.get()).keys() - self.library.varying
        if key := hazards.variable_of_native_code(changed, self.current.package, self.current.libraries):
            self.differ(f"may use {inputs.text(key)}, which has changed")

    def check_answer(self, function: Callable, arguments: tuple, answer: object) -> None:
        try:
            same = function(*arguments) == answer
        except Exception:
            same = False
        if not same:
            self.differ("would see different GPUs than when it was preloaded")

    def check_uses(self, uses: list[tuple[str, str, dict, dict]]) -> None:
        for name, key, live, copy in uses:
            if key in copy and live.get(key) is not copy[key]:
                self.differ(f"uses {name}.{key}, which the program has replaced")
