"""Analyses the source of the program's for statement, to find the variables that it carries between iterations.

Snapshots must restore those variables. If a step counter or a best loss were reset by a resume, the program could use
the wrong learning rate, or overwrite its best checkpoint. No variables are found if the source cannot be read. This
module also finds the variables that the loop changes but snapshots cannot restore, so that they can be reported.
"""
from __future__ import annotations

import ast
import collections
import contextlib
import ctypes
import functools
import inspect
import io
import numbers
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

import torch

from ...state.changes import has_changed, outline
from .running_source import code_on_disk, line_on_disk, nodes_in

_CLOCKS = ("time", "perf_counter", "monotonic", "time_ns", "perf_counter_ns", "monotonic_ns")
_EVALUATED_FIRST = ("value", "iter", "generators")
_FILLING = ("append", "extend", "insert", "update", "setdefault", "add")
_CONTAINERS = (list, dict, set, collections.deque)
_UNBOUND = object()


def _name(node: Any) -> str:
    """Returns the dotted name that a syntax node refers to, such as "self.step", or "" for other kinds of nodes."""
    if isinstance(node, ast.Attribute) and _name(node.value):
        return f"{_name(node.value)}.{node.attr}"
    return getattr(node, "id", "")


def _called(node: Any) -> str:
    return _name(node.func) if isinstance(node, ast.Call) else ""


class _Callees:
    """Finds the source of the methods of `self` and the same-module functions that a loop calls.

    enter() returns each function's body only once, which also stops recursion.
    """

    def __init__(self, frame: FrameType, owner: Any) -> None:
        self._globals, self._owner = frame.f_globals, owner
        # Maps each function's syntax node to the names that it shares with the loop: `self` and its declared globals.
        self.found: dict[Any, set[str]] = {}

    def enter(self, name: str) -> tuple[list[Any], set[str]]:
        first, _, method = name.partition(".")
        function = inspect.unwrap(getattr(type(self._owner), method, None) if first == "self"  # type: ignore[arg-type]
                                  else self._globals.get(name))
        if not inspect.isfunction(function) or str(function.__module__).startswith("torch."):
            return [], set()
        is_here = function.__globals__ is self._globals
        code = code_on_disk(function.__code__) if is_here or first == "self" else None
        if code is None:
            return [], set()
        for node in nodes_in(code.co_filename):
            if (isinstance(node, ast.FunctionDef) and node.name == code.co_name and node not in self.found
                    and min([node.lineno, *(one.lineno for one in node.decorator_list)]) == code.co_firstlineno):
                declared = [one.names for one in ast.walk(node) if is_here and isinstance(one, ast.Global)]
                self.found[node] = ({first} & {"self"}).union(*declared)
                return node.body, self.found[node]
        return [], set()


