"""Lets code check that the private attributes it uses in a framework exist, since any release may rename them."""
from __future__ import annotations

from typing import Any

from .name_lookup import first_missing
from .state.holder import Unsupported


def require(owner: Any, *names: str) -> None:
    """Raises Unsupported unless the object, class or module `owner` has all `names`, which may be dotted.

        require(trainer, "_run_stage", "fit_loop._combined_loader")

    The error's text completes "snapshots do not support ...". A name whose value is None counts as present.
    """
    if missing := first_missing(owner, names):
        raise Unsupported(missing)
