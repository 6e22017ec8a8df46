"""The names of the environment variables that the program's own code has read.

From the import of this module on, `os.environ` reports each name that is looked up, and who asks. Code that has run
earlier is searched for names instead. A copy of the whole environment is no read. No value passes through here.
"""
from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

_MAX_NAMES = 512  # for each file
# These functions only pass a lookup on. The last one is the preloader's.
_READERS = {"__getitem__", "__contains__", "get", "getenv", "pop", "setdefault", "expandvars", "observed"}
_READERS_MODULES = {"os", "collections.abc", "posixpath", "_ddl_preload.watch"}
_LOOKUP = r"(?:environ\[|environ\.(?:get|pop|setdefault)\(|getenv\()\s*"
_LITERAL_READS = (_LOOKUP + r"""["'](\w+)["'](?!\] *=[^=])""", r"""["'](\w+)["'] (?:not )?in (?:os\.)?environ""")
_INDIRECT_READ = _LOOKUP + r"""[^\s"']|= os\.(?:environ|environ\.get|getenv)\s"""
_TEXT_IN_CAPITALS = r"""["']([A-Z][A-Z0-9_]+)["']"""

_read: dict[str, set[str]] = {}  # the names that each module has asked for, by its __file__
_found_in_source: set[str] = set()
_listed: dict[str, str] = {}  # the very objects that the last iteration over os.environ has yielded
_encode, _decode = os.environ.encodekey, os.environ.decodekey


def names_read_by(modules: dict[str, str], watched: set[str], source_of: Callable[[str], str]) -> list[str]:
    """`modules` has the paths by name. `watched` has the files that this process has run, and not its preloader."""
    unwatched = []
    last_lines = {os.path.abspath(file): line for file, line in _running_at_import.items()}
    for name, path in modules.items():
        if name in _imported_earlier or path in last_lines or path not in watched:
            unwatched.append("".join(source_of(path).splitlines(keepends=True)[:last_lines.get(path)]))
    _search(unwatched)
    seen = [names for file, names in _read.copy().items() if os.path.abspath(file) in modules.values()]
    return sorted(filter(str.isprintable, _found_in_source.union(*seen)))


def _search(sources: list[str]) -> None:
    """Beside a helper such as `setting(name)`, any text in capitals may be a name, and elsewhere a first argument."""
    readers = [one for one in sources if "environ" in one or "getenv" in one]
    with_helper = [one for one in readers if re.search(_INDIRECT_READ, one)]
    for pattern in _LITERAL_READS:
        _found_in_source.update(re.findall(pattern, "".join(readers)))
    if with_helper:
        _found_in_source.update(re.findall(_TEXT_IN_CAPITALS, "".join(with_helper)))
        _found_in_source.update(re.findall(r"\(\s*" + _TEXT_IN_CAPITALS, "".join(sources)))


def _note(key: str, frame: Any) -> None:
    while frame.f_code.co_name in _READERS and frame.f_globals.get("__name__") in _READERS_MODULES:
        frame = frame.f_back
    names = _read.setdefault(str(frame.f_globals.get("__file__")), set())
    is_from_iteration = _listed.get(key) is key and len(key) > 1  # Python has only one object for each letter
    if not is_from_iteration and len(names) < _MAX_NAMES:
        names.add(key)


def _encode_and_note(key: str) -> Any:
    encoded = _encode(key)
    try:
        _note(key, sys._getframe(1))
    except Exception:  # the call has come from C, or Python is shutting down
        return encoded
    return encoded


def _decode_and_note(key: Any) -> str:
    name = _decode(key)
    _listed[name] = name
    return name


def _running_modules() -> dict[str, int]:
    """The line that each of them has reached, by its __file__."""
    lines = {}
    frame: FrameType | None = sys._getframe()
    while frame:
        if frame.f_code.co_name == "<module>":
            lines[str(frame.f_globals.get("__file__"))] = frame.f_lineno
        frame = frame.f_back
    return lines


# torch.compile traces through os.environ, and cannot follow frames. It traces these plain functions instead.
vars(_encode_and_note)["_torchdynamo_inline"] = lambda key: _encode(key)
vars(_decode_and_note)["_torchdynamo_inline"] = lambda key: _decode(key)
_running_at_import = _running_modules()
_imported_earlier = set(sys.modules) - {"__main__", "__mp_main__"}
os.environ.encodekey, os.environ.decodekey = _encode_and_note, _decode_and_note
