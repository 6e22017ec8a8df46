"""The package's entry point. Python runs it as sitecustomize in workers and in the server, or as the server's starter.

This file must parse in any Python 3, so that even an unsupported version removes our entries from the environment and
from sys.path.
"""
import os
import sys

FOLDER = os.path.dirname(__file__)
ROLE = os.environ.pop("DDLAUNCH_PRELOAD_ROLE", "")
SUPPORTED = sys.hexversion >= 0x03080000 and sys.implementation.name == "cpython"
# Python leaves frames with this file name out of tracebacks and warnings, and PyTorch's compiler skips them.
HIDDEN = "<frozen importlib._bootstrap>"
SERVER = ("__init__", "inputs", "observer", "record", "hazards", "packages", "effects", "namespaces", "logs", "watch",
          "lead", "library", "replay", "worker", "server")
# The standard modules that this package imports and that Python may not have loaded at its start. load() removes them
# from sys.modules again.
BORROWED = ("__future__", "_operator", "gc")
STANDARD = os.path.dirname(os.__file__) + "/"


def load(*names: str) -> dict:
    """Executes these modules of our package, and returns the last one's namespace. It leaves sys.modules as it was."""
    borrowed = [name for name in BORROWED if name not in sys.modules]
    path, modules = sys.path[:], []
    try:
        sys.path[:] = [entry for entry in path if str(entry).startswith(STANDARD[:-1])]
        __import__("__future__")
        sys.path[:] = path
        for name in names:
            module = type(os)("_ddl_preload" if name == "__init__" else "_ddl_preload." + name)
            module.__package__ = "_ddl_preload"
            modules.append(module.__name__)
            sys.modules[module.__name__] = module
            with open(os.path.join(FOLDER, name + ".txt"), "rb") as source:
                exec(compile(source.read(), HIDDEN, "exec", optimize=2), vars(module))
        return vars(module)
    finally:
        sys.path[:] = path
        for name in borrowed + modules:
            sys.modules.pop(name, None)


def hide_variables() -> None:
    """Removes our folder from sys.path and PYTHONPATH, and our variables from /proc/self/environ.

    The agent has put DDLAUNCH_PRELOAD_ROLE and PYTHONPATH last in the environment, and our folder first in PYTHONPATH.
    """
    sys.path.remove(FOLDER)
    sys.path_importer_cache.pop(FOLDER, None)
    _, was_set, own = os.environ.pop("PYTHONPATH").partition(":")
    if was_set:
        os.environ["PYTHONPATH"] = own
    try:
        with open("/proc/self/stat", "rb") as stat, open("/proc/self/environ", "rb") as shown:
            end, block = int(stat.read().rpartition(b")")[2].split()[48]), shown.read()
        length = len(block) - block.rindex(b"DDLAUNCH_PRELOAD_ROLE=")
        with open("/proc/self/mem", "r+b", 0) as memory:
            memory.seek(end - length)
            memory.write((os.fsencode("PYTHONPATH=" + own) if was_set else b"").ljust(length, b"\0"))
        # The user's PYTHONPATH was empty, so the agent's value ended with a colon. Python has taken that empty entry
        # for the working directory, which must be removed again.
        if was_set and not own:
            sys.path.remove(os.getcwd())
    except (OSError, ValueError):
        pass


def observe() -> None:
    try:
        observer = load(*SERVER[:3])
        observer["Observer"](observer["Settings"](FOLDER), int(ROLE))
    except Exception:  # If the observer cannot start, the program runs without it.
        return


def load_recorder() -> dict:
    """Loads recorder.py and returns its namespace, or returns {} if the job has no --hang-timeout.

    Call this before the server's main(), and never in a fork. load() removes the standard modules that it has imported
    from sys.modules. In a fork these would be preloaded modules, which other modules import.
    """
    try:
        return load("__init__", "recorder") if SUPPORTED and os.path.exists(FOLDER + "/dumps") else {}
    except Exception:  # Without the recorder, a hang is reported without a dump.
        return {}


def serve_recorder(recorder: dict) -> None:
    try:
        if recorder:
            recorder["install"]()
    except Exception:  # Without the recorder, a hang is reported without a dump.
        return


if __name__ == "__main__":
    if SUPPORTED:
        del sys.path[0]
        load("__init__", "start")["main"](FOLDER)
    os.write(0, b"nothing\nit needs CPython 3.8 or newer")
else:
    this = sys.modules.pop("sitecustomize")
    hide_variables()
    if ROLE.isdigit() or ROLE == "recorder":
        try:
            __import__("sitecustomize")
        finally:
            if SUPPORTED and ROLE.isdigit():
                observe()
            serve_recorder(load_recorder())
    else:
        recorder = load_recorder()
        try:  # Exit on any exception. Python would only print it, and then run the program in the server's process.
            load(*SERVER)["main"](FOLDER, ROLE)
        except BaseException:
            os._exit(1)
        serve_recorder(recorder)
    if sys.modules.setdefault("sitecustomize", this) is this:
        raise ImportError(name="sitecustomize")
