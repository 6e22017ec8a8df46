"""Lists the objects of this process that belong to certain classes."""
from __future__ import annotations

import gc
import itertools
from typing import Any


def instances_of(*bases: type[Any]) -> list[Any]:
    """Returns all instances of these classes in this process, except those that gc.freeze() has hidden.

    The result of gc.get_objects() may include a tuple that another thread is still filling. That thread gets a
    SystemError if it continues while our list refers to the tuple. Python switches threads only between bytecode
    instructions, so all the work is done inside one call of list(). That call runs three lazy steps: it fills
    `objects`, picks the instances, and clears `objects`.
    """
    objects: list[Any] = []
    fill = map(objects.extend, itertools.starmap(gc.get_objects, [()]))
    pick = itertools.compress(objects, map(issubclass, map(type, objects), itertools.repeat(bases)))
    clear = itertools.starmap(objects.clear, [()])
    return list(itertools.chain(filter(None, fill), pick, filter(None, clear)))
