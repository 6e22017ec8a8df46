"""Makes Accelerate's skip_first_batches() work on ddlaunch.Batches.

Accelerate's function builds a new loader from the old one's attributes. That would bypass the wrapper, which could then
no longer count the batches.
"""
from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from typing import Any


def serve_accelerate(wrapper: type) -> None:
    """Patches Accelerate's skip_first_batches(), if Accelerate is imported, to call the method of a `wrapper`.

    The patched function treats all other loaders as before.
    """
    for name in ("accelerate", "accelerate.accelerator", "accelerate.data_loader"):
        module: Any = sys.modules.get(name)
        original = getattr(module, "skip_first_batches", None)
        if original and not isinstance(original, functools.partial):
            module.skip_first_batches = functools.partial(_skip_first_batches, wrapper, original)


def _skip_first_batches(wrapper: Any, original: Callable[..., Any], dataloader: Any, num_batches: int = 0,
                        **more: Any) -> Any:
    if isinstance(dataloader, wrapper):
        return dataloader.skip_first_batches(num_batches)
    return original(dataloader, num_batches, **more)
