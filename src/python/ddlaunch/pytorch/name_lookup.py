"""Checks that a framework's object, class or module has certain attributes, and describes any that is missing.

This module does not import any framework.
"""
from __future__ import annotations

import dis
import functools
import sys
import types
from collections.abc import Iterable
from typing import Any

_MISSING = object()


def first_missing(owner: Any, names: Iterable[str]) -> str | None:
    """Returns a text such as "torch 3.0.0, whose Module has no _buffers", or None if `owner` has all dotted `names`.

    For a class, an instance attribute counts as present if the module of the class or of a base assigns it."""
    for name in names:
        parent = owner
        for part in name.split("."):
            child = getattr(parent, part, _MISSING)
            if child is _MISSING:
                if isinstance(parent, type) and any(_is_assigned_in(one.__module__, part) for one in parent.__mro__):
                    break
                return _describe_absence(owner if parent is None else parent, part)
            parent = child
    return None


@functools.lru_cache(maxsize=256)
def _is_assigned_in(module: str, name: str) -> bool:
    """Whether the module's code assigns an attribute or a variable called `name` anywhere.

    The code is loaded from the module's file, since other libraries may have replaced the methods in memory.
    """
    try:
        code = _code_of(module)
    # If the module's loader cannot supply the code, assume that the name exists, so that the job keeps its snapshots.
    except (AttributeError, ImportError, OSError):
        return True
    return code is not None and _assigns(code, name)


@functools.lru_cache(maxsize=8)
def _code_of(module: str) -> Any:
    """Returns the code object of an imported module, or None if the module is not written in Python."""
    spec = getattr(sys.modules.get(module), "__spec__", None)
    return spec.loader.get_code(spec.name) if spec and spec.has_location else None


def _assigns(code: types.CodeType, name: str) -> bool:
    if name in code.co_consts:  # the string may be an argument of setattr()
        return True
    instructions = dis.get_instructions(code) if name in code.co_names else ()
    if any(one.opname in ("STORE_ATTR", "STORE_NAME") and one.argval == name for one in instructions):
        return True
    return any(_assigns(inner, name) for inner in code.co_consts if isinstance(inner, types.CodeType))


def _describe_absence(owner: Any, name: str) -> str:
    """Returns a text such as "torch 3.0.0, whose Module has no _buffers" for the missing attribute `name`.

    A program may have subclassed the framework's class, so the text names the first base from a package with a version.
    """
    if isinstance(owner, types.ModuleType):
        places = [(owner.__name__, owner.__name__)]
    else:
        kinds = (owner if isinstance(owner, type) else type(owner)).__mro__
        places = [(kind.__module__, kind.__name__) for kind in kinds]
    for module, place in places:
        if release := _release_of(module):
            return f"{release}, whose {place} has no {name}"
    module, place = places[0]
    return f"this version of {module.partition('.')[0]}, whose {place} has no {name}"


def _release_of(module: str) -> str | None:
    """Returns the name and version of the package that contains `module`, such as "torch 2.9.0", or None.

    Subpackages are tried too, since a namespace package such as `megatron` has no version of its own.
    """
    parts = module.split(".")
    for length in range(1, len(parts) + 1):
        package = ".".join(parts[:length])
        version = getattr(sys.modules.get(package), "__version__", None)
        if version and package != "__main__":
            return f"{package} {version}"
    return None
