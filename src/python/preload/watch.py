"""Hooks standard functions to observe what an import does, such as reading environment variables or files.

The hooks are installed only while the preloader runs an import.
"""
from __future__ import annotations

import _io
import builtins
import marshal
import os
import sys
import time
from _thread import get_ident

from . import TYPE_CHECKING, effects, hazards, inputs, namespace, reason
from .logs import LogWatch
from .packages import GPU_QUESTIONS, ignores_variable, is_harmless

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .inputs import Input
    from .library import Library, Module

NO_FILES = ("/proc/", "/sys/", "/dev/null", "/dev/urandom", "/dev/tty")
FILE_FUNCTIONS = {"look": ("stat", "lstat", "access"), "list": ("listdir", "scandir"), "mkdir": ("mkdir",),
                  "remove": ("remove", "unlink", "rmdir", "truncate")}
FORWARDERS = ("os", "collections.abc", "_collections_abc", "posixpath")


class Spy:
    """Wraps a built-in function, and calls `notice` before it. If `notice` returns a value, that replaces the call.

    A module may keep a reference to the wrapper, so it compares, pickles and binds like the original function.
    """

    def __init__(self, original: Callable, notice: Callable, watch: Watch) -> None:
        vars(self).update(__wrapped__=original, _notice=notice, _watch=watch)

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        answer = self._watch.notice(self._notice, *arguments, **keywords)
        return self.__wrapped__(*arguments, **keywords) if answer is None else answer

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # type: ignore[override]
        return type(self.__wrapped__)

    def __eq__(self, other: object) -> bool:
        return bool(self.__wrapped__ == getattr(other, "__wrapped__", other))

    def __hash__(self) -> int:
        return hash(self.__wrapped__)

    def __repr__(self) -> str:
        return repr(self.__wrapped__)

    def __reduce__(self) -> tuple:
        return next, (iter([self.__wrapped__]),)


class Arguments(list):
    """Replaces sys.argv during an import, and reports each read of the arguments."""

    notice: Any = bool

    def __reduce_ex__(self, _protocol: object) -> tuple:
        return list, (list.copy(self),)


def reading(method: Callable) -> Callable:
    def noticed(self: Arguments, *arguments: Any) -> Any:
        # Reading sys.argv[0] is not reported, since the program's name is the same in all workers.
        if arguments != (0,):
            Arguments.notice()
        return method(self, *arguments)
    return noticed


for method_name in ("__getitem__", "__iter__", "__contains__", "__len__", "__add__", "__repr__", "index", "count",
                    "copy"):
    setattr(Arguments, method_name, reading(getattr(list, method_name)))


def restore(variables: dict, originals: dict[int, Any]) -> None:
    """Replaces our hooks in a module's variables and default arguments with the original objects.

    A module keeps a hook through code such as `from os import getpid` or `def main(argv=sys.argv)`.
    """
    for key, value in list(variables.items()):
        if id(value) in originals:
            variables[key] = originals[id(value)]
        elif type(value) is type(restore) and not originals.keys().isdisjoint(map(id, value.__defaults__ or ())):
            value.__defaults__ = tuple(originals.get(id(one), one) for one in value.__defaults__ or ())


def answer_of_child(function: Callable, arguments: tuple) -> Any:
    """Calls `function` in a forked child process and returns its result, or None if it raises."""
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            os.write(writing, marshal.dumps(function(*arguments)))
        finally:
            os._exit(0)
    os.close(writing)
    with open(reading, "rb") as pipe:
        answer = pipe.read()
    os.waitpid(child, 0)
    return marshal.loads(answer) if answer else None


