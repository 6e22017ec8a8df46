"""Finds the source of running code in its file on disk, even if the file was edited after the program started.

A function whose bytecode is unchanged is found at its new line. There is no source for a function that was changed, or
for a file that cannot be read.
"""
from __future__ import annotations

import ast
import dis
import functools
import linecache
import warnings
from dataclasses import dataclass
from types import CodeType, FrameType
from typing import Any


@dataclass
class _Source:
    nodes: list[Any]
    codes: list[CodeType]  # the code objects of the module and of all its functions


def nodes_in(file: str) -> list[Any]:
    return _read(file).nodes


def code_on_disk(code: CodeType) -> CodeType | None:
    """Returns the equivalent of `code` compiled from the file on disk, or None if the file no longer has that code.

    The line numbers of the result match the syntax nodes from nodes_in().
    """
    same = [one for one in _read(code.co_filename).codes if _essence(one) == _essence(code)]
    return min(same, key=lambda one: abs(one.co_firstlineno - code.co_firstlineno), default=None)


def line_on_disk(frame: FrameType) -> int | None:
    """Returns the line of the file on disk that the frame is executing, or None if that code has been edited."""
    return _line_of_instruction(frame.f_code.co_filename, frame.f_code, frame.f_lasti)


@functools.lru_cache(maxsize=256)
def _line_of_instruction(_file: str, code: CodeType, offset: int) -> int | None:
    """Returns the line of the file on disk for the instruction at `offset` in `code`, or None.

    `_file` only serves as part of the cache key, since code objects from two files may compare equal.
    """
    same = code_on_disk(code)
    starts = dis.findlinestarts(same) if same else ()
    lines = [line for start, line in starts if start <= offset and line]
    return lines[-1] if lines else None


def _essence(code: CodeType) -> tuple[Any, ...]:
    return code.co_name, code.co_code, code.co_names, code.co_varnames


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _read(file: str) -> _Source:
    try:
        with warnings.catch_warnings():
            # Python has already shown the file's syntax warnings when it first compiled it.
            warnings.simplefilter("ignore")
            text = "".join(linecache.getlines(file))
            tree, codes = ast.parse(text), [compile(text, file, "exec", dont_inherit=True)]
    except (SyntaxError, ValueError, OSError):
        return _Source([], [])
    for code in codes:  # The loop appends to `codes`, so it also visits nested functions.
        codes += [one for one in code.co_consts if isinstance(one, CodeType)]
    return _Source(list(ast.walk(tree))[1:], codes)
