"""Reads a snapshot's pickles, so that a file can call only the classes and functions that its Permits allow."""
from __future__ import annotations

import collections
import dataclasses
import enum
import functools
import inspect
import io
import pickle
import sys
import types
from collections.abc import Callable
from typing import IO, Any, ClassVar
from unittest import mock

import torch

from . import classes, rebuilding, substitutes
from .inspection import GETATTR, Global
from .permits import CLASS_ARGUMENTS, Permits, Refused, would_call

__all__ = ["Permits", "Unpickler", "load_file", "unpickle"]

# These opcodes call or find classes in ways of their own. Python 3 does not write them.
_UNUSED_OPCODES = (pickle.INST, pickle.OBJ, pickle.PERSID, pickle.EXT1, pickle.EXT2, pickle.EXT4)


def unpickle(data: bytes, permits: Permits, **replacements: Callable[..., Any]) -> Any:
    """Unpickles `data`, and raises Refused if it needs something that `permits` does not allow.

    Each keyword argument replaces the function of the same name in rebuilding.py.
    """
    return Unpickler(io.BytesIO(data), permits, replacements).load()


def load_file(plain: Callable[..., Any], permits: Permits, *args: Any, **named: Any) -> Any:
    """Calls `plain`, which is torch.load(), so that it obeys `permits`.

    That holds for `weights_only=True` too, which lets a file run code in releases before PyTorch 2.6.
    """
    class OfFile(Unpickler):
        def __init__(self, file: IO[bytes], **_: Any) -> None:
            super().__init__(file, permits, {})

    module = types.SimpleNamespace(__name__=__name__, Unpickler=OfFile, load=lambda file, **_: OfFile(file).load())
    # Earlier releases of PyTorch pass an archive of TorchScript, which is code, to torch.jit.load().
    with mock.patch.object(torch.jit, "load", functools.partial(_refuse, "TorchScript"), create=True):
        return plain(*args, **{**named, "weights_only": False, "pickle_module": module})


def _refuse(name: Global | str, *_: Any, **__: Any) -> Any:
    raise Refused(f"loading it {would_call(name)}")


class _Rebuilt:
    """Stands for a class that a pickle may create objects of, but must neither call nor keep."""

    __slots__ = ("kind",)

    def __init__(self, kind: type) -> None:
        self.kind = kind


