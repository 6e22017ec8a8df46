"""Collects the names of the environment variables that the program's own code has read.

Importing this module patches `os.environ` to record each name that is looked up, and the file that looks it up. Earlier
lookups are unknown, and so are those in a copy of the environment. This module never sees the variables' values.
"""
from __future__ import annotations

import os
import sys
from typing import Any

_MAX_NAMES = 512  # At most this many variable names are recorded for each source file.
# These functions only forward a lookup, so the lookup is attributed to their caller. `observed` is in the preloader.
_READERS = {"__getitem__", "__contains__", "get", "getenv", "pop", "setdefault", "expandvars", "observed"}
_READERS_MODULES = {"os", "collections.abc", "posixpath", "_ddl_preload.watch"}

_read: dict[str, set[str]] = {}  # Maps each module's __file__ to the variable names that it has looked up.
# The string objects that iterating over os.environ has yielded. A lookup with such an object is part of a copy of the
# environment, and is not recorded.
_listed: dict[str, str] = {}
_encode, _decode = os.environ.encodekey, os.environ.decodekey


def names_read_by(modules: dict[str, str]) -> list[str]:
    """Returns the sorted names of the environment variables that `modules` have read. It maps module names to paths."""
    seen = [names for file, names in _read.copy().items() if os.path.abspath(file) in modules.values()]
    # The preloader leaves here what each module has read while it imported the list of --preload (preload/watch.py).
    preloaded = vars(os.environ).get("_ddlaunch_preloaded_reads", {})
    seen += [preloaded[module] for module in preloaded.keys() & modules.keys()]
    return sorted(filter(str.isprintable, set().union(*seen)))


def _note(key: str, frame: Any) -> None:
    while frame.f_code.co_name in _READERS and frame.f_globals.get("__name__") in _READERS_MODULES:
        frame = frame.f_back
    names = _read.setdefault(str(frame.f_globals.get("__file__") or frame.f_code.co_filename), set())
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


# torch.compile traces through os.environ, but cannot trace code that inspects stack frames. This attribute makes it
# trace the original functions instead of the recording wrappers.
vars(_encode_and_note)["_torchdynamo_inline"] = lambda key: _encode(key)
vars(_decode_and_note)["_torchdynamo_inline"] = lambda key: _decode(key)
os.environ.encodekey, os.environ.decodekey = _encode_and_note, _decode_and_note
