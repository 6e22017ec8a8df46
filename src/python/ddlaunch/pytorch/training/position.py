"""Finds out where a Training's loop takes its position from, and whether it counts from 0 again after a resume.

A loop over `range()` shows that in its first step: its variable is lower than it was at the snapshot, although the end
of the range is the same. The library tests all other loops at their end (src/state/check/response.hpp).
"""
from __future__ import annotations

import ast
import contextlib
import linecache
import sys
import traceback
from types import CodeType, FrameType
from typing import Any, NamedTuple

from ..check import ResumeCheck
from ..data.batches import Batches

_MAX_READS = 32
_CLOCKS = {"time", "monotonic", "perf_counter", "now"}


class _CountingLoop(NamedTuple):
    """A loop that can end only when its variable has run through a range."""

    code: CodeType
    variable: str
    end: int


class LoopPosition:
    """Watches one Training's loop. Construct it in the Training's constructor."""

    def __init__(self, check: ResumeCheck, loaders: list[Any], named: list[Any]) -> None:
        self._check, self._loaders, self._named = check, loaders, named
        # A loop around the Training's construction, such as one over folds, is not the training's loop.
        self._lines_of_construction = _present_lines()
        # The places at which the program has read the step or a named integer, before its first step was done.
        self._reads: list[dict[CodeType, int]] = []
        self._loop: _CountingLoop | None = None
        self._saved: tuple[str, int, int] | None = None
        self._has_stepped = self._has_own_position = self.has_read_step = False
        self._needs_no_test = bool(loaders)  # Whether the library must not repeat the loop's end to test it.

    def on_loaded(self, saved: tuple[str, int, int] | None) -> None:
        """`saved` is what capture() returned for the snapshot."""
        self._saved = saved

    def on_counter_read(self, is_step: bool) -> None:
        if not self._has_stepped and len(self._reads) < _MAX_READS:
            self._reads.append(_present_lines())
        if is_step and not self.has_read_step:
            self.has_read_step = True
            self._report()

    def on_step_done(self, step: int) -> None:
        if self._has_stepped:
            return
        self._has_stepped = True
        has_asked = self.has_read_step
        with contextlib.suppress(Exception):  # The source may be missing or edited, and the range's end may raise.
            if found := self._find_loop():
                has_asked = self._examine(*found, step)
                self._loop = _as_counting_loop(*found)
        has_read_epoch = any("epoch" in one._known for one in self._loaders if isinstance(one, Batches))
        self._has_own_position = not has_asked and not has_read_epoch
        self._report()
        now = self.capture()
        if now and self._saved and now[:2] == tuple(self._saved[:2]) and now[2] < self._saved[2]:
            variable, _, value = now
            self._check.refuse_position(
                f"the loop counts from the beginning again: `{variable}` is {value}, and was {self._saved[2]} at the "
                "snapshot", "let its range() begin at training.step or batches.epoch, and pass --resume=latest")

    def capture(self) -> tuple[str, int, int] | None:
        """Returns the name of the loop's variable, the end of its range, and its value. Call it in step_done()."""
        for frame in _stack() if self._loop else ():
            if self._loop and frame.f_code is self._loop.code:
                value = {**frame.f_globals, **frame.f_locals}.get(self._loop.variable)
                return (self._loop.variable, self._loop.end, value) if type(value) is int else None
        return None

    def _report(self) -> None:
        self._check.set_loop(self._has_own_position, not self.has_read_step and not self._needs_no_test)

    def _examine(self, loop: ast.For | ast.While, frame: FrameType, step: int) -> bool:
        """Returns whether the loop takes its position from the Training. A read inside a range() cannot move it."""
        body = range(loop.body[0].lineno, (loop.end_lineno or 0) + 1)
        has_asked_at_top = any(lines.get(frame.f_code, 0) not in body for lines in self._reads)
        has_asked_at_top = has_asked_at_top or self._counts_in_named_object(loop, frame, step)
        is_range = isinstance(loop, ast.For) and bool(_bounds_of_range(loop.iter))
        # A loop that ends by the clock would run for its whole time again.
        self._needs_no_test |= has_asked_at_top or bool(_CLOCKS & _called(list(ast.walk(loop))))
        return has_asked_at_top or (self.has_read_step and not is_range)

    def _counts_in_named_object(self, loop: ast.For | ast.While, frame: FrameType, step: int) -> bool:
        """Returns whether the loop's range begins at a named object's counter, or the loop ends by its count of steps.

        An example is `while self.step < end`, where the program has passed `self` to the Training.
        """
        def counters_in(expression: ast.expr) -> list[int]:
            return [count for node in ast.walk(expression) if (count := self._named_counter(node, frame)) is not None]

        if isinstance(loop, ast.For) and (bounds := _bounds_of_range(loop.iter)):
            return len(bounds) == 2 and bool(counters_in(bounds[0]))
        conditions = [node.test for node in ast.walk(loop) if isinstance(node, ast.While) or (
            isinstance(node, ast.If) and any(isinstance(one, (ast.Break, ast.Return)) for one in node.body))]
        return any(abs(count - step) <= 1 for condition in conditions for count in counters_in(condition))

    def _named_counter(self, node: ast.AST, frame: FrameType) -> int | None:
        """Returns the value of `object.name` or `object["name"]`, if that is an integer which snapshots bring back."""
        if not isinstance(node, (ast.Attribute, ast.Subscript)) or not isinstance(node.value, ast.Name):
            return None
        owner = {**frame.f_globals, **frame.f_locals}.get(node.value.id)
        name = node.attr if isinstance(node, ast.Attribute) else getattr(node.slice, "value", "")
        load = getattr(getattr(type(owner), "load_state_dict", None), "__code__", None)
        if not any(owner is one for one in self._named) or (load and name not in load.co_names):
            return None
        value = (owner if isinstance(owner, dict) else getattr(owner, "__dict__", {})).get(name)
        return value if type(value) is int else None

    def _find_loop(self) -> tuple[ast.For | ast.While, FrameType] | None:
        """Returns the outermost loop around this step."""
        for frame in reversed(_stack()):
            construction = self._lines_of_construction.get(frame.f_code, 0)
            if construction == frame.f_lineno:
                continue
            source = "".join(linecache.getlines(frame.f_code.co_filename))
            if not source:
                return None
            # ast.walk() yields a loop before the loops inside it.
            for node in ast.walk(ast.parse(source)):
                if not isinstance(node, (ast.For, ast.While)) or node.lineno < frame.f_code.co_firstlineno:
                    continue
                lines = range(node.lineno, (node.end_lineno or 0) + 1)
                if frame.f_lineno in lines and construction not in lines:
                    return node, frame
        return None


