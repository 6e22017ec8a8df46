"""Describes the program's Python packages and folders of data for the check of a resume.

Steps that differ after a resume prove a loss of state only if none of these has changed. The library itself finds the
program's files, the compiled libraries and the GPU (src/state/check/run_setup.hpp).
"""
from __future__ import annotations

import contextlib
import os
import sys
import threading
import weakref
import zlib

from .. import _listed_folders, _program_files
from .._library import library
from .._snapshots import Snapshots


def describe_setup(snapshots: Snapshots) -> None:
    """Reports the version and first file of each imported package, and the folders that the program lists."""
    others = _program_files.own_modules().keys() | getattr(sys, "stdlib_module_names", set())
    for name, module in sys.modules.copy().items():
        if "." not in name and name not in others:
            # A lazy module imports more when it is asked for an attribute, and may be any object.
            with contextlib.suppress(Exception):
                members = object.__getattribute__(module, "__dict__")
                if members["__file__"].endswith(".py"):
                    content = f"{members.get('__version__')} {_checksum(members['__file__'])}"
                    library.ddl_check_describe(snapshots._handle, True, name.encode(), content.encode())

    reference, thread = weakref.ref(snapshots), (os.getpid(), threading.get_ident())

    def describe_folder(name: str, entries: str) -> None:
        # Only the thread that has opened the snapshots may call the library.
        if (opened := reference()) and opened._handle and (os.getpid(), threading.get_ident()) == thread:
            library.ddl_check_describe(opened._handle, False, os.fsencode(name), os.fsencode(entries))

    _listed_folders.describe(describe_folder)


def _checksum(path: str) -> str:
    return str(zlib.crc32(_program_files.source_of(path).encode()))
