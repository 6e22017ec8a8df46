"""Runs a thread in a worker that dumps PyTorch's flight recorder when the agent asks (see recorder_dump.cpp).

It is used with --hang-timeout. PyTorch itself dumps only when a collective fails, and in 2.16 no other process can
trigger a dump. The thread starts when the program imports torch. It blocks all signals, and the module `threading` does
not know of it.
"""
from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import _thread
import os
import sys
from _io import FileIO

from . import TYPE_CHECKING, machinery, namespace, version_of

if TYPE_CHECKING:
    from typing import Any


def setting(*names: str) -> str:
    return next(filter(None, map(os.environ.get, names)), "")


def prefix() -> str:
    """Returns the path of a dump without the rank, chosen as DebugInfoWriter in PyTorch's FlightRecorder.cpp does."""
    cache = setting("XDG_CACHE_HOME") or (setting("HOME") or "/tmp") + "/.cache"
    named = setting("TORCH_FR_DUMP_TEMP_FILE", "TORCH_NCCL_DEBUG_INFO_TEMP_FILE")
    return os.path.abspath(named or cache + "/torch/comm_lib_trace_rank_")


def nccl_trace() -> bytes:
    """Returns the first flight recorder trace of an NCCL backend that has entries, or b"" if none has.

    Stack traces are included only with TORCH_INCLUDE_STACK_TRACE=1. They take seconds, since PyTorch imports its
    compiler to make them.
    """
    stacks = setting("TORCH_INCLUDE_STACK_TRACE") == "1"
    c10d = namespace(sys.modules.get("torch._C._distributed_c10d"))
    traces = []
    if "FlightRecorderHook" in c10d:
        traces += [c10d["_dump_fr_trace"](True, stacks, False, backend) for backend in ("nccl2", "nccl-lazy")]
    if "_dump_nccl_trace" in c10d:
        traces.append(c10d["_dump_nccl_trace"](True, stacks, False))
    return next((trace for trace in traces if b"profiling_name" in trace), b"")


def dump(versions: dict[str, object]) -> str:
    """Writes this rank's dump, and returns the prefix of its path, or "" if there is nothing to dump.

    A dump that PyTorch itself has written since the start is not overwritten, since it shows the moment of failure.
    """
    is_off = setting("TORCH_FR_DUMP_ON_TIMEOUT", "TORCH_NCCL_DUMP_ON_TIMEOUT").lower() in ("0", "n", "no", "f", "false")
    trace = b"" if is_off else nccl_trace()
    path = prefix() + setting("RANK")
    if trace and version_of(path) in (None, versions.get(path, version_of(path))):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with FileIO(path, "w") as file:
            file.write(trace)
    versions[path] = version_of(path)
    return prefix() if trace else ""


def serve(sockets: Any, listener: Any) -> None:
    first = prefix() + setting("RANK")
    versions: dict[str, object] = {first: version_of(first)}
    while True:
        connection = sockets.socket(fileno=listener._accept()[0])
        try:
            user = connection.getsockopt(sockets.SOL_SOCKET, sockets.SO_PEERCRED, 12)[4:8]
            if int.from_bytes(user, sys.byteorder) in (0, os.getuid()):
                connection.send(b"+")
                connection.send(os.fsencode(dump(versions)))
        except Exception:  # If the dump fails, the agent's hang report simply names no dump.
            continue
        finally:
            connection.close()


def serve_quietly(*arguments: Any) -> None:
    try:
        serve(*arguments)
    except OSError:  # The program has closed the listening socket's descriptor.
        return


def start() -> None:
    mask = _signal.pthread_sigmask(_signal.SIG_BLOCK, _signal.valid_signals())
    try:
        sockets = __import__("_socket")
        listener = sockets.socket(sockets.AF_UNIX)
        listener.setblocking(True)
        listener.bind(f"\0ddlaunch-recorder-{os.getpid()}")
        listener.listen()
        _thread.start_new_thread(serve_quietly, (sockets, listener))
    except (OSError, RuntimeError):
        return
    finally:
        _signal.pthread_sigmask(_signal.SIG_SETMASK, mask)


def install() -> None:
    original, waiting = machinery["_find_and_load"], [os.getpid()]

    def find_and_load(name: str, import_: Any) -> Any:
        if name == "torch" and waiting == [os.getpid()]:
            waiting.clear()
            if machinery["_find_and_load"] is find_and_load:
                machinery["_find_and_load"] = original
            start()
        return original(name, import_)

    if "torch" in sys.modules:
        start()
    else:
        machinery["_find_and_load"] = find_and_load
