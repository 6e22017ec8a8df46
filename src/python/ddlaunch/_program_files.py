"""Finds the files that make up the running program: its own modules, and the other files that it has read.

The library stores digests of these files with a training, so that a launch after an edit is not mistaken for the same
training. An audit hook, installed when this module is imported, notes each file that Python opens or runs.

A file is no part of the program if it is installed, if it lies in one of the places for the system and for caches, or
if the job has generated it.
"""
from __future__ import annotations

import contextlib
import functools
import os
import re
import site
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

from ._listed_folders import on_listing, on_write

# Libraries read the files in these places on their own. docs/reference/snapshots.md has the same list.
_SYSTEM_PLACES = ("/proc", "/sys", "/dev", "/etc", "/run", "/var/run", "/usr/share", "/usr/lib", "~/.cache",
                  "~/.config", "~/.netrc", "~/.gitconfig", "~/.aws", "~/.triton")
_PLACE_VARIABLES = ("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "HF_HOME", "HF_HUB_CACHE", "HF_DATASETS_CACHE", "TORCH_HOME",
                    "TORCHINDUCTOR_CACHE_DIR", "TRITON_CACHE_DIR")
# Matches the names of what Git, an installer, a ddlaunch agent or release 0.3.0 keeps for itself in any folder.
_NAME_OF_A_TOOL = re.compile(r"\.git|.*\.(dist|egg)-info|ddlaunch-[0-9a-f]{16}.*|training-[0-9a-f]{16}\.json")
_BYTECODE_CACHE = f".{sys.implementation.cache_tag}."  # Python puts this into the name of each file in __pycache__.
# At most this many reads, and as many writes, are noted. A program that opens more files is working on its data.
_MAX_FILES = 2000
_MAX_SETTINGS_BYTES = 1 << 20
_FILE_CLOCK_SECONDS = 0.01  # The clock that stamps files lags by up to this much.

_watched_since = time.time()
_read: dict[str, float] = {}  # Maps each file that has been read or run to the time at which that first happened.
_written: set[str] = set()
_searched: set[str] = set()  # The folders in sys.path whose RECORD files have been read.
_installed: set[str] = set()  # The paths that those RECORD files list.
_named: set[str] = set()  # The paths that appear in the program's command-line arguments.
_listeners: list[Callable[[str, bool], None]] = []  # Holds the listener from the last call of when_used().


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
    others = filter(_is_code, _read.copy().keys() - set(files.values()))
    modules.update({name_of_code(path): path for path in others if _is_own(path)})
    return {name: path for name, path in sorted(modules.items()) if os.path.isfile(path)}


def name_of_code(path: str) -> str:
    """Returns a substitute module name for a file that is run by runpy or exec(), or has not been imported yet."""
    return os.path.relpath(path).replace("=", "-")


def source_of(path: str) -> str:
    """Returns the text of a source file, or an empty string if the file is a compiled module or cannot be read."""
    try:
        with open(path, encoding="latin-1") as file:
            return "" if path.endswith((".so", ".pyc")) else file.read()
    except OSError:
        return ""


def settings_files() -> list[str]:
    """Returns the paths of the program's own files of up to 1 MiB that it has read so far, apart from its modules."""
    others = [path for path in sorted(_read) if not _is_code(path)]
    return [path for path in filter(_is_own, others) if _status(path).st_size <= _MAX_SETTINGS_BYTES]


def was_read_after_save(path: str) -> bool:
    """Whether the file was saved while this module was watching, and only then read for the first time."""
    return _watched_since < _status(path).st_mtime < _read.get(path, 0) - _FILE_CLOCK_SECONDS


def written_files() -> list[str]:
    """Returns the files that this process has written, and those that it has read after the job had made them."""
    generated = [path for path in list(_read) if not _is_code(path) and not _is_foreign(path) and _is_generated(path)]
    return sorted(_written.union(generated))