class Watch:
    def __init__(self, library: Library) -> None:
        self.library = library
        self.thread = get_ident()
        self.active = False
        self.began = time.time()
        self.patched: list[tuple[Any, str, Any, Any]] = []
        # The answers that imports were given when they asked whether a standard stream is a terminal.
        self.terminals: dict[Input, bool] = {}
        # The answers that imports were given about the GPUs, by function name and arguments.
        self.answers: dict[tuple[str, tuple], Any] = {}
        # Each file and folder that the imports have looked at, with its inputs.value() at that time.
        self.files: dict[Input, Any] = {}
        # The random.Random objects that imports have created without a seed. Each worker reseeds them.
        self.unseeded: Any = set()

    @property
    def module(self) -> Module:
        return self.library.stack[-1]

    def is_own_thread(self) -> bool:
        return get_ident() == self.thread

    def unwatched(self, function: Callable, /, *arguments: Any, **keywords: Any) -> Any:
        """Calls one of the preloader's own functions with the hooks disabled.

        If it raises, the import is refused. Our exception must not reach the module, which might catch it as its own.
        """
        self.active = False
        try:
            return function(*arguments, **keywords)
        except Exception as error:
            self.library.refuse(self.library.step[0].name, "cannot be followed: " + reason(error))
        finally:
            self.active = bool(self.library.stack)

    def notice(self, function: Callable, /, *arguments: Any, **keywords: Any) -> Any:
        return self.unwatched(function, *arguments, **keywords) if self.active and self.is_own_thread() else None

    def patch(self, owner: Any, name: str, replacement: Any) -> None:
        self.patched.append((owner, name, vars(owner).get(name), replacement))
        setattr(owner, name, replacement)

    def spy(self, owner: Any, name: str, notice: Callable) -> None:
        self.patch(owner, name, Spy(getattr(owner, name), notice, self))

    def spy_on_method(self, owner: type, name: str, notice: Callable) -> None:
        original = getattr(owner, name)

        def observed(*arguments: Any, **keywords: Any) -> Any:
            answer = self.notice(notice, *arguments, **keywords)
            return original(*arguments, **keywords) if answer is None else answer

        self.patch(owner, name, observed)

    def begin(self) -> None:
        tools, environ = self.library.tools, type(os.environ)
        self.spy_on_method(environ, "__getitem__", self.on_get)
        self.spy_on_method(environ, "__setitem__", self.on_set)
        self.spy_on_method(environ, "__delitem__", self.on_set)
        self.spy_on_method(environ, "__iter__", self.on_native)
        self.spy(os, "getpid", lambda: self.hazard(hazards.PID))
        self.spy(os, "getppid", lambda: self.hazard(hazards.PID))
        self.spy(os, "getcwd", lambda: self.on_read(inputs.DIRECTORY))
        self.spy(os, "urandom", self.on_random)
        self.spy(os, "isatty", self.on_terminal)
        self.spy(os, "get_terminal_size", self.on_terminal_size)
        self.spy(time, "strftime", self.on_clock)
        for number, stream in enumerate((sys.__stdin__, sys.__stdout__, sys.__stderr__)):
            self.spy(stream, "isatty", lambda number=number: self.on_terminal(number))
        if type(sys.argv) is list:
            Arguments.notice = lambda: self.notice(self.on_read, inputs.ARGUMENTS)
            self.patch(sys, "argv", Arguments(sys.argv))
        if tools:
            self.spy(tools["random"], "_urandom", self.on_random)
            self.spy_on_method(tools["random"].Random, "seed", self.on_seed)
        if self.library.effects:
            self.spy_on_method(tools["ctypes"].CDLL, "__init__", self.on_native)
            self.spy_on_method(tools["socket"].socket, "connect", lambda *_: self.hazard(hazards.NETWORK))
            self.spy_on_files()
            self.spy_on_gpus()
            LogWatch(self, tools)

    def spy_on_files(self) -> None:
        for owner in (builtins, sys.modules["io"], _io):
            self.spy(owner, "open", lambda file, mode="r", *_, **__: self.on_file(
                file, "write" if set(mode) & set("wax+") else "read"))
        self.spy(os, "open", lambda path, flags, *_, dir_fd=None, **__: self.on_file(
            path, "write" if flags & (os.O_WRONLY | os.O_RDWR) else "read", dir_fd))
        for kind, names in FILE_FUNCTIONS.items():
            for name in names:
                self.spy(os, name, lambda path=".", *_, dir_fd=None, kind=kind, **__: self.on_file(path, kind, dir_fd))
        for name, kind in (("rename", "remove"), ("replace", "remove"), ("link", "look"), ("symlink", "look")):
            self.spy(os, name, lambda src, dst, *_, kind=kind, **__: self.on_move(src, kind, dst))

    def spy_on_gpus(self) -> None:
        """Hooks PyTorch's functions that query the GPUs. It does nothing until PyTorch has been imported."""
        for module, name in GPU_QUESTIONS if self.library.effects and inputs.loaded_torch() else ():
            function = namespace(sys.modules.get(module)).get(name)
            if function is not None and type(function) is not Spy:
                self.spy(sys.modules[module], name, lambda *arguments, name=name, function=function, **keywords:
                         self.on_question(name, function, (*arguments, *keywords.values())))

    def end(self, modules: list[Module]) -> set[str]:
        """Removes the hooks, including the references to them that `modules` have kept.

        Returns the names of the hooks that a module has replaced with a wrapper of its own. These hooks cannot be
        removed, and from now on only forward their calls.
        """
        # A file that appears during the imports is no part of the program (ddlaunch/_program_files.py).
        vars(os.environ)["_ddlaunch_preloaded_during"] = self.began, time.time()
        wrapped, originals, hooks = set(), {}, self.patched[::-1]
        self.patched, Arguments.notice = [], bool
        for owner, name, original, replacement in hooks:
            originals[id(replacement)] = getattr(replacement, "__wrapped__", original)
            if vars(owner).get(name) is not replacement:
                wrapped.add(name)
            elif original is None:
                delattr(owner, name)
            else:
                setattr(owner, name, original)
        for module in modules:
            restore(namespace(sys.modules.get(module.name)), originals)
        return wrapped

    # ---- Handlers for what the module that is being imported does

    @staticmethod
    def asking_module() -> str:
        frame: Any = sys._getframe()
        while frame:
            name = str(frame.f_globals.get("__name__"))
            if name not in FORWARDERS and not name.startswith(f"{__package__}."):
                return name
            frame = frame.f_back
        return ""

    def log_effects(self) -> None:
        if self.library.effects and self.library.stack:
            self.module.events += self.library.effects.new_events(self.library.modules)

    def log(self, *event: Any) -> None:
        self.log_effects()
        self.module.events.append(event)

    def hazard(self, hazard: str) -> None:
        asker = self.asking_module()
        # psutil's exemption does not apply here, since a psutil.Process() stores the pid on behalf of its caller.
        if asker == "psutil" or not is_harmless(hazard, asker):
            self.library.on_hazard(hazard)

    def on_read(self, key: Input) -> None:
        module = self.module
        if key in self.library.varying or key in self.library.unsteady:
            is_fact = isinstance(key, str) and key not in self.library.varying
            why = "which the program changes" if is_fact else hazards.DIFFERS
            self.library.on_hazard(f"uses {inputs.text(key)}, {why}")
        elif key not in module.reads and key not in inputs.TERMINALS and not (module.standard and isinstance(key, str)):
            module.reads.add(key)
            self.log(effects.READ, key, inputs.value(key))

    def on_get(self, _environment: object, name: Any) -> None:
        if isinstance(name, (str, bytes)):  # noqa: UP038
            key, module = os.fsencode(name), self.asking_module()
            # A list can name the program's own modules, whose variables are settings (ddlaunch/_program_variables.py).
            if self.library.settings.listed:
                reads = vars(os.environ).setdefault("_ddlaunch_preloaded_reads", {})
                reads.setdefault(module, set()).add(os.fsdecode(key))
            if ignores_variable(module, key):
                return
            is_unsteady = key in self.library.varying or key in self.library.unsteady
            if not is_unsteady or not is_harmless(hazards.LISTS_VARIABLES, module):
                self.on_read(key)

    def on_set(self, _environment: object, name: Any, content: Any = None) -> None:
        if isinstance(name, (str, bytes)) and isinstance(content, (str, bytes, type(None))):  # noqa: UP038
            if (key := os.fsencode(name)) in self.library.varying:
                self.on_read(key)
            self.log(effects.CALL, inputs.set_variable, key, None if content is None else os.fsencode(content))

    def on_native(self, *_arguments: Any, **_keywords: Any) -> None:
        """Marks the module as one that may read any variable: it loads compiled code, or iterates over os.environ."""
        if self.library.effects and not self.module.standard and not self.module.native:
            self.module.native = True
            self.log(effects.NATIVE, self.library.effects.native.get())

    def on_random(self, _size: int) -> None:
        """Reports a call of urandom(). One from the module `random` counts as a seed, since NumPy seeds that way."""
        self.library.on_hazard(hazards.RANDOM_SEED if self.asking_module() == "random" else hazards.RANDOM_NAME)

    def on_seed(self, generator: Any, a: object = None, version: int = 2) -> None:
        (self.unseeded.add if a is None else self.unseeded.discard)(generator)

    def on_clock(self, pattern: str, moment: Any = None) -> None:
        """Reports a call of strftime() for the present date as a hazard.

        The year alone is allowed, since it usually serves a copyright line. So is the time of a log record.
        """
        is_now = moment is None or moment[:3] in (time.localtime()[:3], time.gmtime()[:3])
        if is_now and pattern != "%Y" and self.asking_module() != "logging":
            self.library.on_hazard(hazards.CLOCK)

    def on_terminal(self, number: int) -> bool | None:
        if number not in (0, 1, 2):
            return None
        key = inputs.TERMINALS[number]
        self.on_read(key)
        return self.terminals.setdefault(key, key in self.library.changes)

    def on_terminal_size(self, number: int = 1) -> None:
        if self.on_terminal(number):
            self.library.on_hazard(hazards.TERMINAL_SIZE)

    def on_question(self, name: str, function: Callable, arguments: tuple) -> Any:
        if all(type(one) is int for one in arguments) and (name, arguments) not in self.answers:
            self.answers[name, arguments] = answer_of_child(function, arguments)
        if (answer := self.answers.get((name, arguments))) is None:
            self.library.on_hazard("calls CUDA")
        self.log(effects.QUESTION, function, arguments, answer)
        return answer

    def on_move(self, source: Any, kind: str, target: Any) -> None:
        self.on_file(source, kind)
        self.on_file(target, "write")

    def on_file(self, file: Any, kind: str, folder: int | None = None) -> None:
        is_name = isinstance(file, (str, bytes, os.PathLike))  # noqa: UP038
        if not is_name or (path := os.fsdecode(file)).startswith(NO_FILES):
            return
        if folder is not None:
            path = os.path.join(os.readlink(f"/proc/self/fd/{folder}"), path)
        if not path.startswith("/"):
            self.on_read(inputs.DIRECTORY)
        path, module = os.path.abspath(path), self.module
        # Ignore what the module has created itself. Opening a directory for writing is O_TMPFILE, which leaves no file.
        if path.startswith(tuple(module.written)) or (kind == "write" and os.path.isdir(path)):
            return
        if kind in ("write", "remove") and os.path.lexists(path):
            self.library.on_hazard(hazards.WRITES)
        elif kind == "write" or (kind == "mkdir" and self.asking_module() == "tempfile"):
            # A new file is a hazard only if it still exists at the end of the import, which check_files() tests.
            module.written.add(path)
        elif kind == "read" or not self.library.settings.is_library(path):
            module.reads.add((path, kind == "list" and path not in sys.path))

    def check_files(self, module: Module) -> None:
        """Reports the files that the module has left behind, and logs the state of the paths that it has read.

        Call this at the end of the module's import, so that any folders that it creates already exist.
        """
        if any(map(os.path.lexists, module.written)):
            self.library.on_hazard(hazards.WRITES)
        for key in [key for key in module.reads if isinstance(key, tuple)]:
            if key in self.library.unsteady:
                self.on_read(key)
            value = self.files.setdefault(key, inputs.value(key))
            if not self.library.settings.is_library(key[0]):
                module.events.append((effects.READ, key, value))
