"""Remembers the models that DDP has wrapped, since a program may name a model without its wrapper, or drop the wrapper.

This module does not import PyTorch, and keeps no model or wrapper alive.
"""
from __future__ import annotations

import sys
import weakref
from typing import Any

from ._after_import import after_import

_DDP_MODULE = "torch.nn.parallel.distributed"
# Maps each model to a weak reference to its last wrapper, and to whether that wrapper had the group of all ranks.
wrapped: weakref.WeakKeyDictionary[Any, tuple[weakref.ref[Any], bool]] = weakref.WeakKeyDictionary()


def _on_submodule(parent: Any, name: str, child: Any) -> None:
    if name == "module" and child is not None and isinstance(parent, sys.modules[_DDP_MODULE].DistributedDataParallel):
        has_all_ranks = getattr(parent, "process_group", None) is sys.modules["torch.distributed"].group.WORLD
        wrapped[child] = weakref.ref(parent), has_all_ranks


def _install_hook(_name: str) -> None:
    # Releases of PyTorch before 2.0 lack this hook.
    if register := getattr(sys.modules["torch.nn.modules.module"], "register_module_module_registration_hook", None):
        register(_on_submodule)


after_import([_DDP_MODULE], _install_hook)