def when_used(named: list[str], listener: Callable[[str, bool], None]) -> None:
    """Calls `listener(path, is_written)` when the program first writes a file, or first runs a module of its own.

    The library compares the files in `named` wherever they lie, so a write to one of them is always reported. The
    listener runs in the thread that uses the file, and replaces any earlier listener.
    """
    _named.update(map(os.path.abspath, named))
    _listeners[:] = [listener]


def is_library(path: str) -> bool:
    """Whether a file belongs to Python, an installed package or ddlaunch."""
    if _is_known_library(path):
        return True
    for folder in _import_folders(tuple(sys.path)):
        if path.startswith(folder) and folder not in _searched:
            _installed.update(_installed_in(folder))
            _searched.add(folder)
    return path in _installed


def _is_known_library(path: str) -> bool:
    return path in _installed or path.startswith(_LIBRARY_FOLDERS)


def _prefixes(places: Iterable[str]) -> tuple[str, ...]:
    """Returns the absolute paths of `places`, each with a final slash, both with and without their symbolic links."""
    return tuple({os.path.join(form(place), "") for place in places for form in (os.path.abspath, os.path.realpath)})


@functools.lru_cache
def _import_folders(search_path: tuple[Any, ...]) -> tuple[str, ...]:
    return _prefixes(entry for entry in search_path if isinstance(entry, str))


def _installed_in(folder: str) -> list[str]:
    """Returns the paths that the RECORD files of the packages in `folder` list."""
    lines = []
    with contextlib.suppress(OSError):
        for package in [name for name in os.listdir(folder) if name.endswith(".dist-info")]:
            with contextlib.suppress(OSError), open(f"{folder}{package}/RECORD", "rb") as record:
                lines += os.fsdecode(record.read()).splitlines()
    # Each line has a path, a hash and a size. A path with a comma stands in quotes.
    return [folder + line.rsplit(",", 2)[0].strip('"') for line in lines if _BYTECODE_CACHE not in line]


def _file_of(module: Any) -> str:
    """Returns the absolute path of a module's file, or an empty string if it has none.

    getattr() is avoided, because it would make a lazy module import its submodules.
    """
    try:
        path = object.__getattribute__(module, "__dict__").get("__file__")
    except AttributeError:
        return ""
    return _absolute(path) if isinstance(path, str) else ""


def _absolute(path: str) -> str:
    """Works like os.path.abspath(), which is slow for the thousands of modules of a framework."""
    is_normal = path.startswith("/") and "./" not in path and "//" not in path
    return path if is_normal else os.path.abspath(path)


def _status(path: str) -> os.stat_result:
    """Works like os.stat(), but returns zeros for a file that is gone, as when another rank has just removed it."""
    try:
        return os.stat(path)
    except OSError:
        return os.stat_result((0,) * os.stat_result.n_sequence_fields)


def _is_code(path: str) -> bool:
    return path.endswith((".py", ".pyc"))


def _is_own(path: str) -> bool:
    """Whether `path` names an existing file of the program itself."""
    return not _is_foreign(path) and path not in _written and os.path.isfile(path) and not _is_generated(path)


def _is_foreign(path: str) -> bool:
    """Whether a file belongs to a library, a tool, the system or a cache.

    A place for the system does not hide a folder of the project that lies within that place.
    """
    # The names come before is_library(), which itself opens files in .dist-info folders.
    if _is_known_library(path) or any(map(_NAME_OF_A_TOOL.fullmatch, path.split(os.sep))) or is_library(path):
        return True
    places = (*_SYSTEM_PLACES, *filter(None, map(os.environ.get, _PLACE_VARIABLES)))
    return _depth_in(places, path) > _depth_in(_project_folders(), path)


def _project_folders() -> tuple[str, ...]:
    """Returns the working directory, the folder of the script, and the folders in PYTHONPATH."""
    script = _file_of(sys.modules.get("__main__"))
    return tuple(filter(None, (os.getcwd(), os.path.dirname(script), *os.environ.get("PYTHONPATH", "").split(":"))))


