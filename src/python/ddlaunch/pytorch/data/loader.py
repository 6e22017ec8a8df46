"""Finds the parts of a program's loader: its wrappers, the DataLoader inside, samplers, data set and generators."""
from __future__ import annotations

import collections
import contextlib
import functools
import inspect
import itertools
import sys
import weakref
from collections.abc import Iterator
from typing import Any

from torch.utils.data import DataLoader, IterableDataset

from ..._sampler import Batches as SamplerBatches
from .. import needed_names
from . import random_state, reachable

_WRAPPED = ("base_dataloader", "loader", "dataloader", "data_loader", "_dataloader", "_loader")
_PARTS = ("dataset", "sampler", "batch_sampler", "collate_fn", "transform")
# The paths of the parts that run in the worker processes, if the loader has any.
PARTS_IN_WORKERS = ("loader.dataset", "loader.collate_fn", "loader.worker_init_fn")
_MAX_DEPTH = 4
_CONTAINERS = (list, tuple, set, dict, collections.OrderedDict, collections.defaultdict, collections.deque)
_MAX_MEMBERS = 32  # A longer container is assumed to hold samples rather than loaders, and is not searched.

_searched_again: weakref.WeakSet[Any] = weakref.WeakSet()


def is_a(value: Any, module: str, name: str) -> bool:
    """Returns whether `value` is an instance of the class `name` in `module`, without importing the module."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def is_of_accelerate(value: Any) -> bool:
    return any(is_a(value, "accelerate.data_loader", name) for name in ("DataLoaderShard", "DataLoaderDispatcher"))


def is_of_fabric(value: Any) -> bool:
    return type(value).__name__ == "_FabricDataLoader"


def is_of_datasets(value: Any) -> bool:
    return is_a(value, "datasets", "IterableDataset")


def has_state(value: Any) -> bool:
    # Accelerate's loaders always have the state methods, but those work only if the wrapped loader has them too.
    if is_of_accelerate(value):
        value = getattr(value, "base_dataloader", None)
    try:
        # state_dict() must be callable without arguments. Some data sets need arguments that only their own loader
        # knows.
        inspect.signature(value.state_dict).bind()
    except (AttributeError, TypeError):
        return False
    except ValueError:  # compiled methods have no signature
        pass
    return hasattr(value, "load_state_dict")


def parts_of(root: Any, path: str) -> dict[str, Any]:
    """Returns `root` and the data sets, samplers, collate functions and transforms below it, by dotted path.

    Snapshots store each part's state under its path.
    """
    parts = {path: root}
    if path.count(".") < _MAX_DEPTH:
        for name in _PARTS:
            if (part := _attributes(root).get(name)) is not None:
                parts.update(parts_of(part, f"{path}.{name}"))
    return parts


def members_of(owner: Any) -> Iterator[tuple[str, Any]]:
    """Yields the name and value of each attribute of `owner`. A short container is replaced by its members."""
    def flattened(name: str, value: Any, depth: int) -> Iterator[tuple[str, Any]]:
        if type(value) not in _CONTAINERS:
            yield name, value
        elif depth and len(value) <= _MAX_MEMBERS:
            for key, item in list(value.items() if isinstance(value, dict) else enumerate(value)):
                yield from flattened(f"{name}[{key!r}]", item, depth - 1)

    with contextlib.suppress(Exception):  # Inspecting the program's objects may raise any exception.
        for name, value in list(_attributes(owner).items()):
            yield from flattened(name, value, depth=2)


class Generators:
    """Finds, saves and restores the random generators that are attributes of a loader's parts.

    It also has the other generators among `below`, which is a result of reachable.objects_below().
    """

    def __init__(self, parts: dict[str, Any], below: dict[str, Any] | None = None) -> None:
        self.by_path: dict[str, Any] = {}
        for path, part in parts.items():
            for name, value in _attributes(part).items():
                if random_state.is_generator(value) and value not in self.by_path.values():
                    self.by_path[f"{path}.{name}"] = value
        known = set(map(id, self.by_path.values()))
        deeper = reachable.generators_among(below or {})
        self.by_path.update({path: one for path, one in deeper.items() if id(one) not in known})

    def capture(self, left_out: tuple[str, ...] = ()) -> dict[str, Any]:
        """Returns the state of each generator whose path begins with none of `left_out`."""
        return {path: random_state.get_state(generator) for path, generator in self.by_path.items()
                if not path.startswith(left_out)}

    def restore(self, states: dict[str, Any]) -> None:
        for path in states.keys() & self.by_path.keys():
            random_state.set_state(self.by_path[path], states[path])

    def branch(self, states: dict[str, Any], progress: int, common: Any = None) -> None:
        """Restores `states`, and then reseeds each generator from its state and `progress`, for a new world size.

        Ranks whose generators had equal states before this call get the same new seed. The generator `common` gets the
        same seed on all ranks.
        """
        seeded = self.capture()
        self.restore(states)
        for path, generator in self.by_path.items():
            stream = 0 if generator is common else random_state.digest(seeded[path])
            random_state.branch_generator(generator, progress, stream)


class Loader:
    """Describes the structure of a program's loader.

    `outer` is the object that the program iterates over, and `base` is the innermost loader inside its wrappers. Both
    can be any iterable.
    """

    def __init__(self, outer: Any) -> None:
        self.outer = self.base = outer
        self.wrappers: list[Any] = []
        while len(self.wrappers) < _MAX_DEPTH and (inner := _wrapped_by(self.base)) is not None:
            self.wrappers.append(self.base)
            self.base = inner
        self.parts = parts_of(self.base, "loader")
        self.parts.update({f"wrapper{depth}": wrapper for depth, wrapper in enumerate(self.wrappers)})
        self.generators = Generators(self.parts)
        self.dataset: Any = self.parts.get("loader.dataset")
        self.batch_sampler: Any = self.parts.get("loader.batch_sampler")
        self.is_stream = isinstance(self.dataset, IterableDataset)
        self.has_workers = bool(getattr(self.base, "num_workers", 0))
        # Whether the order of the batches depends on which worker is faster.
        self.is_unordered = self.has_workers and self.base.num_workers > 1 and not getattr(self.base, "in_order", True)
        self.accelerate: Any = next(filter(is_of_accelerate, [*self.wrappers, self.base]), None)
        self.is_dispatched = is_a(self.accelerate, "accelerate.data_loader", "DataLoaderDispatcher")
        self.is_of_torchdata = is_a(self.base, "torchdata.stateful_dataloader", "StatefulDataLoader")
        # The ddlaunch.Sampler that makes this loader's batches, or None.
        self.sampler: Any = self.batch_sampler._sampler if isinstance(self.batch_sampler, SamplerBatches) else None

    @functools.cached_property
    def objects(self) -> dict[str, Any]:
        return reachable.objects_below(self.parts)

    @functools.cached_property
    def all_generators(self) -> Generators:
        return Generators(self.parts, self.objects)

    def look_for_new_generators(self) -> None:
        """Updates `all_generators` once for each DataLoader, whose data set may make one for its first sample."""
        if issubclass(type(self.base), DataLoader) and self.base not in _searched_again:
            _searched_again.add(self.base)
            vars(self).pop("objects", None)
            vars(self).pop("all_generators", None)

    def length(self) -> int | None:
        return length_of(self.outer)

    def inner_loaders(self) -> list[Loader]:
        """Returns the other DataLoaders that are nested in this loader, such as those in a list of stages."""
        layers = [*self.wrappers, self.base]
        seen, owners, found = set(map(id, layers)), [*layers, self.dataset], []
        for _ in range(_MAX_DEPTH):
            members = {id(one): one for owner in owners for _, one in members_of(owner) if id(one) not in seen}
            seen.update(members)
            found += [Loader(one) for one in members.values() if issubclass(type(one), DataLoader)]
            owners = [one for one in members.values() if hasattr(type(one), "__iter__")][:_MAX_MEMBERS]
        # Treat the object that holds an inner loader as an unknown wrapper, since it may continue an unfinished pass.
        for inner in found:
            inner.wrappers.insert(0, object())
        return list({id(inner.base): inner for inner in found}.values())

    def is_standard(self) -> bool:
        """Whether `base` uses the iteration code of PyTorch or torchdata, in a release whose internals we know."""
        methods = [getattr(type(self.base), name, None) for name in ("__iter__", "_get_iterator")]
        modules = (DataLoader.__module__, "torchdata.stateful_dataloader.stateful_dataloader")
        is_theirs = all(getattr(method, "__module__", None) in modules for method in methods)
        return is_theirs and not needed_names.find_missing(needed_names.LOADERS)

    def has_unknown_wrapper(self) -> bool:
        return not all(is_of_accelerate(one) or is_of_fabric(one) for one in self.wrappers)

    def is_indexed(self) -> bool:
        """Whether each batch of the loader is loaded from exactly one list of indices from its batch sampler."""
        has_indices = self.is_standard() and not self.is_stream and self.batch_sampler is not None
        return has_indices and not self.is_dispatched and self.gives_one_batch_for_each()

    def gives_one_batch_for_each(self) -> bool:
        """Whether `outer` gives one batch for each batch of `base`."""
        if self.is_dispatched and self.accelerate.state.num_processes > 1:
            return False
        if not self.has_unknown_wrapper():
            return True
        return (length := self.length()) is not None and length == length_of(self.base)

    def iterate_with(self, batch_sampler: Any) -> Iterator[Any]:
        """Starts a pass that takes its indices from `batch_sampler` instead of the loader's own batch sampler.

        The sampler is swapped in both for iter() and for the first fetch, since a wrapper may start its loader only
        then.
        """
        with self._using(batch_sampler):
            batches = iter(self.outer)

        def first() -> Iterator[Any]:
            with self._using(batch_sampler):
                found = list(itertools.islice(remaining, 1))
            yield from found

        remaining = iterable(batches)
        return itertools.chain(first(), remaining)

    @contextlib.contextmanager
    def _using(self, batch_sampler: Any) -> Iterator[None]:
        self._set_batch_sampler(batch_sampler)
        try:
            yield
        finally:
            self._set_batch_sampler(self.batch_sampler)

    def _set_batch_sampler(self, batch_sampler: Any) -> None:
        # Write to __dict__, since DataLoader.__setattr__() refuses to change the batch sampler.
        vars(self.base)["batch_sampler"] = batch_sampler
        # With persistent workers, the next pass reuses this iterator, which has its own reference to the sampler.
        if self.base._iterator is not None:
            self.base._iterator._index_sampler = batch_sampler


def iterable(batches: Iterator[Any]) -> Iterator[Any]:
    """Yields the items of `batches` without calling its __iter__().

    A loader that is its own iterator would start over at a second call of __iter__().
    """
    with contextlib.suppress(StopIteration):
        while True:
            yield next(batches)


def _attributes(value: Any) -> dict[str, Any]:
    return getattr(value, "__dict__", {})


def length_of(value: Any) -> int | None:
    try:
        return len(value)
    except (TypeError, NotImplementedError):
        return None


def _wrapped_by(wrapper: Any) -> Any:
    """Returns the loader that `wrapper` holds in an attribute, or None if it holds none or several."""
    found = {}
    for name, value in _attributes(wrapper).items():
        if isinstance(value, DataLoader) or (name in _WRAPPED and hasattr(value, "__iter__")):
            found[id(value)] = value
    return found.popitem()[1] if len(found) == 1 else None
