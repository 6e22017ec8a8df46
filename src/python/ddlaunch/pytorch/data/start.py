"""Captures and restores the state at the start of a pass over a loader, which determines the batches of that pass."""
from __future__ import annotations

import copy
from typing import Any, TypedDict

from torch.utils.data import DistributedSampler

from . import own_state, random_state, workers
from .loader import PARTS_IN_WORKERS, Loader, has_state, is_of_accelerate, is_of_datasets, is_of_fabric


class PassStart(TypedDict, total=False):
    """The state at the start of a pass. If a key is missing, rewind() does not restore that state.

    `generators`, `epochs` and `states` are indexed by the paths of the loader's parts, such as "loader.sampler".
    """

    random: dict[str, Any]  # The states of the global random generators.
    generators: dict[str, Any]  # The states of the loader's own random generators.
    epochs: dict[str, int]  # The epoch of each part, as set_epoch() has set it or a wrapper has counted it.
    states: dict[str, Any]  # The state_dict() of each sampler and data set that has one.
    sampler: int  # The position of ddlaunch.Sampler.
    workers: list[Any]  # The random state of each persistent worker, if the workers were already running.
    # The workers' random states for each nested loader, or None for a loader whose workers were not running.
    inner_workers: list[Any]
    # Whether torchdata had already created this pass's iterator, which a call of its state_dict() does.
    is_prepared: bool
    loaded: Any  # The state that the program had loaded into a torchdata loader for this pass, or None.


def capture(loader: Loader) -> PassStart:
    start = PassStart(random=random_state.capture(), generators=loader.all_generators.capture(), epochs=epochs(loader))
    start["states"] = {path: copy.deepcopy(part.state_dict()) for path, part in stateful_parts(loader).items()}
    if loader.sampler:
        start["sampler"] = loader.sampler.position
    if loader.is_of_torchdata:
        start["loaded"] = copy.deepcopy(loader.base.next_iter_state)
    if _is_prepared(loader):
        start["is_prepared"] = True
    elif workers.are_running(loader):
        start["workers"] = workers.capture(loader)
    if inner := _persistent_inner_loaders(loader):
        start["inner_workers"] = [workers.capture(one) if workers.are_running(one) else None for one in inner]
    return start


def rewind(loader: Loader, start: PassStart) -> None:
    _make_missing_generators(loader, start)
    for path, epoch in epochs(loader).items():
        if (wanted := start.get("epochs", {}).get(path, epoch)) != epoch:
            _set_epoch(loader.parts[path], wanted)
    if not (start.get("is_prepared") and _is_prepared(loader)):
        _drop_iterator(loader)
    if loader.is_of_torchdata and "loaded" in start:
        loader.base.next_iter_state = copy.deepcopy(start["loaded"])
    _start_workers(loader, start.get("workers"))
    for inner, states in zip(_persistent_inner_loaders(loader), start.get("inner_workers", ())):  # noqa: B905
        _drop_iterator(inner)
        _start_workers(inner, states)
    for path, part in stateful_parts(loader).items():
        if path in start.get("states", {}):
            with own_state.keeping_epochs():
                part.load_state_dict(copy.deepcopy(start["states"][path]))
    if loader.sampler and "sampler" in start:
        loader.sampler.seek(start["sampler"])
    loader.all_generators.restore(start.get("generators", {}))
    if "random" in start:
        random_state.restore(start["random"])


def epochs(loader: Loader) -> dict[str, int]:
    found = {path: _epoch(part) for path, part in loader.parts.items()}
    return {path: epoch for path, epoch in found.items() if isinstance(epoch, int)}


def stateful_parts(loader: Loader) -> dict[str, Any]:
    """Returns the samplers and data sets that have a state_dict(), unless the loader has one that covers them."""
    if any(map(has_state, [*loader.wrappers, loader.base])):
        return {}
    found: dict[str, Any] = {}
    for path, part in loader.parts.items():
        # Skip these kinds: they start each pass anew, but loading their state would make them continue from the end of
        # the previous pass.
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


def _make_missing_generators(loader: Loader, start: PassStart) -> None:
    """Loads one batch if the data set lacks a saved generator, since it may make that for its first sample."""
    missing = start.get("generators", {}).keys() - loader.all_generators.by_path.keys()
    if any(path.startswith(PARTS_IN_WORKERS) for path in missing) and loader.is_indexed() and not loader.has_workers:
        next(iter(loader.base), None)
        loader.look_for_new_generators()


def _is_prepared(loader: Loader) -> bool:
    return getattr(loader.base, "_initial_iter_for_state_dict", False)


def _persistent_inner_loaders(loader: Loader) -> list[Loader]:
    plain = [one for one in loader.inner_loaders() if one.is_standard() and not has_state(one.base)]
    return [one for one in plain if one.base.persistent_workers]


def _start_workers(loader: Loader, states: list[Any] | None) -> None:
    """Starts the persistent workers and gives them their saved random `states`, if they were running in the saved run.

    Otherwise the next pass would start them and draw a seed for them, which the saved pass did not do.
    """
    # An unknown loader with its own state might count the extra iter() below as an epoch.
    can_start = loader.is_standard() or not has_state(loader.base)
    if states is not None and getattr(loader.base, "persistent_workers", False) and can_start:
        iter(loader.base)
        workers.restore(loader, states)


def _drop_iterator(loader: Loader) -> None:
    """Discards the loader's cached iterator, which exists if the program has peeked at a batch since the restart."""
    if loader.is_standard():
        loader.base._iterator = None
        if loader.is_of_torchdata:
            loader.base._initial_iter_for_state_dict = False
