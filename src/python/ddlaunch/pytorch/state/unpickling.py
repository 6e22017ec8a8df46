"""Reads a snapshot's pickles with an allow-list, so that a file can call only classes and functions that are permitted.
"""
from __future__ import annotations

import dataclasses
import io
import pickle
from collections.abc import Callable, Iterable
from typing import Any

import torch

from . import rebuilding

_PLAIN_BY_MODULE = {
    "builtins": "bool bytearray bytes complex dict float frozenset int list range set slice str tuple Ellipsis",
    "collections": "Counter OrderedDict defaultdict deque",
    "datetime": "date datetime time timedelta timezone",
    "decimal": "Decimal",
    "fractions": "Fraction",
    "pathlib": "PosixPath PurePosixPath",
    "pathlib._local": "PosixPath PurePosixPath",
    "argparse": "Namespace",
    "types": "SimpleNamespace",
    "torch": "Size device",
    rebuilding.__name__: "tensor distributed serialized wrapper subclass torch_constant numpy_dtype numpy_array "
                         "numpy_scalar",
}
_PLAIN = {f"{module}.{name}" for module, names in _PLAIN_BY_MODULE.items() for name in names.split()}
_PLAIN_WITH_ATTRIBUTES = {"collections.OrderedDict", "argparse.Namespace", "types.SimpleNamespace"}
_ATOMS = {type(None), bool, int, float, str, bytes}


@dataclasses.dataclass(frozen=True)
class Global:
    """A class or function that a pickle names."""

    module: str
    name: str

    def __str__(self) -> str:
        return f"{self.module}.{self.name}"

    def find(self) -> Any:
        return pickle.Unpickler(io.BytesIO(), fix_imports=False).find_class(self.module, self.name.partition(".")[0])


class Permits:
    """The allow-list of the classes and functions that one object's pickles may refer to.

    It has the basic types in _PLAIN, the safe globals of torch.serialization, and the names in `known`.
    """

    def __init__(self, allows_anything: bool = False, known: Iterable[Global] = ()) -> None:
        self.allows_anything, self._known = allows_anything, set(map(str, known)) - _PLAIN

    @staticmethod
    def union(several: Iterable[Permits]) -> Permits:
        joined = Permits()
        for one in several:
            joined.allows_anything |= one.allows_anything
            joined._known |= one._known
        return joined

    def allows(self, name: Global) -> bool:
        return str(name) in _PLAIN or self.is_of_the_program(name)

    def is_of_the_program(self, name: Global) -> bool:
        return self.allows_anything or str(name) in self._known or str(name) in _safe_globals()


def _safe_globals() -> set[str]:
    listed: list[Any] = getattr(torch.serialization, "get_safe_globals", list)()
    return {one[1] if isinstance(one, tuple) else f"{one.__module__}.{one.__qualname__}" for one in listed}


def unpickle(data: bytes, permits: Permits, **replacements: Callable[..., Any]) -> Any:
    """Unpickles `data`, and raises UnpicklingError if it refers to a class or function that `permits` does not allow.

    Each keyword argument replaces the function of the same name in rebuilding.py.
    """
    def serialized(saved: bytes) -> Any:
        return torch.load(io.BytesIO(saved), weights_only=not permits.allows_anything)

    return Unpickler(data, permits, {"serialized": serialized, **replacements}).load()


class Unpickler(pickle._Unpickler):
    """An unpickler that enforces Permits. It derives from the pure-Python unpickler to intercept the BUILD opcode.

    The C unpickler would let a file set attributes on any allowed object, such as a function's default arguments.
    """

    def __init__(self, data: bytes, permits: Permits, replacements: dict[str, Any]) -> None:
        super().__init__(io.BytesIO(data), fix_imports=False)
        self._permits, self._replacements = permits, replacements

    def find_class(self, module: str, name: str) -> Any:
        if not self._permits.allows(Global(module, name)):
            raise pickle.UnpicklingError(f"{module}.{name} is not allowed")
        if module == rebuilding.__name__ and name in self._replacements:
            return self._replacements[name]
        return super().find_class(module, name)

    def _set_attributes(self: Any) -> None:
        target = self.stack[-2]
        kind = Global(type(target).__module__, type(target).__qualname__)
        is_plain = str(kind) in _PLAIN or kind.module in ("builtins", "numpy", "numpy.dtypes")
        is_protected = is_plain or isinstance(target, (type, torch.Tensor))
        if is_protected and str(kind) not in _PLAIN_WITH_ATTRIBUTES and not self._permits.is_of_the_program(kind):
            raise pickle.UnpicklingError(f"the attributes of a {kind} may not be set")
        self.load_build()

    dispatch = {**pickle._Unpickler.dispatch, pickle.BUILD[0]: _set_attributes}  # type: ignore[dict-item]


class _Call:
    """A dummy that _Inspector creates in place of a pickled object. It only records what the pickle does to it."""

    received: list[Any]
    # Each class or function in a pickle gets its own subclass, which collects the arguments of all calls to it here.
    calls: list[Any] | None = None

    def __new__(cls, *arguments: Any, **keywords: Any) -> Any:
        call = super().__new__(cls)
        call.received = [arguments, keywords]
        if cls.calls is not None:
            cls.calls.append(arguments)
        return call

    def __call__(self, *arguments: Any) -> _Call:
        return _Call(self, *arguments)

    def extend(self, *arguments: Any) -> None:
        self.received.append(arguments)

    append = __setitem__ = __setstate__ = extend


class _Inspector(pickle.Unpickler):
    def __init__(self, data: bytes) -> None:
        super().__init__(io.BytesIO(data))
        self.classes: dict[Global, Any] = {}

    def find_class(self, module: str, name: str) -> Any:
        key = Global(module, name)
        if key not in self.classes:
            self.classes[key] = type(str(key), (_Call,), {"calls": []})
        return self.classes[key]


def globals_in(data: bytes) -> dict[Global, list[Any]]:
    """Returns the classes and functions that a pickle refers to, each with the arguments of all calls to it.

    None of them is imported or called.
    """
    inspector = _Inspector(data)
    inspector.load()
    return {name: stand_in.calls for name, stand_in in inspector.classes.items()}


def canonical_text(data: bytes) -> str:
    """Returns a text that is the same for all pickles of equal values.

    The pickles' bytes cannot be compared, since they also depend on object identity and on the hash order of sets.
    """
    return _text_of(_Inspector(data).load(), ())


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