class Unpickler(pickle._Unpickler):
    """An unpickler that enforces Permits. It derives from the pure-Python unpickler to intercept opcodes.

    The C unpickler would let a file call any object, and set attributes on any, such as a function's default arguments.
    """

    stack: list[Any]
    memo: dict[int, Any]

    def __init__(self, file: IO[bytes], permits: Permits, replacements: dict[str, Any]) -> None:
        super().__init__(file, fix_imports=False)
        self._permits, self._replacements = permits, {"serialized": self._load_tensor, **replacements}
        self._callables: dict[int, tuple[Any, str]] = {}  # What the pickle may call, with its name, by id.
        self._created: dict[int, Any] = {}  # The objects whose attributes the pickle may set, by id.
        self._lent: dict[int, Any] = {}  # The program's objects that persistent_load() has returned, by id.
        # A defaultdict gets its factory after the load, because any lookup of a missing key would call the factory.
        self._factories: list[tuple[Any, Any]] = []

    def load(self) -> Any:
        try:
            result = super().load()
            for mapping, factory in self._factories:
                collections.defaultdict.__init__(mapping, factory)
            return result
        finally:
            # This object is part of a cycle, which must not keep the loaded tensors until the garbage collector runs.
            # Nor must it keep the replacements, which refer to the whole snapshot.
            self._replacements.clear()
            self._created.clear()
            self._callables.clear()
            self._lent.clear()
            self._factories.clear()
            self.memo.clear()

    def find_class(self, module: str, name: str) -> Any:
        wanted = Global.in_pickle(module, name)
        if module == rebuilding.__name__ and name in self._replacements:
            return self.callable(self._replacements[name])
        substitute = self._member if wanted == GETATTR else substitutes.SUBSTITUTES.get(str(wanted))
        if substitute and not self._permits.allows_anything:
            return self.callable(substitute, str(wanted))
        found = self._permits.find(wanted)
        if found is not None and self._permits.allows(wanted):
            return self.callable(found, str(wanted))
        return _Rebuilt(found) if self._permits.can_rebuild(found) else _refuse(wanted)

    def callable(self, function: Any, name: str = "") -> Any:
        """Lets the pickle call `function`, and returns it."""
        self._callables[id(function)] = function, name
        return function

    def _load_tensor(self, saved: bytes) -> Any:
        tensor = load_file(torch.load, self._permits, io.BytesIO(saved))
        if not isinstance(tensor, torch.Tensor):
            raise Refused(f"loading it gives an object of {Global.of(type(tensor))} in place of a tensor")
        return tensor

    def _member(self, owner: Any, name: str) -> Any:
        """Replaces getattr(), which would lead from any function to all of Python."""
        if not self._permits.allows_member(owner, name):
            _refuse(f"the method {name}()")
        if isinstance(owner, enum.EnumMeta) and name in owner.__members__:
            return owner.__members__[name]
        if not inspect.isroutine(inspect.getattr_static(owner, name, None)):
            _refuse(f"the method {name}()")
        return self.callable(getattr(owner, name))

    def _call(self) -> None:
        arguments, function = list(self.stack.pop()), self.stack.pop()
        if isinstance(function, _Rebuilt):
            result = _rebuild_from_call(function.kind, arguments)
        elif id(function) in self._callables:
            name = self._callables[id(function)][1]
            place = CLASS_ARGUMENTS.get(name, len(arguments))
            if place < len(arguments) and isinstance(arguments[place], _Rebuilt):
                arguments[place] = arguments[place].kind
            result = function(*arguments)
        else:
            result = _refuse(f"an object of {Global.of(type(function))}")
        self.stack.append(result)
        if self._is_new(result, function):
            self._created[id(result)] = result
            if isinstance(result, collections.defaultdict) and result.default_factory is not None:
                self._factories.append((result, result.default_factory))
                collections.defaultdict.__init__(result, None)
        if not isinstance(result, type):
            rebuilding.refuse_special_attributes(result)

    def _is_new(self, result: Any, function: Any) -> bool:
        """Returns whether a call has created `result`. It may have returned something that the program has, too."""
        if id(result) in self._lent or id(result) in self._callables or inspect.isroutine(result):
            return False
        if isinstance(result, torch.Tensor):
            return type(result) is function
        return not isinstance(result, (type, enum.Enum)) and type(result).__module__ != "typing"

    def _load_reference(self) -> None:
        value = self.persistent_load(self.stack.pop())
        self._lent[id(value)] = value
        self.stack.append(value)

    def _create(self, keywords: dict[str, Any] | None = None) -> None:
        arguments, kind = self.stack.pop(), self.stack.pop()
        if isinstance(kind, _Rebuilt) and not issubclass(kind.kind, (enum.Enum, torch.Tensor)):
            base = classes.built_in_base(kind.kind)
            if hasattr(kind.kind, "_fields") and base is tuple:
                arguments = (arguments,)
            result = base.__new__(kind.kind, *(() if base is object else arguments))
        elif isinstance(kind, type) and id(kind) in self._callables:
            result = kind.__new__(kind, *arguments, **(keywords or {}))
        else:
            result = _refuse(Global.of(kind.kind if isinstance(kind, _Rebuilt) else type(kind)))
        self.stack.append(result)
        if not isinstance(result, enum.Enum):
            self._created[id(result)] = result

    def _create_with_keywords(self) -> None:
        self._create(self.stack.pop())

    def _set_state(self) -> None:
        state, target = self.stack.pop(), self.stack[-1]
        self._require_created(target)
        numpy = None if self._permits.allows_anything else sys.modules.get("numpy")
        if numpy and isinstance(target, numpy.dtype):
            self._replace_top(substitutes.dtype_with_state(target, state))
        elif numpy and type(target) is numpy.ndarray:
            substitutes.fill_array(target, state)
        elif hasattr(type(target), "__setstate__"):
            type(target).__setstate__(target, state)
        else:
            _set_attributes(target, state)
        rebuilding.refuse_special_attributes(target)

    def _replace_top(self, value: Any) -> None:
        old, self.stack[-1] = self.stack[-1], value
        if value is not old:
            self.memo.update({key: value for key, one in self.memo.items() if one is old})

    def _require_created(self, target: Any) -> None:
        if id(target) not in self._created and not self._permits.allows_anything:
            raise Refused(f"loading it would change an existing {Global.of(type(target))}")

    def _filler(self, target: Any) -> Any:
        """Returns the class whose methods add items to `target`. A rebuilt subclass's own methods are not called."""
        kind = type(target)
        if kind in (dict, list, set):
            return kind
        self._require_created(target)
        base = classes.built_in_base(kind)
        return kind if base is object or id(kind) in self._callables else base

    def _add_items(self, method: str, count: int | None, width: int) -> None:
        """Adds the top `count` values of the stack, or all since the mark, to the container below them.

        The container's `method` gets `width` values at a time.
        """
        items = self.pop_mark() if count is None else [self.stack.pop() for _ in range(count)][::-1]  # type: ignore
        target = self.stack[-1]
        if type(target) is list:
            target.extend(items)
            return
        add = getattr(self._filler(target), method)
        for start in range(0, len(items), width):
            add(target, *items[start:start + width])

    dispatch: ClassVar[dict[int, Any]] = {
        **pickle._Unpickler.dispatch,
        **{opcode[0]: lambda _: _refuse("a class in the way of Python 2") for opcode in _UNUSED_OPCODES},
        pickle.REDUCE[0]: _call,
        pickle.NEWOBJ[0]: _create,
        pickle.NEWOBJ_EX[0]: _create_with_keywords,
        pickle.BINPERSID[0]: _load_reference,
        pickle.BUILD[0]: _set_state,
        pickle.APPEND[0]: functools.partial(_add_items, method="append", count=1, width=1),
        pickle.APPENDS[0]: functools.partial(_add_items, method="append", count=None, width=1),
        pickle.ADDITEMS[0]: functools.partial(_add_items, method="add", count=None, width=1),
        pickle.SETITEM[0]: functools.partial(_add_items, method="__setitem__", count=2, width=2),
        pickle.SETITEMS[0]: functools.partial(_add_items, method="__setitem__", count=None, width=2),
    }


