"""Detects hazards: what an import may do that makes a fork unsafe, such as starting a thread or opening a file.

A fork would either lose such state, or wrongly share it with the other workers.
"""
from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import gc
import os
import sys
import time

from . import TYPE_CHECKING, Refusal, mapped_files, namespace, read
from .inputs import directory, loaded_torch

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import Any

# The descriptions of the hazards. In a message, each follows the name of the module that has caused it.
PID = "asks for the process id"
RANDOM_NAME = "draws a random value"
RANDOM_SEED = "makes a random generator without a seed"
CUDA = "initialises CUDA"
THREAD = "starts a thread"
CLOCK = "keeps the time of its import"
WRITES = "writes a file"
NETWORK = "connects to the network"
LIMITS = "changes a limit of the process"
SIGNALS = "sets a signal handler"
LOGGING = "configures the root logger"
TERMINAL_SIZE = "asks for the size of the terminal"
LISTS_VARIABLES = "goes through all variables"
TORCH_GENERATOR = "uses PyTorch's global generator"
NUMPY_GENERATOR = "uses NumPy's global generator"
DIFFERS = "which differs between workers or rounds"

# These hazards are accepted in a module that the user has listed with --preload, since the user has asked for it to be
# imported before the program's first line.
ALLOWED_IN_LISTS = (RANDOM_NAME, CLOCK, WRITES, NETWORK, LIMITS, SIGNALS, LOGGING, TERMINAL_SIZE, TORCH_GENERATOR,
                    NUMPY_GENERATOR)

STATELESS_FILES = ("/dev/null", "/dev/urandom")
TRACERS = ("coverage", "debugpy", "pydevd")
CONTAINERS = (dict, list, tuple)
NO_CLOCKS = (type(os), type(None), type(os.__spec__), set, frozenset)
DAY = 86400
# Native libraries build the names of variables with these prefixes at run time, so searching their files for a whole
# name does not find it.
COMPOSED_NAMES = (b"OMP_", b"KMP_", b"MKL_", b"DNNL_", b"ONEDNN_", b"GLOG_", b"LC_")
MENTIONS: dict[tuple[str, bytes], bool] = {}


def check_tracers() -> None:
    if sys.gettrace() or sys.getprofile() or any(name in sys.modules for name in TRACERS):
        raise Refusal("a debugger, profiler or coverage tool starts with Python")


def open_files(names: Any) -> Iterator[str]:
    for name in names:
        try:
            yield os.readlink(f"/proc/self/fd/{name}")
        except OSError:  # The descriptor has been closed, like the one that listing /proc/self/fd itself has used.
            continue


def descriptors() -> set[str]:
    return {name for name in os.listdir("/proc/self/fd") if os.access(f"/proc/self/fd/{name}", os.F_OK)}


def read_if_there(path: str) -> bytes:
    """Returns the file's content, or b"" if it cannot be read. gVisor's /proc lacks some files."""
    try:
        return read(path)
    except OSError:
        return b""


def mentions(file: str, name: bytes) -> bool:
    if (file, name) not in MENTIONS:
        try:
            with open(file, "rb") as library:
                while (block := library.read(1 << 24)) and name + b"\0" not in block:
                    library.seek(-len(name) if len(block) == 1 << 24 else 0, os.SEEK_CUR)
        except OSError:
            block = b""
        MENTIONS[file, name] = bool(block)
    return MENTIONS[file, name]


def variable_of_native_code(keys: Iterable[Any], package: str, libraries: set[str]) -> bytes | None:
    """Returns the first environment variable among `keys` that the package's compiled code may read, or None.

    Reads by compiled code cannot be observed. So a variable counts if its name starts with the package's name or a
    known prefix, or occurs in one of `libraries`. *_VISIBLE_DEVICES never counts: GPU drivers read it only when they
    are initialised, which happens after the fork.
    """
    names = sorted(key for key in keys if isinstance(key, bytes) and not key.endswith(b"_VISIBLE_DEVICES"))
    return next((name for name in names if name.startswith((package.upper().encode(), *COMPOSED_NAMES))
                 or any(mentions(file, name) for file in libraries)), None)


def replaced_library(here: set[str], in_workers: set[str]) -> str:
    """Returns a shared library that the workers load from another path than the preloader does, or "".

    That happens if the program first loads its own copy, for example of libgomp or libnccl.
    """
    stems = {file[file.rindex("/"):].partition(".so")[0] for file in here - in_workers}
    return min((file for file in in_workers - here if file[file.rindex("/"):].partition(".so")[0] in stems), default="")


def keeps_time(values: Any, began: float, began_monotonic: float) -> bool:
    """Returns whether a module's variables hold a clock reading from its import, or a deadline made from one.

    It also searches the objects and small containers in these `values`, two levels deep.
    """
    now = time.monotonic()
    for level in range(3):
        deeper = []
        for one in [one for one in values if type(one) is not str and not callable(one)]:
            kind = type(one)
            if kind is float:
                if began <= one <= began + DAY or (began_monotonic <= one <= now and one % 1):
                    return True
            elif kind is int:
                if began - 1 <= one <= began + 60 or began * 1e9 <= one <= (began + 60) * 1e9:
                    return True
            elif kind.__name__ == "datetime" and kind.__module__ == "datetime":
                if 1971 < one.year < 9999 and abs(one.timestamp() - began) < DAY:
                    return True
            elif level < 2 and kind not in NO_CLOCKS and (kind not in CONTAINERS or len(one) < 32):
                deeper.append(one)
        values = gc.get_referents(*deeper)
    return False


