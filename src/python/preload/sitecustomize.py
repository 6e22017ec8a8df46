"""Where Python enters the package: as sitecustomize of an observer or the server, or as the script that starts one.

The syntax is that of any Python 3, which must get as far as hiding our traces.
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
# What the package imports beyond what every Python has loaded.
BORROWED = ("__future__", "_operator", "gc")
STANDARD = os.path.dirname(os.__file__) + "/"


def load(*names: str) -> dict:
    """The namespace of the last of these modules. Nothing of them stays in sys.modules."""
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
    """The agent has put our two variables last, with the folder in front of the user's PYTHONPATH."""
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
        if was_set and not own:  # an empty variable names no folder, but an empty entry does
            sys.path.remove(os.getcwd())
    except (OSError, ValueError):
        pass


def observe() -> None:
    try:
        observer = load(*SERVER[:3])
        observer["Observer"](observer["Settings"](FOLDER), int(ROLE))
    except Exception:  # the program runs without an observer
        return


def load_recorder() -> dict:
    """Empty without --hang-timeout. This must come before the server's `main`, and not in a fork.

    `load` borrows modules and drops them again. In a fork it would drop the preloaded ones, which others import."""
    try:
        return load("__init__", "recorder") if SUPPORTED and os.path.exists(FOLDER + "/dumps") else {}
    except Exception:  # a hang then ends without a dump
        return {}


def serve_recorder(recorder: dict) -> None:
    try:
        if recorder:
            recorder["install"]()
    except Exception:  # a hang then ends without a dump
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
        try:  # Python would report an exception and go on to run the program
            load(*SERVER)["main"](FOLDER, ROLE)
        except BaseException:
            os._exit(1)
        serve_recorder(recorder)
    if sys.modules.setdefault("sitecustomize", this) is this:
        raise ImportError(name="sitecustomize")
