"""Finds out what a pickle holds, without importing or calling anything that it names."""
from __future__ import annotations

import dataclasses
import io
import pickle
from collections.abc import Iterator
from typing import IO, Any

_ATOMS = {type(None), bool, int, float, str, bytes}
# Pickles of protocol 2, such as those of torch.save(), have the names of Python 2.
_MODULES_OF_PYTHON_2 = {"__builtin__": "builtins", "copy_reg": "copyreg"}
_BUILTINS_OF_PYTHON_2 = {"long": "int", "unicode": "str", "xrange": "range"}


@dataclasses.dataclass(frozen=True)
class Global:
    """A class or function that a pickle names."""

    module: str
    name: str

    def __str__(self) -> str:
        return f"{self.module}.{self.name}"

    @staticmethod
    def of(value: Any) -> Global:
        return Global(value.__module__, value.__qualname__)

    @staticmethod
    def in_pickle(module: str, name: str) -> Global:
        if module == "__builtin__":
            name = _BUILTINS_OF_PYTHON_2.get(name, name)
        return Global(_MODULES_OF_PYTHON_2.get(module, module), name)


GETATTR = Global("builtins", "getattr")  # A pickle calls this function to rebuild a bound method.


class _Call:
    """A dummy that Inspection creates in place of a pickled object. It only records what the pickle does to it."""

    # Each class or function in a pickle gets its own subclass, which has these two attributes.
    name: Global | None = None
    calls: list[Any]
    received: list[Any]

    def __new__(cls, *arguments: Any, **keywords: Any) -> Any:
        call = super().__new__(cls)
        call.received = [arguments, keywords]
        return call

    def __init__(self, *arguments: Any, **_: Any) -> None:
        # A pickle that only creates an object of a class, without calling the class, does not get here.
        if self.name:
            self.calls.append(arguments)

    def __call__(self, *arguments: Any) -> _Call:
        return _Call(self, *arguments)

    def extend(self, *arguments: Any) -> None:
        self.received.append(arguments)

    append = __setitem__ = __setstate__ = extend


class _Inspector(pickle.Unpickler):
    def __init__(self, file: IO[bytes], classes: dict[Global, Any]) -> None:
        super().__init__(file)
        self._classes = classes

    def find_class(self, module: str, name: str) -> Any:
        key = Global.in_pickle(module, name)
        if key not in self._classes:
            self._classes[key] = type(str(key), (_Call,), {"name": key, "calls": []})
        return self._classes[key]

    def persistent_load(self, _reference: Any) -> _Call:
        return _Call()


class Inspection:
    """The content of one pickle, or of several in a row.

    `values` has each pickle's value, with a dummy in place of each object that is not a built-in container or atom.
    `calls` has the classes and functions that the pickles name, each with the arguments of all calls to it.
    """

    def __init__(self, data: bytes) -> None:
        file = io.BytesIO(data)
        classes: dict[Global, Any] = {}
        self.values: list[Any] = []
        while file.tell() < len(data):
            self.values.append(_Inspector(file, classes).load())
        self.calls: dict[Global, list[Any]] = {name: dummy.calls for name, dummy in classes.items()}

    def members(self) -> Iterator[tuple[Global | None, str]]:
        """Yields the name of each bound method, after the name of its owner if that is a class."""
        for owner, name in self.calls.get(GETATTR, ()):
            yield (owner.name if _is_name(owner) else None), str(name)

    def names_kept_as_values(self, class_arguments: dict[str, int]) -> set[Global]:
        """Returns the classes and functions that are themselves among the values, as in {"kind": list}.

        `class_arguments` gives the position of an argument that does not count, by the name of the called function.
        """
        names, seen, waiting = set(), set(), list(self.values)
        while waiting:
            value = waiting.pop()
            if _is_name(value):
                names.add(value.name)
            elif id(value) not in seen:
                seen.add(id(value))
                waiting += [one for one in _members_of(value, class_arguments) if type(one) not in _ATOMS]
        return names


def _is_name(value: Any) -> bool:
    return isinstance(value, type) and issubclass(value, _Call)


def _members_of(value: Any, class_arguments: dict[str, int]) -> Any:
    if isinstance(value, _Call):
        arguments, *rest = value.received
        skipped = class_arguments.get(str(value.name))
        return [one for place, one in enumerate(arguments) if place != skipped or not _is_name(one)] + rest
    if isinstance(value, dict):
        return [*value, *value.values()]
    return value if isinstance(value, (list, tuple, set, frozenset)) else ()


def canonical_text(data: bytes) -> str:
    """Returns a text that is the same for all pickles of equal values.

    The pickles' bytes cannot be compared, since they also depend on object identity and on the hash order of sets.
    """
    return _text_of(Inspection(data).values[0], ())


def _text_of(value: Any, parents: tuple[int, ...]) -> str:
    if id(value) in parents:
        return f"parent {parents.index(id(value))}"
    if type(value) in _ATOMS or isinstance(value, type):
        return repr(value)
    members = value.received if isinstance(value, _Call) else value.items() if isinstance(value, dict) else value
    texts = [_text_of(member, (*parents, id(value))) for member in members]
    if isinstance(value, (dict, set, frozenset)):
        texts.sort()
    return f"{type(value).__name__}({','.join(texts)})"
