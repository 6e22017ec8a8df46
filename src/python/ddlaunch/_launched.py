"""Makes a restarted Python run the launched text of the program's modules, although their files have been edited.

Reading such a file gives the text that the agent has kept (wire/launched_files.hpp). So imports, runpy, inspect and
tracebacks all see that text under the file's own path. _hook/sitecustomize.py loads this module without the rest of the
package, and only in a round that follows an edit.
"""
from __future__ import annotations

import _io
import builtins
import io
import os
import sys
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from typing import Any

from ._notes import LIST, ask_agent_for_bytes

_texts: dict[str, bytes] = {}  # The launched texts, by the real path of their file.
_names: set[str] = set()  # The last parts of those paths. They spare most calls of open() the search for a real path.
_open = io.open
_path_stats = SourceFileLoader.path_stats


def install() -> None:
    fields = ask_agent_for_bytes(LIST, "launched-texts").split(b"\0")
    for path, text in zip(map(os.fsdecode, fields[0::2]), fields[1::2]):  # noqa: B905
        _texts[os.path.realpath(path)] = text
        _names.update(map(os.path.basename, (path, os.path.realpath(path))))
    if not _texts:
        return
    opener = _Open()
    for module in (builtins, io, _io):
        vars(module)["open"] = opener
    if "tokenize" in sys.modules:
        vars(sys.modules["tokenize"])["_builtin_open"] = opener
    SourceFileLoader.path_stats = _stats_for_cached_code  # type: ignore[method-assign, assignment]
    sys.meta_path.insert(0, _RemovedModules())
    if _text_of(sys.argv[0]) is not None:
        sys.path_hooks.insert(0, _take_over_script)
    os.putenv("DDLAUNCH_RUNS_LAUNCHED_TEXT", "1")  # This tells the C library that the edits do not matter.


def _text_of(file: Any) -> bytes | None:
    path = os.fsdecode(file) if isinstance(file, (str, bytes, os.PathLike)) else ""
    return _texts.get(os.path.realpath(path)) if os.path.basename(path) in _names else None


class _Open:
    """Replaces open(). It is no function, because a function that a class has stored would become a method."""

    def __call__(self, file: Any, mode: str = "r", *arguments: Any, **options: Any) -> Any:
        text = _text_of(file)
        if text is not None and set(mode) <= set("rbt") and len(arguments) < 6:
            options["opener"] = lambda *_: _descriptor_with(text)
        return _open(file, mode, *arguments, **options)


def _descriptor_with(text: bytes) -> int:
    has_memfd = hasattr(os, "memfd_create")
    descriptor = os.memfd_create("launched") if has_memfd else os.open("/dev/shm", os.O_TMPFILE | os.O_RDWR, 0o600)
    os.pwrite(descriptor, text, 0)
    return descriptor


def _stats_for_cached_code(loader: SourceFileLoader, path: str) -> Any:
    """Keeps Python from reading or writing __pycache__ for a launched module. That cache belongs to the edited file."""
    if _text_of(path) is not None:
        raise OSError
    return _path_stats(loader, path)


class _RemovedModules:
    """Finds the launched modules whose files no longer exist."""

    def find_spec(self, name: str, folders: Any = None, _target: Any = None) -> ModuleSpec | None:
        for folder in sys.path if folders is None else folders:
            stem = os.path.join(str(folder), name.rpartition(".")[2])
            for path in (stem + "/__init__.py", stem + ".py"):
                if name not in sys.modules and _text_of(path) is not None and not os.path.exists(path):
                    return spec_from_file_location(name, os.path.abspath(path))
        return None


def _take_over_script(script: str) -> Any:
    """A path hook that makes Python leave the main script to us, since Python would read it without calling open().

    Python asks the path hooks whether the script is an archive. If one accepts it, Python puts its path first in
    sys.path, and calls runpy._run_module_as_main().
    """
    text = _text_of(script)
    if text is None:
        raise ImportError
    sys.path_hooks.remove(_take_over_script)
    import runpy
    original = vars(runpy)["_run_module_as_main"]

    def _run_module_as_main(*_: Any) -> None:
        vars(runpy)["_run_module_as_main"] = original
        sys.path_importer_cache[script] = None  # type: ignore[assignment]
        sys.path[:1] = [] if getattr(sys.flags, "safe_path", False) else [os.path.dirname(os.path.realpath(script))]
        main = vars(sys.modules["__main__"])
        main.update(__file__=script, __cached__=None, __loader__=SourceFileLoader("__main__", script))
        try:
            exec(compile(text, script, "exec", dont_inherit=True), main)
        except BaseException as error:
            error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next  # This leaves out our own frame.
            raise

    vars(runpy)["_run_module_as_main"] = _run_module_as_main
    return _RemovedModules()
