"""Runs the preloader's imports, and logs for each module what it reads and does. replay.py uses these logs in a fork.

A *step* is one import by the program, with all that it imports in turn. If a module does something that forks cannot
share, its import is aborted with an exception, and both it and its importers are excluded from preloading. An import
cannot be undone, so this process is then useless for forking. It goes on only to find further modules to exclude, and a
new preloader has to start without them.
"""
from __future__ import annotations

import builtins
import gc
import sys
import time

from . import TYPE_CHECKING, Settings, hazards, inputs, is_standard, machinery, namespace, place_of, reason
from .effects import ALIAS, Effects
from .namespaces import Namespaces
from .packages import is_harmless
from .watch import Watch

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import Any, NoReturn

    from .inputs import Input
    from .record import Choice, Entry

# The standard modules that the preloader itself needs. It needs AUTO_TOOLS only if --preload lists no modules.
TOOLS = ("atexit", "ctypes", "logging", "random", "warnings", "weakref", "_socket")
AUTO_TOOLS = ("ast", "binascii", "socket", "zlib")


class Excluded(BaseException):
    pass


class Module:
    def __init__(self, name: str, file: str, position: int) -> None:
        self.name, self.file, self.package, self.standard = name, file, name.partition(".")[0], is_standard(file)
        self.position = position  # The module's index in Library.step.
        self.path = sys.path[:]
        self.names: tuple[str, ...] = ()  # The names that the module's top-level code uses.
        self.imports: set[str] = set()
        self.reads: set[Input] = set()
        self.written: set[str] = set()
        # The log of what the module has read and done. effects.py lists the kinds of events.
        self.events: list[Any] = []
        self.native = False  # Whether the module may read any environment variable unobserved, as compiled code can.
        # The shared libraries that were mapped during the step that imported this module.
        self.libraries: set[str] = set()
        self.began = time.time(), time.monotonic()
        self.streams = stream_holders()
        # The process's state before the import. It is set only for the module with which the import of a package
        # begins.
        self.state: hazards.ProcessState | None = None
        # Whether the import of this module's parent package has failed after this module was loaded.
        self.is_orphan = False


def stream_holders() -> list[int]:
    return [sys.getrefcount(sys.stdout), sys.getrefcount(sys.stderr)]


