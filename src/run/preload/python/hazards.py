"""What a process may hold that its forks would lose, or would wrongly share."""
from __future__ import annotations

import gc
import os
import signal
import sys
import time
import warnings
from contextlib import suppress

from . import Refusal, read

STATELESS_FILES = ("/dev/null", "/dev/urandom")
TRACERS = ("coverage", "debugpy", "pydevd")


def open_files() -> dict[int, str]:
    """Beyond the standard streams."""
    files = {}
    for name in os.listdir("/proc/self/fd"):
        with suppress(FileNotFoundError):  # the listing's own
            files[int(name)] = os.readlink(f"/proc/self/fd/{name}")
    return {number: file for number, file in files.items() if number > 2}


def check_tracers() -> None:
    if sys.gettrace() or sys.getprofile() or any(name in sys.modules for name in TRACERS):
        raise Refusal("a debugger, profiler or coverage tool starts with Python")


def keeps_threads() -> bool:
    for _ in range(20):  # a thread is listed for a moment after it was joined
        if len(os.listdir("/proc/self/task")) == 1:
            return False
        time.sleep(0.01)
    return True


def try_fork() -> None:
    """Threads are counted afterwards: OpenBLAS ends its own before a fork, and starts new ones when it needs them."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        child = os.fork()
    if child == 0:
        os._exit(getattr(sys.modules.get("torch.cuda"), "_is_in_bad_fork", bool)())
    if keeps_threads():
        raise Refusal("starts a thread")
    if os.waitpid(child, 0)[1]:
        raise Refusal("calls CUDA, or breaks forks in another way")


def check_memory(varying: list[str]) -> None:
    maps = os.fsdecode(read("/proc/self/maps"))
    for line in maps.splitlines():
        if line.split(None, 2)[1] in ("rw-s", "-w-s", "rwxs"):
            raise Refusal(f"maps shared memory ({line.split(None, 5)[-1]})")
    for name in varying:
        if name.endswith("_VISIBLE_DEVICES") and ("/libcuda.so" in maps or "/libamdhip64" in maps):
            raise Refusal(f"loads a GPU driver, and {name} differs between workers")


def check_generators() -> None:
    """NumPy draws 128 bits for a generator without a seed. Only the global one is seeded again in a worker."""
    if numpy := sys.modules.get("numpy.random"):
        known = numpy.mtrand._rand._bit_generator._seed_seq
        for one in gc.get_objects():
            if type(one) is numpy.SeedSequence and one is not known and type(one.entropy) is int and one.entropy >> 64:
                raise Refusal("makes a NumPy generator without a seed")


def check_process(own_files: tuple[int, ...], varying: list[str]) -> None:
    for number, file in open_files().items():
        if number not in own_files and file not in STATELESS_FILES:
            raise Refusal(f"keeps {file} open")
    if getattr(sys.modules.get("torch.cuda"), "_initialized", False):
        raise Refusal("initialises CUDA")
    with suppress(ChildProcessError):
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        raise Refusal("starts a process")
    if any(signal.getitimer(timer)[0] for timer in (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF)):
        raise Refusal("sets a timer")
    check_memory(varying)
    try_fork()
