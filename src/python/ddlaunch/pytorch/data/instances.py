"""Lists the objects of this process that belong to certain classes."""
from __future__ import annotations

import gc
import itertools
from typing import Any


def instances_of(*bases: type[Any]) -> list[Any]:
    """Searches all objects of this process, except those that gc.freeze() has hidden.

    The list of all objects may include a tuple that another thread is still filling. That thread gets a SystemError if
    it goes on while the list exists. Python switches threads only between instructions, so one call of list() runs
    the three lazy steps below: it fills the list, picks the instances, and clears the list."""
    objects: list[Any] = []
    fill = map(objects.extend, itertools.starmap(gc.get_objects, [()]))
    pick = itertools.compress(objects, map(issubclass, map(type, objects), itertools.repeat(bases)))
    clear = itertools.starmap(objects.clear, [()])
    return list(itertools.chain(filter(None, fill), pick, filter(None, clear)))
