"""Finds the parts of a program's loader: its wrappers, the DataLoader inside, samplers, data set and generators."""
from __future__ import annotations

import collections
import contextlib
import inspect
import itertools
import sys
from collections.abc import Iterator
from typing import Any

from torch.utils.data import DataLoader, IterableDataset

from ..._sampler import Batches as SamplerBatches
from .. import needed_names
from . import random_state

_WRAPPED = ("base_dataloader", "loader", "dataloader", "data_loader", "_dataloader", "_loader")
_PARTS = ("dataset", "sampler", "batch_sampler", "collate_fn", "transform")
_MAX_DEPTH = 4
_CONTAINERS = (list, tuple, set, dict, collections.OrderedDict, collections.defaultdict, collections.deque)
_MAX_MEMBERS = 32  # a longer container holds samples, and no loaders


def is_a(value: Any, module: str, name: str) -> bool:
    """Does not import the module."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def is_of_accelerate(value: Any) -> bool:
    return any(is_a(value, "accelerate.data_loader", name) for name in ("DataLoaderShard", "DataLoaderDispatcher"))


def is_of_fabric(value: Any) -> bool:
    return type(value).__name__ == "_FabricDataLoader"


def is_of_datasets(value: Any) -> bool:
    return is_a(value, "datasets", "IterableDataset")


def has_state(value: Any) -> bool:
    if is_of_accelerate(value):  # it has the methods even if they cannot work
        value = getattr(value, "base_dataloader", None)
    try:
        inspect.signature(value.state_dict).bind()  # some streams need arguments that only their own loader knows
    except (AttributeError, TypeError):
        return False
    except ValueError:  # compiled methods have no signature
        pass
    return hasattr(value, "load_state_dict")


def parts_of(root: Any, path: str) -> dict[str, Any]:
    """Returns `root` and the objects below it that make the batches. A part's path names it in a snapshot."""
    parts = {path: root}
    if path.count(".") < _MAX_DEPTH:
        for name in _PARTS:
            if (part := _attributes(root).get(name)) is not None:
                parts.update(parts_of(part, f"{path}.{name}"))
    return parts


def members_of(owner: Any) -> Iterator[tuple[str, Any]]:
    """Yields the attributes with their names. In place of a short container, it yields what is in it."""
    def flattened(name: str, value: Any, depth: int) -> Iterator[tuple[str, Any]]:
        if type(value) not in _CONTAINERS:
            yield name, value
        elif depth and len(value) <= _MAX_MEMBERS:
            for key, item in list(value.items() if isinstance(value, dict) else enumerate(value)):
                yield from flattened(f"{name}[{key!r}]", item, depth - 1)

    with contextlib.suppress(Exception):  # the program's objects may raise anything
        for name, value in list(_attributes(owner).items()):
            yield from flattened(name, value, depth=2)


class Generators:
    """The random generators that are attributes of some parts."""

    def __init__(self, parts: dict[str, Any]) -> None:
        self.by_path: dict[str, Any] = {}
        for path, part in parts.items():
            for name, value in _attributes(part).items():
                if random_state.is_generator(value) and value not in self.by_path.values():
                    self.by_path[f"{path}.{name}"] = value

    def capture(self) -> dict[str, Any]:
        return {path: random_state.get_state(generator) for path, generator in self.by_path.items()}

    def restore(self, states: dict[str, Any]) -> None:
        for path in states.keys() & self.by_path.keys():
            random_state.set_state(self.by_path[path], states[path])

    def branch(self, states: dict[str, Any], progress: int, common: Any = None) -> None:
        """Begins new streams from `states`. Ranks get the same one if they have seeded it alike, or it is `common`."""
        seeded = self.capture()
        self.restore(states)
        for path, generator in self.by_path.items():
            stream = 0 if generator is common else random_state.digest(seeded[path])
            random_state.branch_generator(generator, progress, stream)


class Loader:
    """`outer` is what the program iterates over, and `base` is the innermost loader. Both can be any iterable."""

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
        self.accelerate: Any = next(filter(is_of_accelerate, [*self.wrappers, self.base]), None)
        self.is_of_torchdata = is_a(self.base, "torchdata.stateful_dataloader", "StatefulDataLoader")
        # ddlaunch's Sampler, if it makes the batches.
        self.sampler: Any = self.batch_sampler._sampler if isinstance(self.batch_sampler, SamplerBatches) else None

    def length(self) -> int | None:
        return length_of(self.outer)

    def inner_loaders(self) -> list[Loader]:
        """Returns the further DataLoaders below `outer`, such as those in a list of stages."""
        layers = [*self.wrappers, self.base]
        seen, owners, found = set(map(id, layers)), [*layers, self.dataset], []
        for _ in range(_MAX_DEPTH):
            members = {id(one): one for owner in owners for _, one in members_of(owner) if id(one) not in seen}
            seen.update(members)
            found += [Loader(one) for one in members.values() if issubclass(type(one), DataLoader)]
            owners = [one for one in members.values() if hasattr(type(one), "__iter__")][:_MAX_MEMBERS]
        for inner in found:  # its owner counts as an unknown wrapper, since it may go on with an unfinished pass
            inner.wrappers.insert(0, object())
        return list({id(inner.base): inner for inner in found}.values())

    def is_standard(self) -> bool:
        """Whether the base iterates with the code of PyTorch or torchdata, and that has the known private names."""
        methods = [getattr(type(self.base), name, None) for name in ("__iter__", "_get_iterator")]
        modules = (DataLoader.__module__, "torchdata.stateful_dataloader.stateful_dataloader")
        is_theirs = all(getattr(method, "__module__", None) in modules for method in methods)
        return is_theirs and not needed_names.find_missing(needed_names.LOADERS)

    def has_unknown_wrapper(self) -> bool:
        return not all(is_of_accelerate(one) or is_of_fabric(one) for one in self.wrappers)

    def is_indexed(self) -> bool:
        """Whether each batch is made of one item of the batch sampler."""
        if not self.is_standard() or self.is_stream or self.batch_sampler is None:
            return False
        if is_a(self.accelerate, "accelerate.data_loader", "DataLoaderDispatcher"):
            return False
        length = self.length()
        return not self.has_unknown_wrapper() or (length is not None and length == length_of(self.base))

    def iterate_with(self, batch_sampler: Any) -> Iterator[Any]:
        """Starts a pass with another batch sampler. A wrapper may start the base only when it gets its first batch."""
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
        vars(self.base)["batch_sampler"] = batch_sampler  # DataLoader refuses an assignment
        if self.base._iterator is not None:  # persistent workers use it for the next pass
            self.base._iterator._index_sampler = batch_sampler


def iterable(batches: Iterator[Any]) -> Iterator[Any]:
    """Avoids a second call of __iter__(), at which a loader that is its own iterator would start again."""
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
    """Returns None unless there is exactly one loader inside."""
    found = {}
    for name, value in _attributes(wrapper).items():
        if isinstance(value, DataLoader) or (name in _WRAPPED and hasattr(value, "__iter__")):
            found[id(value)] = value
    return found.popitem()[1] if len(found) == 1 else None
