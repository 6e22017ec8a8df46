"""Defers the warnings, log records and exit handlers that a preloaded import produces.

Their effect depends on what the program has set up before the import, such as warning filters and log handlers. So the
preloader only records them, and a forked worker issues them when its program reaches the import.
"""
from __future__ import annotations

import os
import sys
import time

from . import TYPE_CHECKING, namespace
from .effects import CALL

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .watch import Watch


def emit(logger: Any, entry: Any) -> None:
    if logger.isEnabledFor(entry.levelno):
        entry.created, entry.process = time.time(), os.getpid()
        logger.handle(entry)


def warn(explicit: Callable, message: Any, category: type, file: str, line: int, name: str | None) -> None:
    # The warning was aimed at the code that imports the module, so attribute it to the program's import statement.
    if name is None:
        frame: Any = sys._getframe()
        while frame.f_back and frame.f_code.co_filename.startswith("<frozen importlib"):
            frame = frame.f_back
        file, line, name = frame.f_code.co_filename, frame.f_lineno, frame.f_globals.get("__name__")
    explicit(message, category, file, line, name)


class LogWatch:
    def __init__(self, watch: Watch, tools: dict[str, Any]) -> None:
        self.watch, self.logging, self.warnings = watch, tools["logging"], tools["warnings"]
        logger, set_level, self.register = self.logging.Logger, self.logging.Logger.setLevel, tools["atexit"].register
        # Have the fork enable each logger that the import creates. The program may first call logging.config, which
        # disables all existing loggers, and without preloading this logger would not have existed yet.
        watch.spy_on_method(logger, "__init__", lambda new, *_, **__: watch.log(CALL, setattr, new, "disabled", False))
        watch.spy_on_method(logger, "setLevel", lambda one, level: watch.log(CALL, set_level, one, level))
        watch.spy_on_method(logger, "isEnabledFor", self.on_level)
        watch.spy_on_method(logger, "handle", self.on_entry)
        watch.spy(tools["atexit"], "register", self.on_exit_handler)
        watch.spy(self.warnings, "showwarning", self.on_warning)

    def follows_root(self, logger: Any) -> bool:
        """Returns whether the logger leaves its level, filters and handlers entirely to the root logger."""
        while logger.parent and logger.propagate and not (logger.level or logger.disabled or logger.filters):
            if any(type(handler) is not self.logging.NullHandler for handler in logger.handlers):
                return False
            logger = logger.parent
        return logger is self.logging.root and not logger.manager.disable

    def on_level(self, logger: Any, _level: int) -> bool | None:
        return True if self.watch.asking_module() == "logging" and self.follows_root(logger) else None

    def on_entry(self, logger: Any, entry: Any) -> bool | None:
        if not self.follows_root(logger):
            return None
        self.watch.log(CALL, emit, logger, entry)
        return True

    def on_exit_handler(self, function: Callable, /, *arguments: Any, **keywords: Any) -> Callable | None:
        """Defers an atexit.register() call until the program imports the current module in a fork.

        A call from another package is not deferred: that package may register its handler only once for all its
        callers.
        """
        if self.watch.module.standard or self.watch.asking_module().partition(".")[0] != self.watch.module.package:
            return None
        self.watch.log(CALL, lambda: self.register(function, *arguments, **keywords))
        return function

    def on_warning(self, message: Any, category: type, file: str, line: int, *_rest: Any) -> bool:
        frame: Any = sys._getframe()
        while frame and frame.f_code.co_filename != file:
            frame = frame.f_back
        name = frame.f_globals.get("__name__") if frame and namespace(sys.modules.get(
            frame.f_globals.get("__name__"))) is frame.f_globals and frame.f_globals.get("__file__") == file else None
        self.watch.log(CALL, warn, self.warnings.warn_explicit, message, category, file, line, name)
        return True