def _uses(node: Any, callees: _Callees, store: str = "store",
          shared: set[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yields (name, use) for each variable access in `node` and the functions that it calls, in evaluation order.

    The use is "load", "store", or "maybe" for a store inside an `if`. Inside a called function, only the variables in
    `shared` are reported.
    """
    def own(target: Any, *uses: str) -> list[tuple[str, str]]:
        return [(_name(target), use) for use in uses if shared is None or _name(target).split(".")[0] in shared]

    if isinstance(node, ast.AugAssign):
        yield from own(node.target, "load")
    if _called(node) == "next" and node.args:
        yield from own(node.args[0], "load", store)
    if isinstance(node, ast.AST) and not isinstance(node, (ast.FunctionDef, ast.Lambda, ast.ClassDef)):
        for _, field in sorted(ast.iter_fields(node), key=lambda field: field[0] not in _EVALUATED_FIRST):
            for child in field if isinstance(field, list) else [field]:
                yield from _uses(child, callees, "maybe" if isinstance(node, ast.If) else store, shared)
    if _called(node) and (shared is None or "self" in shared or not _called(node).startswith("self.")):
        body, names = callees.enter(_called(node))
        yield from (use for statement in body for use in _uses(statement, callees, store, names))
    if isinstance(node, (ast.Name, ast.Attribute)):
        yield from own(node, store if isinstance(node.ctx, ast.Store) else "load")


def _filled(node: Any) -> str:
    """Returns the name of the container that the syntax node changes in place, or "" if it changes none.

    Examples are `losses.append(loss)` and `history[name] += [loss]`.
    """
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in _FILLING:
        node = node.func.value
    elif not (isinstance(node, ast.Subscript) and isinstance(node.ctx, ast.Store)):
        return ""
    while isinstance(node, ast.Subscript):
        node = node.value
    return _name(node)


def _is_array(value: Any) -> bool:
    if type(value) is torch.Tensor:
        return not value.requires_grad and value.layout == torch.strided and value.is_contiguous()
    return type(value) is getattr(sys.modules.get("numpy"), "ndarray", None)


def _refill(container: Any, saved: Any) -> None:
    if isinstance(container, _CONTAINERS):
        container.clear()
        (container.extend if hasattr(container, "extend") else container.update)(saved)  # type: ignore[union-attr]
    elif _is_array(container) and container.shape == getattr(saved, "shape", None):
        container[...] = saved


def _is_data(value: Any) -> bool:
    if type(value) in (list, tuple, dict):
        return all(map(_is_data, value.values() if isinstance(value, dict) else value))
    # A parameter is not saved as a variable, because replacing it would disconnect it from its optimizer.
    if isinstance(value, torch.Tensor):
        return not (value.is_leaf and value.requires_grad)
    return value is None or isinstance(value, (numbers.Number, str)) or type(value).__module__ == "numpy"


def _is_scalar(value: Any) -> bool:
    return isinstance(value, numbers.Number) or getattr(value, "ndim", None) == 0


def _lines_of(name: str, context: type, nodes: list[Any]) -> list[int]:
    """Returns the lines on which `nodes` access the variable `name`. `context` is ast.Load or ast.Store."""
    return [one.lineno for one in nodes if isinstance(getattr(one, "ctx", None), context) and _name(one) == name]


def _outlives_its_branch(name: str, loop: ast.For, executed: list[Any], scope: list[Any]) -> bool:
    """Whether a variable that the loop assigns inside an `if` is read later outside it, as best weights or flags are.
    """
    branches = [one for one in executed if isinstance(one, ast.If) and _lines_of(name, ast.Store, list(ast.walk(one)))]
    reads = [line for line in _lines_of(name, ast.Load, scope)
             if not any(one.body[0].lineno <= line <= (one.end_lineno or 0) for one in branches)]
    if "." in name:
        return bool(reads)
    is_set_before = any(line < loop.lineno for line in _lines_of(name, ast.Store, scope))
    return any(line > (loop.lineno if is_set_before else loop.end_lineno or 0) for line in reads)


class Statement:
    """Represents a for statement of the program that is running in `frame`, and reads and assigns its variables."""

    def __init__(self, frame: FrameType, node: ast.For | None) -> None:
        self._frame, self._node, self.place = frame, node, f"{frame.f_code.co_filename}:{frame.f_lineno}"
        repeated = [node.target, *node.body] if node else []
        callees = _Callees(frame, self._values(["self"]).get("self"))
        uses = [(name, use) for one in repeated for name, use in _uses(one, callees) if name]
        self._first_use = dict(reversed(uses))
        # Summaries of the loop's objects, made before the loop changes them.
        self._outlines: dict[str, Any] | None = None
        stored = {name for name, use in uses if use != "load"}
        # Variables that hold a clock reading are not saved, since the reading is meaningless in another process.
        clocks: set[str] = set()
        executed = [one for top in [*repeated, *callees.found] for one in ast.walk(top)]
        self._executed = executed
        for one in [one for one in executed if isinstance(one, ast.Assign)] * 2:
            if _called(one.value).rpartition(".")[2] in _CLOCKS or _name(one.value) in clocks:
                clocks.update(map(_name, one.targets))
        self._stored = sorted(name for name in stored - clocks if "." not in name or name.split(".")[0] not in stored)
        self._assigned = stored
        self._carried = [name for name in self._stored if self._first_use[name] != "store"]
        filled = {_filled(one) for statement in repeated for one in ast.walk(statement)}
        filled |= {name for function, shared in callees.found.items() for name in map(_filled, ast.walk(function))
                   if name.split(".")[0] in shared}
        self._filled = sorted(name for name in filled - stored if name and name.split(".")[0] not in stored)

    @classmethod
    def that_iterates(cls, frame: FrameType) -> Statement | None:
        """Returns the for statement that is asking the generator in `frame` for an item, also through other iterators.

        Returns None if the item was requested in another way, such as by a call of next().
        """
        while frame.f_back and (frame.f_code.co_flags & inspect.CO_GENERATOR or frame.f_code.co_name == "__next__"):
            frame = frame.f_back
        line = line_on_disk(frame)
        if line is None:
            return cls(frame, None)
        node = next((one for one in nodes_in(frame.f_code.co_filename) if isinstance(one, ast.For)
                     and one.lineno <= line <= (one.iter.end_lineno or 0)), None)
        return cls(frame, node) if node else None

    @property
    def has_source(self) -> bool:
        return self._node is not None

    def is_in_a_loop(self) -> bool:
        """Whether this statement runs inside another loop, in its own function or in a caller from the same file."""
        frame, file = self._frame, self._frame.f_code.co_filename
        loops: Any = [one for one in nodes_in(file) if isinstance(one, (ast.For, ast.While)) and one is not self._node]
        while frame and frame.f_code.co_filename == file:
            line = line_on_disk(frame) or 0
            if any(one.body[0].lineno <= line <= one.end_lineno for one in loops):
                return True
            frame = frame.f_back  # type: ignore[assignment]
        return False

    def counter(self) -> str | None:
        """Returns the name of a call of enumerate(), zip() or islice() that wraps the loop's iterable, or None.

        These functions count the items, and their count would start from 0 again after a resume.
        """
        if not self._node:
            return None
        earlier = [one for one in self._scope() if isinstance(one, ast.Assign) and one.lineno < self._node.lineno]
        nodes: list[Any] = [self._node.iter]
        for node in nodes:
            if _called(node) in ("zip", "islice", "itertools.islice") or (
                    _called(node) == "enumerate" and "enumerate" not in self._frame.f_globals):
                return _called(node)
            # Follow a variable to its earlier assignments, as in `bar = tqdm(enumerate(loader))`.
            if isinstance(node, ast.Name):
                nodes += [one.value for one in earlier if node.id in map(_name, one.targets) and one.value not in nodes]
            elif isinstance(node, ast.Call) and not _called(node).endswith(("resumable", "DataLoader")):
                nodes += node.args[:1]
        return None

    def variables(self, is_last: bool = False) -> dict[str, Any]:
        """Returns the values of the loop's variables that a snapshot saves, by name.

        Booleans are left out, since they often record that this process has set something up. With `is_last`, more of
        the variables that the loop assigns are included, because code after the loop may read them.
        """
        bound = {name: value.detach() if isinstance(value, torch.Tensor) else value
                 for name, value in self._values(self._stored if is_last else self._carried).items()
                 if (self._first_use[name] == "load" or _is_scalar(value)) and _is_data(value)
                 and not isinstance(value, bool)}
        copies = {name: value if _is_array(value) else dict(value) if isinstance(value, dict) else list(value)
                  for name, value in self._values(self._filled).items()
                  if isinstance(value, _CONTAINERS) or _is_array(value)}
        return {**bound, **{name: value for name, value in copies.items() if _is_data(value)}}

    def owner(self) -> Any:
        """Returns the `self` of the method that contains the loop, or None."""
        return self._values(["self"]).get("self")

    def note_objects(self, restored: Callable[[], set[int]]) -> None:
        """Records summaries of the objects that the loop uses, for changed_in_place(). Later calls do nothing.

        `restored` returns the ids of the objects that a snapshot restores.
        """
        if self._outlines is None:
            self._outlines = self._outline_objects(restored())

    def left_out(self, restored: set[int]) -> list[str]:
        """Returns the names of the variables that the loop assigns and needs later, but that snapshots do not save."""
        saved, carried = self.variables(), self._values(self._carried)
        closed_files = {id(one) for one in carried.values() if isinstance(one, io.IOBase) and one.closed}
        ignored = restored | closed_files
        unsaved = [name for name, value in carried.items() if name not in saved and id(value) not in ignored]
        return [name for name in unsaved if self._first_use[name] == "load" or self._outlives_its_branch(name)]

    def changed_in_place(self, restored: set[int], ignored_ids: set[int]) -> list[str]:
        """Returns the names of the objects that have changed since note_objects(), but that snapshots do not save."""
        before, now = self._outlines or {}, self._outline_objects(restored)
        names = [name for name, value in self._values(list(now)).items() if id(value) not in ignored_ids]
        return [name for name in names if name in before and has_changed(before[name], now[name])]

    def _used_names(self) -> list[str]:
        return [name for name in self._first_use if name.count(".") == name.startswith("self.")]

    def _outline_objects(self, restored: set[int]) -> dict[str, Any]:
        """Returns a summary of each object that the loop uses, by variable name.

        Variables and attributes that the loop assigns are left out, because variables() and left_out() cover those.
        """
        saved = self.variables()
        restored = restored | {id(value) for value in self._values(list(saved)).values()}
        names = [name for name in self._used_names() if name not in self._assigned]
        outlines = {name: outline(value, restored) for name, value in self._values(names).items()}
        for owner, _, attribute in (name.rpartition(".") for name in self._assigned):
            if isinstance(outlines.get(owner), dict):
                outlines[owner].pop(attribute, None)
        return outlines

    def _outlives_its_branch(self, name: str) -> bool:
        scope = nodes_in(self._frame.f_code.co_filename) if "." in name else self._scope()
        return self._node is not None and _outlives_its_branch(name, self._node, self._executed, scope)

    def _scope(self) -> list[Any]:
        """Returns the syntax nodes of the function that contains the loop, or of the whole file for a top-level loop.
        """
        nodes, line = nodes_in(self._frame.f_code.co_filename), self._node.lineno if self._node else 0
        functions = [one for one in nodes if isinstance(one, ast.FunctionDef)]
        around = [one for one in functions if one.lineno < line <= (one.end_lineno or 0)]
        return list(ast.walk(around[-1])) if around else nodes

    def assign(self, variables: dict[str, Any]) -> None:
        code = self._frame.f_code
        owners = self._values([name.rpartition(".")[0] for name in variables])
        # These containers are refilled in place, since other variables may refer to them.
        containers = self._values(self._filled)
        with self._locals() as local:
            for name, value in variables.items():
                if name in containers:
                    _refill(containers[name], value)
                elif "." in name:
                    setattr(owners[name.rpartition(".")[0]], name.rpartition(".")[2], value)
                else:
                    is_local = name in code.co_varnames + code.co_cellvars + code.co_freevars
                    (local if is_local else self._frame.f_globals)[name] = value
            if sys.version_info < (3, 13):  # noqa: UP036 (since then, f_locals writes through)
                ctypes.pythonapi.PyFrame_LocalsToFast(ctypes.py_object(self._frame), 0)

    def _values(self, names: list[str]) -> dict[str, Any]:
        values = {}
        with self._locals() as local:
            for name in names:
                first, *attributes = name.split(".")
                value = local[first] if first in local else self._frame.f_globals.get(first, _UNBOUND)
                values[name] = functools.reduce(lambda owner, one: getattr(owner, one, _UNBOUND), attributes, value)
        return {name: value for name, value in values.items() if value is not _UNBOUND}

    @contextlib.contextmanager
    def _locals(self) -> Iterator[Any]:
        local = self._frame.f_locals
        yield local
        if isinstance(local, dict) and self._frame.f_code.co_flags & inspect.CO_OPTIMIZED:
            # In a function this dict is only a copy of the locals. It would keep this iteration's tensors alive.
            local.clear()
