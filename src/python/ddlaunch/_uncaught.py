"""Tells the agent when an exception has ended the main thread, and shortens Python's exit afterwards.

Python calls threading._shutdown() first when it exits. By then any sys.excepthook and its debugger have returned, and
no thread has been joined yet. The agent decides whether this process is a rank. Python still exits by itself, so the
exit code is the real one, and the exit handlers of native libraries run.
"""
from __future__ import annotations

import _socket
import atexit
import contextlib
import ctypes
import gc
import io
import os
import stat
import sys
import threading
import types

from ._program_files import is_library

_MAGIC = b"uncaught\n"  # begins the report, and must equal kUncaughtMagic in run/workers/worker_channel.cpp
_MAX_TEXT_BYTES = 2000
_AGENT_TIMEOUT_SECONDS = 1
_BUFFERED_FILES = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)

_join_threads = vars(threading)["_shutdown"]
shortens_exit = False  # the preloader reads this, and leaves its objects frozen


def _uncaught_error() -> BaseException | None:
    """Consoles and test runners also set sys.last_value, but their tracebacks do not begin at the outermost frame."""
    traceback = getattr(sys, "last_traceback", None)
    if traceback is None or sys.flags.inspect or os.environ.get("PYTHONINSPECT"):
        return None
    frame = traceback.tb_frame
    is_outermost = frame.f_back is None and frame.f_code.co_name in ("<module>", "_run_module_as_main")
    return sys.last_value if is_outermost else None


def _tell_agent(path: str, error: BaseException) -> None:
    """The report holds while its connection is open, so an exit handler that calls exec withdraws it."""
    text = type(error).__name__
    with contextlib.suppress(Exception):
        text += f": {error}"
    with contextlib.closing(_socket.socket(_socket.AF_UNIX)) as connection:
        connection.settimeout(_AGENT_TIMEOUT_SECONDS)
        connection.connect(path)
        connection.send(_MAGIC + text.encode("utf-8", "replace")[:_MAX_TEXT_BYTES], _socket.MSG_NOSIGNAL)
        connection.detach()


def _may_save_when_deleted(kind: type) -> bool:
    """Whether this is a class of files that Python code implements, or has a __del__ of the program's own."""
    if io.IOBase.__base__ in kind.__mro__:
        return kind.__module__ not in ("_io", "socket", "http.client", "urllib3.response")
    finalizers = [vars(base).get("__del__") for base in kind.__mro__]
    files = [finalizer.__code__.co_filename for finalizer in filter(None, finalizers) if hasattr(finalizer, "__code__")]
    if files and kind.__module__ in ("tempfile", "shelve", "dbm.dumb"):
        return True
    return not all(map(is_library, files))


def _is_open_generator(value: object) -> bool:
    """Whether this is a generator of the program's own that may still have a `finally` to run."""
    return type(value) is types.GeneratorType and bool(value.gi_frame) and not is_library(value.gi_code.co_filename)


def _descriptors_of_written_files() -> set[int]:
    descriptors = set()
    for entry in os.scandir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):
            is_written = entry.stat(follow_symlinks=False).st_mode & stat.S_IWUSR
            if is_written and entry.is_file() and entry.stat().st_nlink > 0:
                descriptors.add(int(entry.name))
    return descriptors


def _flush_files() -> bool:
    """Returns whether that completes the program's output. A binary file may lack an end that a destructor writes."""
    objects = gc.get_objects()
    if any(map(_may_save_when_deleted, set(map(type, objects)))) or any(map(_is_open_generator, objects)):
        return False
    complete = {0, 1, 2}
    for file in [one for one in objects if type(one) in _BUFFERED_FILES]:
        with contextlib.suppress(ValueError):  # it is closed, or has no descriptor
            if file.writable():
                file.flush()
            if isinstance(file, io.TextIOWrapper):
                complete.add(file.fileno())
    return _descriptors_of_written_files() <= complete


def _drop_leak_reports() -> None:
    """nanobind lists unfreed objects on C's stderr at the end of Python's teardown, which would bury the traceback.

    Only that stream is silenced. Descriptor 2, sys.stderr and std::cerr still work."""
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    if hasattr(libc, "gnu_get_libc_version") and (sink := libc.fopen(b"/dev/null", b"w")):  # elsewhere it is constant
        ctypes.c_void_p.in_dll(libc, "stderr").value = sink


def _skip_teardown() -> None:
    """Freeing PyTorch's and a trainer's objects takes seconds. Python now finds none that it could free."""
    _drop_leak_reports()
    ctypes.pythonapi.Py_IncRef(ctypes.py_object([dict(sys.modules), dict(vars(sys))]))
    gc.freeze()
    sys.modules.clear()


class _AfterExitHandlers:
    """Python releases the arguments of exit handlers when the last handler has run."""

    def __del__(self) -> None:
        with contextlib.suppress(Exception):
            if _flush_files():
                _skip_teardown()
                return
        gc.unfreeze()


def _report_and_join_threads() -> None:
    global shortens_exit
    with contextlib.suppress(Exception):  # without an agent, Python exits as usual
        error = _uncaught_error()
        if error is not None:
            _tell_agent(os.environ["DDLAUNCH_AGENT_SOCKET"], error)
            atexit.register(id, _AfterExitHandlers())
            shortens_exit = True
    _join_threads()


vars(threading)["_shutdown"] = _report_and_join_threads
