"""Makes Accelerate's skip_first_batches() work on a wrapper around a loader, such as ddlaunch.Batches.

Accelerate's function builds a new loader from the old one's attributes. That would bypass the wrapper, which could then
no longer count the batches.
"""
from __future__ import annotations

import abc
import functools
import sys
from collections.abc import Callable
from typing import Any


class StandIn(abc.ABC):
    @abc.abstractmethod
    def skip_first_batches(self, count: int) -> Any:
        """Makes the next pass skip `count` batches, and returns the object that the program should iterate over."""


def serve_accelerate() -> None:
    """Patches Accelerate's skip_first_batches(), if Accelerate is imported, to call a StandIn's own method.

    The patched function treats all other loaders as before.
    """
    for name in ("accelerate", "accelerate.accelerator", "accelerate.data_loader"):
        module: Any = sys.modules.get(name)
        original = getattr(module, "skip_first_batches", None)
        if original and not isinstance(original, functools.partial):
            module.skip_first_batches = functools.partial(_skip_first_batches, original)


def _skip_first_batches(original: Callable[..., Any], dataloader: Any, num_batches: int = 0, **more: Any) -> Any:
    if isinstance(dataloader, StandIn):
        return dataloader.skip_first_batches(num_batches)
    return original(dataloader, num_batches, **more)
