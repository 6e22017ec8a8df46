"""Lists the program's files and Python packages for the check of a resume.

Steps that differ after a resume prove a loss of state only if none of these has changed. The library itself finds the
compiled libraries and the GPU (src/state/check/run_setup.hpp).
"""
from __future__ import annotations

import contextlib
import sys
import zlib
from collections.abc import Iterator
from typing import NamedTuple

from .. import _program_files


class SetupItem(NamedTuple):
    is_library: bool
    name: str
    content: str


def setup_items() -> Iterator[SetupItem]:
    """Yields the program's own modules, and the version and first file of each imported package."""
    own = _program_files.own_modules()
    for name, path in own.items():
        yield SetupItem(False, name, _checksum(path))
    for path in set(_program_files.settings_files()) - set(_program_files.written_files()):
        yield SetupItem(False, path, _checksum(path))
    others = own.keys() | getattr(sys, "stdlib_module_names", set())
    for name, module in sys.modules.copy().items():
        if "." not in name and name not in others:
            # A lazy module imports more when it is asked for an attribute, and may be any object.
            with contextlib.suppress(Exception):
                members = object.__getattribute__(module, "__dict__")
                if members["__file__"].endswith(".py"):
                    yield SetupItem(True, name, f"{members.get('__version__')} {_checksum(members['__file__'])}")


def _checksum(path: str) -> str:
    return str(zlib.crc32(_program_files.source_of(path).encode()))
