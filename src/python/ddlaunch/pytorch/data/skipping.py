"""Lets Accelerate's skip_first_batches() work on an object that stands in for a loader.

That function builds a new loader from the attributes of the old one, whose batches would not be counted.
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
        """Returns what the program iterates over in the next pass."""


def serve_accelerate() -> None:
    """Wraps the function, if Accelerate is imported. It treats all other loaders as before."""
    for name in ("accelerate", "accelerate.accelerator", "accelerate.data_loader"):
        module: Any = sys.modules.get(name)
        original = getattr(module, "skip_first_batches", None)
        if original and not isinstance(original, functools.partial):
            module.skip_first_batches = functools.partial(_skip_first_batches, original)


def _skip_first_batches(original: Callable[..., Any], dataloader: Any, num_batches: int = 0, **more: Any) -> Any:
    if isinstance(dataloader, StandIn):
        return dataloader.skip_first_batches(num_batches)
    return original(dataloader, num_batches, **more)
