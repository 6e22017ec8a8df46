"""Loads nested lists, dicts and sets in place, since the program may hold other references to them."""
from __future__ import annotations

import collections
from collections.abc import Collection, Iterator
from typing import Any

MAX_DEPTH = 4  # nested containers are searched to this depth
_MUTABLE = {list, set, dict, collections.deque, collections.OrderedDict, collections.defaultdict, collections.Counter}


def items_of(container: Any) -> Any:
    return container.items() if isinstance(container, dict) else enumerate(container)


def nested_in(container: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, Any]]:
    """Yields (path, member) for each mutable container nested in `container`. The path is a tuple of keys."""
    for key, member in items_of(container) if len(path) < MAX_DEPTH else ():
        if type(member) in _MUTABLE:
            yield (*path, key), member
        if type(member) in _MUTABLE or type(member) is tuple:
            yield from nested_in(member, (*path, key))


def refill_nested(live: Any, saved: Any, replaced: Collection[Any]) -> None:
    """Copies the contents of each container nested in `saved` into the container at the same path in `live`.

    `saved` is then changed to refer to those live containers. Live containers at the paths in `replaced` are left
    alone. The program had replaced them before the snapshot, so the initial containers may be objects that must not
    change, such as its default settings.
    """
    present, loaded = dict(nested_in(live)), dict(nested_in(saved))
    targets = {id(one): present[path] for path, one in loaded.items()
               if path not in replaced and type(present.get(path)) is type(one)}

    def target_of(value: Any) -> Any:
        return tuple(map(target_of, value)) if type(value) is tuple else targets.get(id(value), value)

    for source in (*loaded.values(), saved):
        _fill(target_of(source), {key: target_of(one) for key, one in items_of(source)})


def _fill(container: Any, members: dict[Any, Any]) -> None:
    container.clear()
    if isinstance(container, dict):
        container.update(members)
    elif isinstance(container, set):
        container.update(members.values())
    else:
        container.extend(members.values())
