"""The source of the code that is running, as far as the file on disk still has it.

A file may be saved again while its program runs. A function whose bytecode is still the same is found at its new
place. Of any other, and of a file that cannot be read, nothing is known.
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
    """The same code, with the line numbers that it has in nodes_in()."""
    same = [one for one in _read(code.co_filename).codes if _essence(one) == _essence(code)]
    return min(same, key=lambda one: abs(one.co_firstlineno - code.co_firstlineno), default=None)


def line_on_disk(frame: FrameType) -> int | None:
    """The line in nodes_in() that the frame is executing."""
    return _line_of_instruction(frame.f_code.co_filename, frame.f_code, frame.f_lasti)


@functools.lru_cache(maxsize=256)
def _line_of_instruction(_file: str, code: CodeType, offset: int) -> int | None:
    """The file is part of the cache's key, since code objects of two files may be equal."""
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
            warnings.simplefilter("ignore")  # the import has shown them already
            text = "".join(linecache.getlines(file))
            tree, codes = ast.parse(text), [compile(text, file, "exec", dont_inherit=True)]
    except (SyntaxError, ValueError, OSError):
        return _Source([], [])
    for code in codes:  # the list grows
        codes += [one for one in code.co_consts if isinstance(one, CodeType)]
    return _Source(list(ast.walk(tree))[1:], codes)
