"""Snapshots for Megatron-LM's pretrain(). Start reading at run.py."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ...state.holder import Unsupported
from ..training import decline
from .run import Run
from .setups import check_release


def pretrain(module: Any, plain: Callable[[], Any]) -> Any:
    """Runs pretrain(), with snapshots if this release of Megatron is supported.

    `module` is megatron.training.training, and `plain` calls its original pretrain().
    """
    try:
        check_release(module)
    except Unsupported as reason:
        decline(str(reason), is_required=False)
        return plain()
    return Run(module).pretrain(plain)
