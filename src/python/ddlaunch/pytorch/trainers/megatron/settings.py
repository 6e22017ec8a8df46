"""Reads and overrides Megatron's settings, which are in its arguments or, in newer releases, in its run config."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from megatron.training import global_vars

from ..training import replaced

_SECTIONS = ("checkpoint", "train", "validation", "fault_tolerance", "rng", "model")


def setting(name: str) -> Any:
    """Returns the value of Megatron's argument `name`, or None.

    For a name such as `no_load_rng`, the run config has the opposite flag, `load_rng`. Its value is returned negated.
    """
    for owner in _owners():
        if vars(owner).get(name) is not None:
            return vars(owner)[name]
        if name.startswith("no_") and name[3:] in vars(owner):
            return not vars(owner)[name[3:]]
    return None


def all_settings() -> list[Any]:
    """Returns the values of all settings. Megatron saves them with its state, and some are classes or functions."""
    return [value for owner in _owners() for value in vars(owner).values()]


@contextlib.contextmanager
def overridden(**values: Any) -> Iterator[None]:
    """Overrides these settings inside the `with` block, in both the arguments and the run config."""
    values.update({name[3:]: not value for name, value in values.items() if name.startswith("no_")})
    with contextlib.ExitStack() as stack:
        for owner in _owners():
            for name in values.keys() & vars(owner).keys():
                stack.enter_context(replaced(owner, name, values[name]))
        yield


def run_config() -> Any:
    """Returns Megatron's run config, or None for releases before 0.20, which have none."""
    return global_vars.get_run_config() if hasattr(global_vars, "get_run_config") else None


def _owners() -> list[Any]:
    """Returns the objects that hold Megatron's settings, in order of precedence."""
    sections = [getattr(run_config(), name, None) for name in _SECTIONS]
    return [*filter(None, sections), global_vars.get_args()]
