"""Tracks the side effects of an import: on the environment, on lists such as sys.path, and on the output streams.

The preloader records these effects and then undoes them. A forked worker repeats them when its program reaches that
import.
"""
from __future__ import annotations

import os
import sys

from . import TYPE_CHECKING, inputs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

# Each preloaded module has a log of events. An event is a tuple that begins with one of the kinds below, except that
# the import of another module is logged as just that module's name.
# The first four kinds record what the module has read. A fork checks that these values are unchanged.
READ, NATIVE, QUESTION, USES = range(4)
PATCH, LIST, ALIAS, CALL = range(4, 8)  # These kinds record what the module has done. A fork repeats these actions.


class NativeEnvironment:
    """Reads the C library's environment. os.environ does not see the changes that compiled code makes to it."""

    def __init__(self, ctypes: Any) -> None:
        self.ctypes = ctypes
        self.address = ctypes.c_void_p.in_dll(ctypes.CDLL(None), "environ")
        self.pointers, self.variables = b"", {b"": b""}

    def get(self) -> dict[bytes, bytes]:
        """Returns the environment variables. It returns the same dict object for as long as they are unchanged.

        Comparing the pointers in `environ` is enough, since setenv() allocates a new string for a new value.
        """
        size = self.ctypes.sizeof(self.address)
        start = self.address.value
        if start and self.pointers and self.ctypes.string_at(start, len(self.pointers)) == self.pointers:
            return self.variables
        entries, self.variables, count = self.ctypes.cast(start, self.ctypes.POINTER(self.ctypes.c_char_p)), {}, 0
        while start and (entry := entries[count]) is not None:
            name, _, value = entry.partition(b"=")
            self.variables.setdefault(name, value)
            count += 1
        self.pointers = self.ctypes.string_at(start, size * (count + 1)) if start else b""
        return self.variables


def differences(before: dict[bytes, bytes], after: dict[bytes, bytes]) -> dict[bytes, bytes | None]:
    return {name: after.get(name) for name, _ in before.items() ^ after.items()}


def put_variable(name: bytes, content: bytes | None) -> None:
    if content is None:
        os.unsetenv(name)
    else:
        os.putenv(name, content)


def edit_list(target: list, before: tuple, after: tuple) -> None:
    """Applies to `target` the edits that turned `before` into `after`.

    Items that were added at the end are appended to `target`. Other new items go to its front.
    """
    kept = [index for index, item in enumerate(after) if item in before]
    last = kept[-1] if kept else len(after)
    front = [item for item in after[:last] if item not in before]
    back = [item for item in after[last:] if item not in before]
    gone = [item for item in before if item not in after]
    target[:] = [*front, *(item for item in target if item not in gone and item not in front),
                 *(item for item in back if item not in target)]


def write(number: int, data: bytes) -> None:
    stream = sys.stdout if number == 1 else sys.stderr
    try:
        if inputs.value(inputs.STREAMS[number - 1]):
            stream.flush()
            stream.buffer.write(data)
        else:
            stream.write(data.decode(errors="replace"))
    except (OSError, ValueError, AttributeError):
        return


class Effects:
    """Finds the side effects of imports by comparing the process with its state at the previous check."""

    def __init__(self, ctypes: Any, warnings: Any) -> None:
        self.warnings = warnings
        self.libc = ctypes.CDLL(None)
        self.native = NativeEnvironment(ctypes)
        self.variables = self.native.get()
        self.start = self.current_lists(), self.variables, dict(inputs.environment)
        # Let warnings through while preloading. In each fork, the program's own filters decide which are shown.
        warnings.resetwarnings()
        warnings.simplefilter("ignore", ResourceWarning)
        self.lists = self.current_lists()
        self.names = set(sys.modules)
        self.written = [self.size(1), self.size(2)]

    def live_lists(self) -> tuple[list, ...]:
        return sys.path, sys.meta_path, sys.path_hooks, self.warnings.filters

    def current_lists(self) -> list[tuple]:
        return list(map(tuple, self.live_lists()))

    def size(self, number: int) -> int:
        stream = sys.__stdout__ if number == 1 else sys.__stderr__
        if stream and not stream.closed:
            stream.flush()
        return os.lseek(number, 0, os.SEEK_CUR)

    def new_events(self, loaded: Any) -> Iterator[tuple]:
        """Yields an event for each side effect since the last call.

        `loaded` has the names of the modules with a log of their own. Any other new name in sys.modules is an alias.
        """
        if (variables := self.native.get()) is not self.variables:
            yield from ((CALL, put_variable, *change) for change in differences(self.variables, variables).items())
            self.variables = variables
        if (lists := self.current_lists()) != self.lists:
            yield from ((LIST, index, self.lists[index], now) for index, now in enumerate(lists)
                        if now != self.lists[index])
            self.lists = lists
        if len(sys.modules) != len(self.names):
            yield from ((ALIAS, name) for name in sys.modules.keys() - self.names if name not in loaded)
            self.names = set(sys.modules)
        self.libc.fflush(None)
        for number in (1, 2):
            if (size := self.size(number)) > (start := self.written[number - 1]):
                yield CALL, write, number, os.pread(number, size - start, start)
                self.written[number - 1] = size

    def undo(self) -> None:
        lists, native, environment = self.start
        for live, start in zip(self.live_lists(), lists):  # noqa: B905
            live[:] = start
        for variable, content in differences(inputs.environment, environment).items():
            inputs.set_variable(variable, content)
        for variable, content in differences(self.native.get(), native).items():
            put_variable(variable, content)

    def edit(self, index: int, before: tuple, after: tuple) -> None:
        edit_list(self.live_lists()[index], before, after)
        self.warnings._filters_mutated()
