"""Loads nested lists, dicts and sets in place, since the program may know them under other names too."""
from __future__ import annotations

import collections
from collections.abc import Collection, Iterator
from typing import Any

MAX_DEPTH = 4  # nested containers are searched to this depth
_MUTABLE = {list, set, dict, collections.deque, collections.OrderedDict, collections.defaultdict, collections.Counter}


def items_of(container: Any) -> Any:
    return container.items() if isinstance(container, dict) else enumerate(container)


def nested_in(container: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, Any]]:
    """Yields each mutable container inside this one, after the tuple of keys that leads to it."""
    for key, member in items_of(container) if len(path) < MAX_DEPTH else ():
        if type(member) in _MUTABLE:
            yield (*path, key), member
        if type(member) in _MUTABLE or type(member) is tuple:
            yield from nested_in(member, (*path, key))


def refill_nested(live: Any, saved: Any, replaced: Collection[Any]) -> None:
    """Fills the containers inside `live` from those inside `saved`, and puts them into `saved` in their place.

    Those at the paths in `replaced` are left alone. The program had put others there, so the first ones may be
    something that must not change, such as its defaults."""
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
