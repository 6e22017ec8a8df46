"""Reads and overrides Megatron's settings. Those for checkpoints have moved from its arguments to its run config."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from megatron.training import global_vars

from ..training import replaced

_SECTIONS = ("checkpoint", "train", "validation", "fault_tolerance", "rng", "model")


def setting(name: str) -> Any:
    """Returns the value of the argument `name`, or None. The run config has `load_rng` in place of `no_load_rng`."""
    for owner in _owners():
        if vars(owner).get(name) is not None:
            return vars(owner)[name]
        if name.startswith("no_") and name[3:] in vars(owner):
            return not vars(owner)[name[3:]]
    return None


@contextlib.contextmanager
def overridden(**values: Any) -> Iterator[None]:
    """Changes these settings for the block, wherever this release has them."""
    values.update({name[3:]: not value for name, value in values.items() if name.startswith("no_")})
    with contextlib.ExitStack() as stack:
        for owner in _owners():
            for name in values.keys() & vars(owner).keys():
                stack.enter_context(replaced(owner, name, values[name]))
        yield


def run_config() -> Any:
    """None before release 0.20."""
    return global_vars.get_run_config() if hasattr(global_vars, "get_run_config") else None


def _owners() -> list[Any]:
    """The objects with settings. The first that has a value for one decides."""
    sections = [getattr(run_config(), name, None) for name in _SECTIONS]
    return [*filter(None, sections), global_vars.get_args()]
