"""Checks that a framework still has the private names that snapshots use. Any release may rename them."""
from __future__ import annotations

import sys
import types
from typing import Any

from .state.holder import Unsupported

_MISSING = object()


def require(owner: Any, *names: str) -> None:
    """Raises Unsupported unless the object, class or module `owner` has all `names`, which may be dotted.

        require(trainer, "_run_stage", "fit_loop._combined_loader")

    The error's text fits behind "snapshots do not support ". A name whose value is None counts as present.
    """
    for name in names:
        parent = owner
        for part in name.split("."):
            child = getattr(parent, part, _MISSING)
            if child is _MISSING:
                raise Unsupported(_describe_absence(owner if parent is None else parent, part))
            parent = child


def _describe_absence(owner: Any, name: str) -> str:
    """A program may have subclassed the framework's class, so the first base from a versioned package is named."""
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
    """Returns a text such as "torch 2.9.0". A namespace such as `megatron` has its version in a package below it."""
    parts = module.split(".")
    for length in range(1, len(parts) + 1):
        package = ".".join(parts[:length])
        version = getattr(sys.modules.get(package), "__version__", None)
        if version and package != "__main__":
            return f"{package} {version}"
    return None
