"""ddlaunch.PersistentWorkers: keeps a validation loader from shifting the training's random numbers after a resume.

A DataLoader draws a seed from the global generator whenever it starts its workers. Persistent workers start only in
the first pass of a process, so a resumed training would draw one number more than an undisturbed one.
"""
from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from torch.utils.data import DataLoader

from . import random_state, workers
from .instances import instances_of
from .loader import Loader


class PersistentWorkers:
    """Saves the state of a validation loader: whether its persistent workers are running, and its random generators.

        training = ddlaunch.Training("run", model=model, validation=ddlaunch.PersistentWorkers(validation_loader))

    The program goes on using the loader itself. The loader may also be None, or have no persistent workers. If its
    workers were running at the snapshot, a resume starts them at once, with new seeds. A Training prints a hint if it
    finds an existing loader with persistent workers that it was not given.
    """

    def __init__(self, loader: Any) -> None:
        self.loader = loader

    def state_dict(self) -> dict[str, Any]:
        loader = Loader(self.loader)
        return {"are_running": workers.are_running(loader), "generators": loader.generators.capture()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self.load_resized(state)
        Loader(self.loader).generators.restore(state["generators"])

    def load_resized(self, state: dict[str, Any]) -> None:
        """Loads the state at another world size. It only starts the workers, since the saved generators are rank 0's.
        """
        base = Loader(self.loader).base
        if state["are_running"] and _has_unstarted_workers(base):
            with random_state.preserved():
                iter(base)


def find_unnamed(named_loaders: Iterable[Any]) -> Iterator[Any]:
    """Yields the DataLoaders outside `named_loaders` that will draw a global seed to start their persistent workers.

    Loaders are compared by their data sets, because Accelerate and Fabric replace the program's loaders with copies,
    and leave the originals unused.
    """
    named = {id(one.dataset) for outer in map(Loader, named_loaders) for one in (outer, *outer.inner_loaders())}
    for one in instances_of(DataLoader):
        if _has_unstarted_workers(one):
            draws_globally = getattr(one, "generator", None) is None
            if draws_globally and id(one.dataset) not in named:
                yield one


def _has_unstarted_workers(base: Any) -> bool:
    attributes = getattr(base, "__dict__", {})
    return attributes.get("persistent_workers", False) and attributes.get("_iterator") is None
