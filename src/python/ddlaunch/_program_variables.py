"""Collects the names of the environment variables that the program's own code has read.

Importing this module patches `os.environ` to record each name that is looked up, and the file that looks it up. For
code that ran before the import, the source text is searched for names instead. So is a file that copies the whole
environment, since its lookups in the copy cannot be observed. This module never sees the variables' values.
"""
from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

_MAX_NAMES = 512  # At most this many variable names are recorded for each source file.
# These functions only forward a lookup, so the lookup is attributed to their caller. `observed` is in the preloader.
_READERS = {"__getitem__", "__contains__", "get", "getenv", "pop", "setdefault", "expandvars", "observed"}
_READERS_MODULES = {"os", "collections.abc", "posixpath", "_ddl_preload.watch"}
_LOOKUP = r"(?:environ\[|environ\.(?:get|pop|setdefault)\(|getenv\()\s*"
_LITERAL_READS = (_LOOKUP + r"""["'](\w+)["'](?!\] *=[^=])""", r"""["'](\w+)["'] (?:not )?in (?:os\.)?environ""")
_INDIRECT_READ = _LOOKUP + r"""[^\s"']|= os\.(?:environ|environ\.get|getenv)\s"""
_COPY = r"dict\((?:os\.)?environ\)|\*\*(?:os\.)?environ\b(?![.\[])|environ\.copy\(\)"
_READ_OF_COPY = r"""(?:\w\[|\.get\()["']([A-Z][A-Z0-9_]+)["'](?!\] *=[^=])"""
_TEXT_IN_CAPITALS = r"""["']([A-Z][A-Z0-9_]+)["']"""

_read: dict[str, set[str]] = {}  # Maps each module's __file__ to the variable names that it has looked up.
_found_in_source: set[str] = set()
# The string objects that iterating over os.environ has yielded. A lookup with such an object is part of a copy of the
# environment, and is not recorded.
_listed: dict[str, str] = {}
_encode, _decode = os.environ.encodekey, os.environ.decodekey


def names_read_by(modules: dict[str, str], watched: set[str], source_of: Callable[[str], str]) -> list[str]:
    """Returns the sorted names of the environment variables that `modules` have read.

    `modules` maps module names to paths. `watched` holds the files that this process has run itself. Other files may
    have run unobserved in the preloader, so their source text is searched instead.
    """
    unwatched = []
    last_lines = {os.path.abspath(file): line for file, line in _running_at_import.items()}
    for name, path in modules.items():
        if name in _imported_earlier or path in last_lines or path not in watched:
            unwatched.append("".join(source_of(path).splitlines(keepends=True)[:last_lines.get(path)]))
    _search(unwatched)
    for source in map(source_of, modules.values()):
        if "environ" in source and re.search(_COPY, source):
            _found_in_source.update(re.findall(_READ_OF_COPY, source))
    seen = [names for file, names in _read.copy().items() if os.path.abspath(file) in modules.values()]
    return sorted(filter(str.isprintable, _found_in_source.union(*seen)))


def _search(sources: list[str]) -> None:
    """Searches source texts for the names of environment variables, and adds them to _found_in_source.

    If a file reads variables through a helper such as `setting(name)`, every upper-case string in that file counts as a
    name. So does every upper-case string that is the first argument of a call in any of the other files.
    """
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
    # Python shares one object among all equal one-letter strings, so the identity test proves nothing for those.
    is_from_iteration = _listed.get(key) is key and len(key) > 1
    if not is_from_iteration and len(names) < _MAX_NAMES:
        names.add(key)


def _encode_and_note(key: str) -> Any:
    encoded = _encode(key)
    try:
        _note(key, sys._getframe(1))
    except Exception:  # There is no calling frame if the call came from C, and Python may be shutting down.
        return encoded
    return encoded


def _decode_and_note(key: Any) -> str:
    name = _decode(key)
    _listed[name] = name
    return name


def _running_modules() -> dict[str, int]:
    """Maps the __file__ of each module whose top-level code is running to the line that the module has reached."""
    lines = {}
    frame: FrameType | None = sys._getframe()
    while frame:
        if frame.f_code.co_name == "<module>":
            lines[str(frame.f_globals.get("__file__"))] = frame.f_lineno
        frame = frame.f_back
    return lines


# torch.compile traces through os.environ, but cannot trace code that inspects stack frames. This attribute makes it
# trace the original functions instead of the recording wrappers.
vars(_encode_and_note)["_torchdynamo_inline"] = lambda key: _encode(key)
vars(_decode_and_note)["_torchdynamo_inline"] = lambda key: _decode(key)
_running_at_import = _running_modules()
_imported_earlier = set(sys.modules) - {"__main__", "__mp_main__"}
os.environ.encodekey, os.environ.decodekey = _encode_and_note, _decode_and_note
