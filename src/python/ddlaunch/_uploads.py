"""Keeps snapshots out of uploads to the Hugging Face Hub.

The Hub ignores a .gitignore file unless it lies at the root of the upload, and Trainer skips only the names there that
begin with an underscore. But huggingface_hub adds one list of patterns to those of every upload of a folder.
"""
from __future__ import annotations

import contextlib
import importlib
import sys

_KEY = "[0-9a-f]" * 16
# These match the names in wire/snapshot_name.hpp, so they apply to a snapshot directory of any name. In these patterns,
# a star matches slashes too.
_NAMES = ("run[0-9]*-gen[0-9]*-step[0-9]*-of[0-9]*", f"training-{_KEY}.*")
_PATTERNS = [*_NAMES, *(f"*/{name}" for name in _NAMES), "_snapshots/*", "*/_snapshots/*"]


def exclude_snapshots() -> None:
    """Makes this process's uploads skip all snapshots, if the program has imported huggingface_hub."""
    if "huggingface_hub" in sys.modules:
        with contextlib.suppress(ImportError, AttributeError):
            ignored = importlib.import_module("huggingface_hub.utils").DEFAULT_IGNORE_PATTERNS
            ignored += [one for one in _PATTERNS if one not in ignored]
