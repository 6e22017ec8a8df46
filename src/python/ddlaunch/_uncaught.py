"""Tells the agent when an uncaught exception has ended the main thread, and then speeds up Python's exit.

This module wraps threading._shutdown(), which is the first function that Python calls when it exits. By then
sys.excepthook and any debugger that it started have returned, and no thread has been joined yet. The agent decides
whether this process is a rank. Python still exits by itself, so the exit code is unchanged, and the exit handlers of
native libraries run.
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

# The report to the agent begins with these bytes. They must equal kUncaughtMagic in run/workers/worker_channel.cpp.
_MAGIC = b"uncaught\n"
_MAX_TEXT_BYTES = 2000
_AGENT_TIMEOUT_SECONDS = 1
_BUFFERED_FILES = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)

_join_threads = vars(threading)["_shutdown"]
# Set after an uncaught exception was reported. The preloader's exit code then skips its garbage collection, and leaves
# the objects that it froze with gc.freeze() alone.
shortens_exit = False


def _uncaught_error() -> BaseException | None:
    """Returns the exception that ended the main thread, or None if there is none or an interactive prompt follows.

    Consoles and test runners also set sys.last_value, but their tracebacks do not begin at the outermost frame.
    """
    traceback = getattr(sys, "last_traceback", None)
    if traceback is None or sys.flags.inspect or os.environ.get("PYTHONINSPECT"):
        return None
    frame = traceback.tb_frame
    is_outermost = frame.f_back is None and frame.f_code.co_name in ("<module>", "_run_module_as_main")
    return first_member(sys.last_value) if is_outermost and sys.last_value is not None else None


def first_member(error: BaseException) -> BaseException:
    """Returns the first exception within an exception group, of Python or of its backport, or else `error` itself."""
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
    return first_member(error.exceptions[0]) if is_group else error  # type: ignore[attr-defined]


def _tell_agent(path: str, error: BaseException) -> None:
    """Sends the exception's type and message to the agent's socket at `path`, and leaves the connection open.

    The agent discards the report when the connection closes, as it does if an exit handler calls exec.
    """
    text = type(error).__name__
    with contextlib.suppress(Exception):
        text += f": {error}"
    with contextlib.closing(_socket.socket(_socket.AF_UNIX)) as connection:
        connection.settimeout(_AGENT_TIMEOUT_SECONDS)
        connection.connect(path)
        connection.send(_MAGIC + text.encode("utf-8", "replace")[:_MAX_TEXT_BYTES], _socket.MSG_NOSIGNAL)
        connection.detach()


def _may_save_when_deleted(kind: type) -> bool:
    """Whether objects of this class may write data when they are destroyed.

    That is assumed for file classes that are implemented in Python, and for classes with a __del__ that belongs to the
    program, tempfile, shelve or dbm.dumb.
    """
    if io.IOBase.__base__ in kind.__mro__:
        return kind.__module__ not in ("_io", "socket", "http.client", "urllib3.response")
    finalizers = [vars(base).get("__del__") for base in kind.__mro__]
    files = [finalizer.__code__.co_filename for finalizer in filter(None, finalizers) if hasattr(finalizer, "__code__")]
    if files and kind.__module__ in ("tempfile", "shelve", "dbm.dumb"):
        return True
    return not all(map(is_library, files))


def _is_open_generator(value: object) -> bool:
    """Whether `value` is an unfinished generator from the program's own code, which may have a `finally` to run."""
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
    """Flushes the open files, and returns whether all output is complete even if no destructor runs.

    That is not certain if a binary file is open for writing, since a destructor may still have to write its trailer.
    """
    objects = gc.get_objects()
    if any(map(_may_save_when_deleted, set(map(type, objects)))) or any(map(_is_open_generator, objects)):
        return False
    complete = {0, 1, 2}
    for file in [one for one in objects if type(one) in _BUFFERED_FILES]:
        with contextlib.suppress(ValueError):  # ValueError means that the file is closed or has no descriptor.
            if file.writable():
                file.flush()
            if isinstance(file, io.TextIOWrapper):
                complete.add(file.fileno())
    return _descriptors_of_written_files() <= complete


def _drop_leak_reports() -> None:
    """Redirects C's `stderr` stream to /dev/null. Descriptor 2, sys.stderr and std::cerr still work.

    nanobind lists all unfreed objects on that stream when Python exits, and the list would bury the traceback.
    """
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    # Only glibc lets a program assign `stderr`. In other C libraries it is a constant.
    if hasattr(libc, "gnu_get_libc_version") and (sink := libc.fopen(b"/dev/null", b"w")):
        ctypes.c_void_p.in_dll(libc, "stderr").value = sink


def _skip_teardown() -> None:
    """Keeps Python from freeing the program's objects at exit, which takes seconds for PyTorch and a trainer.

    The modules get an extra reference that is never released, and the garbage collector is told to ignore all objects.
    """
    _drop_leak_reports()
    ctypes.pythonapi.Py_IncRef(ctypes.py_object([dict(sys.modules), dict(vars(sys))]))
    gc.freeze()
    sys.modules.clear()


class _AfterExitHandlers:
    """An object whose __del__ runs after all exit handlers, and skips Python's teardown if no output would be lost.

    It is passed as an argument to atexit.register(). Python releases those arguments after the last handler has run.
    """

    def __del__(self) -> None:
        with contextlib.suppress(Exception):
            if _flush_files():
                _skip_teardown()
                return
        gc.unfreeze()


def _report_and_join_threads() -> None:
    global shortens_exit
    with contextlib.suppress(Exception):  # If the agent cannot be reached, Python exits as usual.
        error = _uncaught_error()
        if error is not None:
            _tell_agent(os.environ["DDLAUNCH_AGENT_SOCKET"], error)
            atexit.register(id, _AfterExitHandlers())
            shortens_exit = True
    _join_threads()


vars(threading)["_shutdown"] = _report_and_join_threads