def _rebuild_from_call(kind: Any, arguments: list[Any]) -> Any:
    """Returns the object that a pickle's call of `kind` stands for, without running the constructor of `kind`."""
    if issubclass(kind, enum.Enum) and len(arguments) == 1:
        return kind(arguments[0])  # This only looks up the member.
    if issubclass(kind, enum.Enum) or not classes.can_rebuild_from_call(kind):
        _refuse(Global.of(kind))
    base = classes.built_in_base(kind)
    if base is frozenset:
        return frozenset.__new__(kind, *arguments)
    result = base.__new__(kind)
    if not dataclasses.is_dataclass(kind):
        # Counter's constructor would call the update() of the subclass.
        (dict if base.__name__ == "Counter" else base).__init__(result, *arguments)
    return result


def _set_attributes(target: Any, state: Any) -> None:
    """Sets attributes and slots directly, so that no property or __setattr__() runs, and frozen classes work too."""
    attributes, slots = state if isinstance(state, tuple) and len(state) == 2 else (state, None)
    if attributes:
        vars(target).update(attributes)
    for name, value in (slots or {}).items():
        slot = inspect.getattr_static(type(target), name, None)
        if not isinstance(slot, types.MemberDescriptorType):
            raise Refused(f"loading it needs the slot {name} of {Global.of(type(target))}, which the program lacks")
        slot.__set__(target, value)