def _depth_in(places: tuple[str, ...], path: str) -> int:
    """Returns the length of the longest of `places` that holds the file or is the file, or 0 if there is none."""
    return max((len(place) for place in _expanded(places) if f"{path}/".startswith(place)), default=0)


@functools.lru_cache
def _expanded(places: tuple[str, ...]) -> tuple[str, ...]:
    return _prefixes(map(os.path.expanduser, places))


def _is_generated(path: str) -> bool:
    """Whether a file was written after the start of this process, and before the program read it.

    This finds what other ranks, child processes and compiled code have written. A module in the project's folders is an
    exception, because users often edit one while a job is starting.
    """
    # A fork also inherits the modules that its parent, or the preloader, has generated while nothing watched.
    periods = ((_start_of_process(), _read.get(path, _watched_since)), (_start_of_importer, _watched_since),
               vars(os.environ).get("_ddlaunch_preloaded_during", (0, 0)))
    saved_at = _status(path).st_mtime
    is_new = any(start < saved_at <= end for start, end in periods)
    return is_new and not (_is_code(path) and _depth_in(_project_folders(), path) > len("/"))


def _start_of_process() -> float:
    """Returns the time at which this process started, rounded up to a tick of the clock."""
    try:
        with open("/proc/self/stat", "rb") as status:
            ticks = int(status.read().rpartition(b")")[2].split()[19])
    except OSError:
        return _watched_since
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + (ticks + 1) / os.sysconf("SC_CLK_TCK")


def _note_read(path: str) -> None:
    # Modules have no limit, since a program may import one after it has read much data.
    if path not in _read and (len(_read) < _MAX_FILES or _is_code(path)) and not _is_foreign(path):
        _read[path] = time.time()
        for listener in _listeners if _is_code(path) and _is_own(path) else ():
            listener(path, False)


def _note_write(path: str) -> None:
    on_write(path)
    is_compared = path in _read or path in _named
    if path not in _written and (is_compared or (len(_written) < _MAX_FILES and not _is_foreign(path))):
        _written.add(path)
        for listener in _listeners:
            listener(path, True)


def _note(name: Any, note: Callable[[str], None]) -> None:
    path = os.fsdecode(name)
    # Most files that a program opens while it starts are the libraries', so these are passed over quickly. Code that
    # comes from no file has a name such as "<string>".
    if _BYTECODE_CACHE not in path and not _is_known_library(path) and not path.startswith("<"):
        note(_absolute(path))


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    """Notes each file that the program opens, executes, replaces or removes, and each folder that it lists or makes.

    This audit hook must never raise, because the exception would make the program's own call fail.
    """
    if event in {"open", "exec", "os.rename", "os.remove", "os.listdir", "os.scandir", "os.mkdir"}:
        try:
            if event == "open":
                _note(arguments[0], _note_write if arguments[2] & (os.O_WRONLY | os.O_RDWR) else _note_read)
            elif event == "exec":  # A module with cached bytecode is run without opening its source file.
                _note(arguments[0].co_filename, _note_read)
            elif event in {"os.listdir", "os.scandir"}:
                _note(arguments[0] or ".", lambda folder: on_listing(folder, _is_foreign))
            elif event == "os.mkdir":
                _note(arguments[0], on_write)
            # These events have one or two names, and then for each name the descriptor of its folder, or -1.
            elif arguments[-1] < 0:
                for name in arguments[:len(arguments) // 2]:
                    _note(name, _note_write)
        # The event may carry a descriptor instead of a path, the working directory may be gone, or Python may be
        # exiting.
        except Exception:
            return


# These are the folders of Python's standard library, of this package, and the interpreter's own site folders. All that
# lies in a site folder is installed, since conda and the system's package manager may leave no RECORD.
_LIBRARY_FOLDERS = _prefixes([os.path.dirname(os.__file__), os.path.dirname(__file__), *site.getsitepackages(),
                              site.getusersitepackages()])
_start_of_importer = _start_of_process()
sys.addaudithook(_on_audit_event)
