"""Captures and restores what decides a pass's batches at its start."""
from __future__ import annotations

import copy
from typing import Any, TypedDict

import torch
from torch.utils.data import DistributedSampler

from . import random_state, workers
from .loader import Loader, has_state, is_of_accelerate, is_of_datasets, is_of_fabric


class PassStart(TypedDict, total=False):
    """rewind() leaves alone what is missing. The keys of the dictionaries are the paths of the loader's parts."""

    random: dict[str, Any]      # the global generators
    generators: dict[str, Any]  # the loader's own
    epochs: dict[str, int]      # what set_epoch() has set, or a wrapper has counted
    states: dict[str, Any]      # the state_dict() of samplers and data sets
    sampler: int                # the position of ddlaunch's Sampler
    workers: list[Any]          # the random states of persistent workers, if they were running already
    inner_workers: list[Any]    # the same for each further loader inside; None: its workers were not running
    is_prepared: bool           # torchdata had made this pass's iterator already, for a call of state_dict()


def capture(loader: Loader, device: torch.device | None) -> PassStart:
    start = PassStart(random=random_state.capture(device), generators=loader.generators.capture(),
                      epochs=epochs(loader))
    start["states"] = {path: copy.deepcopy(part.state_dict()) for path, part in stateful_parts(loader).items()}
    if loader.sampler:
        start["sampler"] = loader.sampler.position
    if _is_prepared(loader):
        start["is_prepared"] = True
    elif workers.are_running(loader):
        start["workers"] = workers.capture(loader)
    if inner := _persistent_inner_loaders(loader):
        start["inner_workers"] = [workers.capture(one) if workers.are_running(one) else None for one in inner]
    return start


def rewind(loader: Loader, start: PassStart, device: torch.device | None) -> None:
    for path, epoch in epochs(loader).items():
        if (wanted := start.get("epochs", {}).get(path, epoch)) != epoch:
            _set_epoch(loader.parts[path], wanted)
    if not (start.get("is_prepared") and _is_prepared(loader)):
        _drop_iterator(loader)
    _start_workers(loader, start.get("workers"))
    for inner, states in zip(_persistent_inner_loaders(loader), start.get("inner_workers", ())):  # noqa: B905
        _drop_iterator(inner)
        _start_workers(inner, states)
    for path, part in stateful_parts(loader).items():
        if path in start.get("states", {}):
            part.load_state_dict(copy.deepcopy(start["states"][path]))
    if loader.sampler and "sampler" in start:
        loader.sampler.seek(start["sampler"])
    loader.generators.restore(start.get("generators", {}))
    if "random" in start:
        random_state.restore(start["random"], device)


def epochs(loader: Loader) -> dict[str, int]:
    found = {path: _epoch(part) for path, part in loader.parts.items()}
    return {path: epoch for path, epoch in found.items() if isinstance(epoch, int)}


def stateful_parts(loader: Loader) -> dict[str, Any]:
    """Returns the samplers and data sets with a state that no loader keeps for them."""
    if any(map(has_state, [*loader.wrappers, loader.base])):
        return {}
    found: dict[str, Any] = {}
    for path, part in loader.parts.items():
        # These begin each pass anew, but would go on from the last pass's end if they were given their state.
        begins_anew = is_of_datasets(part) or isinstance(part, DistributedSampler)
        is_known = any(part is other for other in found.values())
        if path.endswith(("dataset", "sampler")) and not begins_anew and not is_known and has_state(part):
            found[path] = part
    return found


def _epoch(part: Any) -> Any:
    if is_of_accelerate(part):
        return part.iteration
    if is_of_fabric(part):
        return getattr(part, "_num_iter_calls", None)
    return getattr(part, "epoch", None) if hasattr(part, "set_epoch") else None


def _set_epoch(part: Any, epoch: int) -> None:
    if is_of_fabric(part):
        part._num_iter_calls = epoch
    else:
        part.set_epoch(epoch)


def _is_prepared(loader: Loader) -> bool:
    return getattr(loader.base, "_initial_iter_for_state_dict", False)


def _persistent_inner_loaders(loader: Loader) -> list[Loader]:
    plain = [one for one in loader.inner_loaders() if one.is_standard() and not has_state(one.base)]
    return [one for one in plain if one.base.persistent_workers]


def _start_workers(loader: Loader, states: list[Any] | None) -> None:
    """Only the pass that starts persistent workers draws a seed for them."""
    can_start = loader.is_standard() or not has_state(loader.base)  # an unknown loader might count that as an epoch
    if states is not None and getattr(loader.base, "persistent_workers", False) and can_start:
        iter(loader.base)
        workers.restore(loader, states)


def _drop_iterator(loader: Loader) -> None:
    """The program may have started the workers since the restart, to look at a batch."""
    if loader.is_standard():
        loader.base._iterator = None
        if loader.is_of_torchdata:
            loader.base._initial_iter_for_state_dict = False
