"""Finds the files that make up the running program: its own modules, and the settings files that it reads.

The library stores digests of these files with a training, so that a launch after an edit is not mistaken for the same
training. An audit hook, installed when ddlaunch is imported, detects settings files and code that is run without an
import. The hook also notes the files that the program writes. Those count as output, and may change between launches.
"""
from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable
from typing import Any

_SETTINGS_SUFFIXES = (".json", ".yaml", ".yml", ".toml", ".ini", ".cfg", ".conf", ".gin", ".jsonnet")
_MAX_SETTINGS_BYTES = 1 << 20
# _read, _code and _written each hold at most this many paths. A program that opens more files is reading its data.
_MAX_FILES = 2000
_SYSTEM_FOLDERS = ("/proc/", "/sys/", "/etc/", "/dev/")
# Python's standard library and this package are not the program's own code. This package is listed by folder because a
# worker that is forked from the preloader has run some of its files before they appear in sys.modules.
_LIBRARY_FOLDERS = (os.path.dirname(os.__file__) + "/", os.path.dirname(os.path.abspath(__file__)) + "/")
# Matches the names of files and folders that a ddlaunch agent or release 0.3.0 creates. They are not the program's.
_FOREIGN_NAME = re.compile(r"ddlaunch-[0-9a-f]{16}.*|training-[0-9a-f]{16}\.json")
# A folder in TMPDIR whose name has one of these prefixes holds generated files.
_GENERATED_FOLDERS = ("tmp", "torchinductor")

_read: set[str] = set()
_code: set[str] = set()  # The Python files outside installed packages that the program has read or run.
_written: set[str] = set()
_named: set[str] = set()  # The paths that appear in the program's command-line arguments.
_write_listeners: list[Callable[[str], None]] = []  # Holds the listener from the last call of when_written().
_run_listeners: list[Callable[[str], None]] = []  # Holds the listener from the last call of when_run().


def own_modules() -> dict[str, str]:
    """Returns the paths of the program's own modules, keyed by module name.

    Installed packages are left out, except for the package that `python -m` runs.
    """
    main_package = (getattr(sys.modules.get("__main__"), "__package__", None) or "").partition(".")[0]
    files = {name: _file_of(module) for name, module in sys.modules.copy().items()}
    modules = {}
    for name, path in files.items():
        package = name.partition(".")[0]
        if path and package != __package__ and (package == main_package or _is_own(path)):
            modules[name] = path
    others = _code - _written - set(files.values())
    modules.update({name_of_code(path): path for path in others if _is_own(path)})
    return {name: path for name, path in sorted(modules.items()) if os.path.isfile(path)}


def name_of_code(path: str) -> str:
    """Returns a substitute module name for a file that is run by runpy or exec(), or has not been imported yet."""
    return os.path.relpath(path).replace("=", "-")


def watched_code() -> set[str]:
    """Returns the paths of the Python files that were read or run since this module was imported."""
    return _code.copy()


def source_of(path: str) -> str:
    """Returns the text of a source file, or an empty string if the file is a compiled module or cannot be read."""
    try:
        with open(path, encoding="latin-1") as file:
            return "" if path.endswith((".so", ".pyc")) else file.read()
    except OSError:
        return ""


def settings_files() -> list[str]:
    """Returns the paths of the settings files, such as JSON or YAML files, that the program has read so far."""
    present = [path for path in sorted(_read) if _is_own(path) and os.path.isfile(path)]
    return [path for path in present if os.path.getsize(path) <= _MAX_SETTINGS_BYTES]


def written_files() -> list[str]:
    return sorted(_written)


def when_written(named: list[str], listener: Callable[[str], None]) -> None:
    """Calls `listener` whenever the program is about to write a file that could be mistaken for a settings file.

    Such a file has the suffix of a settings file, or is listed in `named`. The listener replaces any earlier listener.
    """
    _named.update(map(os.path.abspath, named))
    _write_listeners[:] = [listener]


def when_run(folders: set[str], listener: Callable[[str], None]) -> None:
    """Calls `listener` when the program first reads or runs one of its own Python files below `folders`.

    The listener replaces any earlier listener.
    """
    starts = tuple(os.path.join(folder, "") for folder in folders)

    def on_code(path: str) -> None:
        if path.startswith(starts) and path not in _written and _is_own(path):
            listener(path)

    _run_listeners[:] = [on_code]


def _file_of(module: Any) -> str:
    """Returns the absolute path of a module's file, or an empty string if it has none.

    getattr() is avoided, because it would make a lazy module import its submodules.
    """
    try:
        path = object.__getattribute__(module, "__dict__").get("__file__")
    except AttributeError:
        return ""
    if not isinstance(path, str):
        return ""
    is_normal = path.startswith("/") and "./" not in path and "//" not in path
    # abspath() is skipped where possible, because it is slow for the thousands of modules of a framework.
    return path if is_normal else os.path.abspath(path)


def is_library(path: str) -> bool:
    """Whether a file belongs to Python, an installed package or ddlaunch."""
    return "/site-packages/" in path or "/dist-packages/" in path or path.startswith(_LIBRARY_FOLDERS)


def _is_own(path: str) -> bool:
    """Whether a file belongs to the program itself, and not to a library, the system, a cache or generated code."""
    if is_library(path) or any(map(_FOREIGN_NAME.fullmatch, path.split(os.sep))):
        return False
    homes = [os.getcwd(), os.path.dirname(_file_of(sys.modules.get("__main__")))]
    homes = [os.path.join(home, "") for home in homes if home not in ("", os.sep)]
    home = max((one for one in homes if path.startswith(one)), key=len, default="")
    if not home and path.startswith(_SYSTEM_FOLDERS):
        return False
    temporary = os.path.join(os.path.abspath(os.environ.get("TMPDIR") or "/tmp"), "")
    is_generated = path.startswith(tuple(temporary + start for start in _GENERATED_FOLDERS))
    if is_generated and len(home) <= len(temporary):
        return False
    return not any(folder.startswith(".") for folder in path[len(home):].split(os.sep)[:-1])


def _note_file(name: Any, is_written: bool) -> None:
    path = os.fsdecode(name)
    if is_written:
        path = os.path.abspath(path)
        if len(_written) < _MAX_FILES:
            _written.add(path)
        for listener in _write_listeners if path in _named or path.endswith(_SETTINGS_SUFFIXES) else ():
            listener(path)
    elif path.endswith(_SETTINGS_SUFFIXES) and len(_read) < _MAX_FILES:
        _read.add(os.path.abspath(path))
    elif path.endswith(".py") and "-packages/" not in path:
        _note_code(os.path.abspath(path))


def _note_code(path: str) -> None:
    if path not in _code and len(_code) < _MAX_FILES:
        _code.add(path)
        for listener in _run_listeners:
            listener(path)


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    """Notes each file that the program opens, renames or executes.

    This audit hook must never raise, because the exception would make the program's own call fail.
    """
    if event in {"open", "os.rename", "exec"}:
        try:
            if event == "open":
                _note_file(arguments[0], is_written=bool(arguments[2] & (os.O_WRONLY | os.O_RDWR)))
            elif event == "exec":  # A module with cached bytecode is run without opening its source file.
                _note_file(arguments[0].co_filename, is_written=False)
            else:
                _note_file(arguments[1], is_written=True)
        # The event may carry a descriptor instead of a path, the working directory may be gone, or Python may be
        # exiting.
        except Exception:
            return


sys.addaudithook(_on_audit_event)