class Library:
    def __init__(self, settings: Settings, give_up: Callable[[str], NoReturn],
                 on_loaded: Callable[[str], None]) -> None:
        """`give_up` gets the reason if an import fails and cannot just be excluded, as for a list from --preload.

        `on_loaded` gets the name of each module whose import has ended, successfully or not.
        """
        self.settings, self.give_up, self.on_loaded = settings, give_up, on_loaded
        self.varying = {name if name == inputs.ARGUMENTS else name.encode() for name in settings.varying}
        # The inputs besides `varying` for which the preloader cannot give the current step the value that each worker
        # has.
        self.unsteady: set[Input] = set()
        # The automatic choice of modules. It is None for a list from --preload, and until the record is read.
        self.choice: Choice | None = None
        self.spoilt_by: tuple[str, str] | None = None
        self.watch = Watch(self)
        self.driver = hazards.Driver()
        self.namespaces = Namespaces()
        self.thread_pools = hazards.ThreadPools()
        self.effects: Effects | None = None
        self.tools: dict[str, Any] = {}
        self.visible: set[str] = set()  # The modules that Python has loaded before the program's first line.
        self.stack: list[Module] = []
        self.step: list[Module] = []  # The modules of the current step, in the order in which their imports began.
        self.modules: dict[str, Module] = {}
        self.mapped: set[str] = set()
        # The changed inputs (Entry.changes) of the entry that load_entry() has imported last.
        self.changes: dict[Input, Any] = {}
        self.inner: set[str] = set()  # The modules that this entry's import has loaded in the observed worker.

    def load_site(self) -> None:
        """Imports the user's sitecustomize and the preloader's tools. In automatic mode, it then starts logging
        effects.
        """
        site = sys.modules["site"]
        self.run_step(site.execsitecustomize)
        if site.ENABLE_USER_SITE:
            self.run_step(site.execusercustomize)
        hazards.check_tracers()
        self.visible = set(sys.modules)
        names = TOOLS if self.settings.listed else TOOLS + AUTO_TOOLS
        self.run_step(lambda: self.tools.update({name: __import__(name) for name in names}))
        # Log the names that a package has put into sys.modules without an import, such as collections.abc in Python
        # 3.13.
        for name in sys.modules.keys() - self.visible - self.modules.keys():
            if package := self.modules.get(name.rpartition(".")[0]):
                package.events.insert(0, (ALIAS, name))
        self.watch.unseeded = self.tools["weakref"].WeakSet()
        self.mapped = hazards.mapped_files()
        if not self.settings.listed:
            self.effects = Effects(self.tools["ctypes"], self.tools["warnings"])
            self.namespaces.remember(list(sys.modules))

    def load_listed(self, name: str) -> None:
        try:
            self.run_step(lambda: __import__(name))
        except BaseException as error:
            self.give_up("raises " + reason(error))

    def load_entry(self, entry: Entry, inner: list[Entry]) -> None:
        """Imports a recorded module, with the environment and the sys.path that the program had at that import.

        `inner` are the modules that this import has loaded in the observed worker.
        """
        assert self.choice
        for key in {*self.changes, *entry.changes} - self.varying:
            if isinstance(key, bytes) and self.changes.get(key, 0) != entry.changes.get(key, 0):
                inputs.set_variable(key, entry.changes.get(key, self.settings.environment.get(key)))
        self.changes, self.unsteady = entry.changes, self.choice.unsteady(entry) - self.varying
        self.inner = {one.name for one in inner}
        sys.path[:], sys.argv[:1] = entry.path, entry.argv
        namespace(sys.modules["__main__"]).update({"__file__": entry.main} if entry.main else {})
        try:
            self.run_step(lambda: __import__(entry.name))
        except BaseException as error:
            self.exclude([entry.name], entry.name, "raises " + reason(error))
        if missing := [one.name for one in inner if not one.failed and one.name not in self.modules]:
            self.exclude([entry.name], entry.name, f"imports {missing[0]} only in a worker")

    # ---- Excluding the modules that cannot be preloaded

    def exclude(self, names: Iterable[str], culprit: str, why: str) -> None:
        """Excludes these modules from preloading, along with their submodules and the modules that import them."""
        if not self.choice:
            self.give_up(why)
        excluded = self.choice.record.excluded
        new: set[str] = set()
        while fresh := set(names) - new - excluded.keys():
            new |= fresh
            names = [one.name for one in self.modules.values()
                     if not one.standard and (one.name.rpartition(".")[0] in fresh or one.imports & fresh)]
        excluded.update(dict.fromkeys(new, (culprit, why)))
        self.spoilt_by = self.spoilt_by or (culprit, why)
        if new:
            self.settings.append("excluded", ascii(("excluded", sorted(new), culprit, why)))

    def refuse(self, culprit: str, why: str, more: Iterable[Module] = ()) -> NoReturn:
        """Excludes the modules that are being imported, and aborts their import by raising Excluded.

        The import must not run on, since it might do harm with the preloader's made-up values, such as its rank.
        """
        self.exclude([one.name for one in (*self.stack, *more) if not one.standard], culprit, why)
        raise Excluded

    def on_hazard(self, hazard: str, more: Iterable[Module] = ()) -> None:
        module = self.stack[-1]
        is_allowed = not self.choice and hazard in hazards.ALLOWED_IN_LISTS
        if not (module.standard or is_allowed or is_harmless(hazard, module.name)):
            self.refuse(module.name, hazard, more)

    def check_allowed(self, name: str) -> None:
        if self.choice and name in self.choice.record.excluded:
            self.refuse(*self.choice.record.excluded[name])

    # ---- Running one step of imports

    def run_step(self, function: Callable[[], object]) -> None:
        self.step = []
        step_libraries: set[str] = set()
        originals = {name: machinery[name] for name in ("_load_unlocked", "_find_and_load")}
        self.watch.begin()
        self.watch.patch(builtins, "__import__", self.traced_import(builtins.__import__))
        machinery.update(_load_unlocked=lambda spec: self.load(originals["_load_unlocked"], spec),
                         _find_and_load=self.traced_search(originals["_find_and_load"]))
        if self.effects:
            # Discard the effects since the last step. They imitate the program's own statements, and belong to no
            # module.
            list(self.effects.new_events(sys.modules))
        try:
            function()
        finally:
            machinery.update(originals)
            wrapped = self.watch.end(self.step)
        for module in self.step:
            module.libraries = step_libraries
            if self.choice and (names := wrapped.intersection(module.names)) and not module.standard:
                self.exclude([module.name], module.name, f"replaces {min(names)}")
        if any(not one.standard and (one.native or "mmap" in one.imports or not self.choice) for one in self.step):
            self.check_libraries(step_libraries)
        if self.effects and self.step:
            self.namespaces.note_step(self.step)
        # Hide these objects from the garbage collector. A collection would write to their pages and so copy them into
        # each worker, and collections take a tenth of the imports' time.
        gc.freeze()

    def check_libraries(self, libraries: set[str]) -> None:
        before, self.mapped = self.mapped, hazards.mapped_files()
        libraries |= self.mapped - before
        name = self.step[0].name
        for module in [module for module in self.step if module.native] if self.choice else ():
            if key := hazards.variable_of_native_code(self.unsteady, module.package, libraries):
                self.exclude([module.name], module.name, f"may use {inputs.text(key)}, {hazards.DIFFERS}")
        if self.choice and (other := hazards.replaced_library(libraries, self.choice.record.libraries)):
            self.exclude([one.name for one in self.step if one.native], name, f"uses {other} in a worker")
        if not self.spoilt_by and (why := hazards.why_no_fork(self.settings.varying, self.driver)):
            self.exclude([name], name, why)

    # ---- Hooks in Python's import machinery

    def load(self, original: Callable, spec: Any) -> Any:
        module, loaded = self.watch.unwatched(self.enter, spec) if self.watch.is_own_thread() else None, False
        try:
            if module:
                self.watch.notice(self.check_origin, module, spec)
            result, loaded = original(spec), True
            if module:
                self.watch.notice(self.check_outcome, module)
            return result
        finally:
            if module:
                self.watch.unwatched(self.exit, module, loaded)

    def traced_search(self, original: Callable) -> Callable:
        def find_and_load(name: str, import_: Any) -> Any:
            try:
                return original(name, import_)
            finally:
                self.watch.notice(self.on_import, name)
        return find_and_load

    def traced_import(self, original: Callable) -> Callable:
        def _call_with_frames_removed(name: str, globals: Any = None, locals: Any = None, fromlist: Any = (),
                                      level: int = 0) -> Any:
            """Replaces __import__. Python removes frames of a function with this name from tracebacks."""
            result = original(name, globals, locals, fromlist, level)
            self.watch.notice(self.on_statement, name, globals, fromlist, level, sys._getframe(1).f_code)
            return result
        return _call_with_frames_removed

    def on_statement(self, name: str, variables: Any, parts: Any, level: int, code: Any) -> None:
        if code.co_name == "<module>" and not self.stack[-1].names:
            self.stack[-1].names = code.co_names
        if level:
            package = (variables.get("__package__") or "").rsplit(".", level - 1)[0]
            name = f"{package}.{name}" if name else package
        for imported in (name, *(f"{name}.{part}" for part in parts or ())):
            self.on_import(imported)

    def on_import(self, name: str) -> None:
        module = self.stack[-1]
        if name not in module.imports and name in sys.modules:
            self.check_allowed(name)
            module.imports.add(name)
            module.events.append(name)

    def enter(self, spec: Any) -> Module | None:
        # The module is being loaded a second time, as when cv2 replaces itself with its compiled module.
        if self.stack and spec.name in self.modules:
            self.check_allowed(spec.name)
            self.watch.on_native()
            return None
        self.watch.log_effects()
        module = self.modules[spec.name] = Module(spec.name, place_of(spec), len(self.step))
        outer = next((one for one in reversed(self.stack) if one.state), None)
        if module.file and not module.standard and (outer is None or outer.package != module.package):
            module.state = hazards.ProcessState(module.package, self.driver)
        self.step.append(module)
        self.stack.append(module)
        return module

    def check_origin(self, module: Module, spec: Any) -> None:
        self.check_allowed(module.name)
        if self.choice and module.file and not module.standard:
            if not self.settings.is_library(module.file):
                self.on_hazard("is not an installed module")
            if self.choice.files.get(module.name) != module.file:
                self.on_hazard("was not seen to load in all workers")
            self.check_order(module, self.choice)
        if type(spec.loader).__name__ == "ExtensionFileLoader":
            self.watch.on_native()

    def check_order(self, module: Module, choice: Choice) -> None:
        """Asks for a new preloader if the workers had imported this module earlier, and with another sys.path.

        Its own imports might then find other modules here. The next preloader imports it where the workers did.
        """
        is_earlier = module.name not in self.inner and not choice.is_wanted(module.package)
        if is_earlier and choice.paths.get(module.name, sys.path) != sys.path:
            choice.record.needed.add(module.package)
            self.settings.append("excluded", ascii(("needed", module.package)))
            self.spoilt_by = self.spoilt_by or (module.package, "must be imported earlier")

    def check_outcome(self, module: Module) -> None:
        for key, now, before in zip(inputs.STREAMS, stream_holders(), module.streams):  # noqa: B905
            if now > before:
                self.watch.on_read(key)
        if module.standard:
            return
        # A module that imports torch may create tensors, and so depends on the default dtype. ddlaunch creates none.
        if "torch" in module.imports and module.package not in ("torch", "ddlaunch"):
            self.watch.on_read(inputs.DTYPE)
        if hazards.keeps_time(list(namespace(sys.modules.get(module.name)).values()), *module.began):
            self.on_hazard(hazards.CLOCK)
        self.watch.check_files(module)
        # It is not known which of the package's modules has caused a hazard, so all of them are excluded.
        if module.state:
            own = [one for one in self.step[module.position:] if one.package == module.package]
            for hazard in module.state.hazards(self.thread_pools):
                self.on_hazard(hazard, own)

    def exit(self, module: Module, loaded: bool) -> None:
        self.watch.log_effects()
        self.stack.pop()
        self.on_loaded(module.name)
        outer = self.stack[-1] if self.stack else None
        if not loaded:
            self.on_failure(module, outer)
        if outer:
            outer.streams = [before + now - then
                             for before, now, then in zip(outer.streams, stream_holders(), module.streams)]  # noqa: B905
            self.on_import(module.name)
        if module.name in ("torch", "numpy.random.mtrand"):
            self.watch.spy_on_gpus()
            for state in [one.state for one in self.stack if one.state]:
                state.facts = {**hazards.generator_states(state.package), **state.facts}

    def on_failure(self, module: Module, outer: Module | None) -> None:
        """Drops a module whose import has raised, as Python does, and adds its log to that of its importer `outer`."""
        del self.modules[module.name]
        self.step.remove(module)
        # Remove the failed module from the logs of the modules that it has imported. A later import of it may succeed,
        # and they must not appear to depend on that.
        for inner in self.step[module.position:]:
            inner.imports.discard(module.name)
            inner.events = [event for event in inner.events if event != module.name]
            inner.is_orphan |= inner.name.startswith(module.name + ".")
        if outer:
            outer.imports |= module.imports - {module.name}
            outer.events += [event for event in module.events if event != module.name]
            outer.native |= module.native

    def undo(self) -> dict[str, Any]:
        """Makes the process look as if Python had just started. Returns the modules removed from sys.modules."""
        assert self.effects
        self.effects.undo()
        namespace(sys.modules["__main__"]).pop("__file__", None)
        return self.namespaces.undo(self.visible)