def _stack() -> list[FrameType]:
    """Returns the calling frames outside this package, innermost first."""
    frames = [frame for frame, _ in traceback.walk_stack(sys._getframe())]
    return [frame for frame in frames if not frame.f_globals.get("__name__", "").startswith("ddlaunch.")]


def _present_lines() -> dict[CodeType, int]:
    return {frame.f_code: frame.f_lineno for frame in _stack()}


def _as_counting_loop(loop: ast.For | ast.While, frame: FrameType) -> _CountingLoop | None:
    if not isinstance(loop, ast.For) or not isinstance(loop.target, ast.Name):
        return None
    inside = [node for statement in loop.body for node in ast.walk(statement)]
    assigned = {node.id for node in inside if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    leaves_early = any(isinstance(node, (ast.Break, ast.Return, ast.Raise)) for node in inside)
    bounds = _bounds_of_range(loop.iter)
    if leaves_early or {"exit", "finish"} & _called(inside) or loop.target.id in assigned or not bounds:
        return None
    end = bounds[-1]
    if _called(list(ast.walk(end))) - {"len", "int"}:  # Another call could have side effects.
        return None
    value = eval(compile(ast.Expression(end), "", "eval"), {**frame.f_globals, **frame.f_locals})
    return _CountingLoop(frame.f_code, loop.target.id, int(value))


def _bounds_of_range(iterable: ast.expr) -> list[ast.expr]:
    """Returns the arguments of `range(END)` or `range(START, END)`, also inside a progress bar."""
    if not isinstance(iterable, ast.Call) or not iterable.args:
        return []
    if _called([iterable]) == {"tqdm"}:
        return _bounds_of_range(iterable.args[0])
    return iterable.args if _called([iterable]) <= {"range", "trange"} and len(iterable.args) <= 2 else []


def _called(nodes: list[Any]) -> set[str]:
    """Returns the last part of the name of each function that one of the nodes calls."""
    functions = [node.func for node in nodes if isinstance(node, ast.Call)]
    return {getattr(one, "attr", None) or getattr(one, "id", "") for one in functions}