class Driver:
    """Checks whether CUDA is initialised. NVIDIA's driver may be loaded before a fork, but must not be initialised."""

    def __init__(self) -> None:
        self.library: Any = None

    def find(self) -> None:
        ctypes = namespace(sys.modules.get("ctypes"))
        if not self.library and "pointer" in ctypes and "cdll" in ctypes:
            try:
                self.count = ctypes["pointer"](ctypes["c_int"]())
                self.library = ctypes["CDLL"]("libcuda.so.1", os.RTLD_NOLOAD).cuDeviceGetCount
            except (OSError, AttributeError):
                return

    def state(self) -> tuple[bool, bool]:
        """Whether PyTorch has initialised CUDA, and whether anybody has initialised the driver."""
        self.find()
        by_torch = bool(namespace(sys.modules.get("torch.cuda")).get("_initialized"))
        return by_torch, self.library is not None and self.library(self.count) == 0


def generator_states(package: str) -> dict[str, Any]:
    """Returns the states of the global random generators, keyed by the hazard that a change of state means.

    A generator is left out if its module has not been loaded yet, or if it belongs to `package` itself.
    """
    states = {}
    if (shared := namespace(sys.modules.get("random")).get("_inst")) is not None:
        states["uses the generator of the module random"] = shared.getstate()
    if package != "numpy" and (shared := namespace(sys.modules.get("numpy.random.mtrand")).get("_rand")) is not None:
        state = shared.get_state(legacy=False)["state"]
        states[NUMPY_GENERATOR] = state.get("pos"), bytes(state.get("key", b""))
    torch = loaded_torch()
    if package != "torch" and "default_generator" in torch:
        modes = getattr(torch["_C"], "_len_torch_dispatch_stack", int)()
        if not modes and not getattr(torch["_C"], "_len_torch_function_stack", int)():
            states[TORCH_GENERATOR] = torch["default_generator"].get_state()[:64].tolist()
    return states


def threads() -> set[str]:
    return set(os.listdir("/proc/self/task"))


def lasts(some: set[str], pause: float) -> bool:
    """Returns whether any of the threads with the ids `some` keeps running. jemalloc's thread is safe and ignored.

    It checks repeatedly, since /proc lists a thread briefly before it has its name, and briefly after it has ended.
    """
    for _ in range(20):
        names = []
        for thread in some:
            try:
                names.append(read(f"/proc/self/task/{thread}/comm"))
            except OSError:
                continue
        if all(name.startswith(b"jemalloc_bg") for name in names):
            return False
        time.sleep(pause)
    return True


class ThreadPools:
    """Tracks OpenBLAS's threads. They are no hazard: each copy starts them when loaded, and ends them before a fork."""

    def __init__(self) -> None:
        self.libraries: set[str] = set()
        self.threads: set[str] = set()

    def has_grown(self) -> bool:
        before, self.libraries = self.libraries, {file for file in mapped_files() if "openblas" in file}
        return bool(self.libraries - before)


class ProcessState:
    """Records the process's state before a package is imported, so that hazards() can report what has changed."""

    def __init__(self, package: str, driver: Driver) -> None:
        self.package, self.driver = package, driver
        self.descriptors = descriptors()
        self.threads = threads()
        self.facts = self.current_facts()

    def current_facts(self) -> dict[str, Any]:
        facts = {
            CUDA: self.driver.state(),
            "starts a process": read_if_there("/proc/thread-self/children"),
            "reads the standard input": os.lseek(0, 0, os.SEEK_CUR),
            "sets a timer": [bool(_signal.getitimer(timer)[0]) for timer in range(3)],
            "changes the working directory": directory(),
            "changes sys.argv": list.copy(sys.argv) if isinstance(sys.argv, list) else None,
            LIMITS: read_if_there("/proc/self/limits"),
            SIGNALS: list(map(_signal.getsignal, range(1, 32))),
            LOGGING: (0, 30),
            **generator_states(self.package),
        }
        if root := namespace(sys.modules.get("logging")).get("root"):
            facts[LOGGING] = len(root.handlers), root.level
        return facts

    def hazards(self, pools: ThreadPools) -> list[str]:
        now = self.current_facts()
        found = [hazard for hazard, before in self.facts.items() if now.get(hazard, before) != before]
        found += [f"keeps {file} open" for file in open_files(descriptors() - self.descriptors)
                  if file not in STATELESS_FILES]
        if new := threads() - self.threads - pools.threads:
            if pools.has_grown():
                pools.threads |= new
            elif lasts(new, 0.002):
                found.append(THREAD)
        return found


def why_no_fork(varying: list[str], driver: Driver) -> str:
    """Makes a final check of the whole process after imports. Returns why it cannot be forked safely, or "".

    Threads are counted only after a trial fork, since OpenBLAS ends its threads before a fork.
    """
    maps = os.fsdecode(read("/proc/self/maps"))
    for line in maps.splitlines():
        if line.split(None, 2)[1] in ("rw-s", "-w-s", "rwxs"):
            return f"maps shared memory ({line.split(None, 5)[-1]})"
    for name in varying:
        if name.endswith("_VISIBLE_DEVICES") and "/libamdhip64" in maps:
            return f"loads AMD's GPU runtime, and {name} differs between workers"
    child = os.fork()
    # The child fails if PyTorch finds CUDA unusable after the fork. That does not matter if there is no driver.
    if child == 0:
        os._exit(bool(driver.library) and getattr(sys.modules.get("torch.cuda"), "_is_in_bad_fork", bool)())
    if os.waitpid(child, 0)[1]:
        return "calls CUDA, or breaks forks in another way"
    return THREAD if lasts(threads() - {str(os.getpid())}, 0.05) else ""
