"""Makes a starting Python warm. A .pth file in each environment runs this script if TEST_WARM_START names it.

README.md explains the steps, and when a Python starts as usual instead.
"""
import ctypes
import fcntl
import gc
import hashlib
import importlib.util
import io
import os
import sys
import types

HERE = os.path.dirname(__file__)
ADDR_NO_RANDOMIZE, QUERY_PERSONALITY, PR_GET_TID_ADDRESS = 0x40000, 0xFFFFFFFF, 40
# These settings of Python differ between the programs that share an image.
PER_PROGRAM_SETTINGS = ("argv", "orig_argv", "program_name", "run_command", "run_filename", "run_module",
                        "pythonpath_env", "module_search_paths")
# The module `site` sets these names in `sys`, and a change of Python's settings resets them.
SET_BY_SITE = ("path", "prefix", "exec_prefix")
# The harness finds a test's leftover processes by the last two variables.
PASSED_TO_IMAGE_MAKER = ("TEST_WARM_", "DDLAUNCH_TEST_MARK", "DDLAUNCH_TEST_RUN")

libc = ctypes.CDLL(None)


def load(name):
    """Runs a module of this folder without leaving it in sys.modules, where it would count as the program's own."""
    module = types.ModuleType(name)
    with open(f"{HERE}/{name}.py") as source:
        exec(compile(source.read(), source.name, "exec"), vars(module))
    return module


def execute_without_randomisation():
    """Returns only if this process cannot be made warm."""
    with open("/proc/self/environ", "rb") as file:
        entries = file.read().split(b"\0")
    # Half of the kept part of the stack is left for the pointers to these strings.
    fits = sum(map(len, [*entries, *sys.orig_argv])) < load("image").KEPT_STACK_BYTES // 2
    can_get_tid_address = libc.prctl(PR_GET_TID_ADDRESS, ctypes.byref(ctypes.c_void_p())) == 0
    if fits and can_get_tid_address and libc.personality(libc.personality(QUERY_PERSONALITY) | ADDR_NO_RANDOMIZE) != -1:
        os.execve(sys.executable, sys.orig_argv, dict(entry.split(b"=", 1) for entry in entries if b"=" in entry))


def name_of_image(config, variables):
    """Returns a digest of all that the imports depend on. Installing a package changes the time of its folder."""
    settings = {name: value for name, value in config.items() if name not in PER_PROGRAM_SETTINGS}
    files = [path for path in sys.path if path.endswith("-packages")]
    files += [entry.path for entry in os.scandir(HERE) if entry.name.endswith(".py")]
    files += [sys.executable, "/etc/ld.so.cache", os.environ["TEST_WARM_LIBRARY"],
              *variables.get("LD_PRELOAD", "").replace(":", " ").split()]
    times = [os.stat(file).st_mtime_ns for file in sorted(filter(os.path.exists, files))]
    # restore.c needs the C library at the same address. The limit on the stack's size can move it.
    libc_address = ctypes.cast(libc.syscall, ctypes.c_void_p).value
    facts = (settings, variables, times, libc_address, len(os.sched_getaffinity(0)))
    return os.environ["TEST_WARM_MODULES"] + "-" + hashlib.sha256(repr(facts).encode()).hexdigest()[:16]


def provide_image(path, variables, kept_stack_bytes):
    """Repeats this process's command to make the image. Other processes wait meanwhile. Exits if the imports fail."""
    import subprocess

    with open(f"{path}.log", "a") as log:
        fcntl.flock(log, fcntl.LOCK_EX)  # The child shares this lock, so it keeps it if this process is killed.
        if os.path.exists(f"{path}.json"):
            return
        print(variables, file=log, flush=True)
        passed = {name: value for name, value in os.environ.items() if name.startswith(PASSED_TO_IMAGE_MAKER)}
        # The padding pushes the child's arguments and variables below the part of the stack that a restore keeps.
        environment = {**variables, **passed, "PATH": os.environ.get("PATH", os.defpath),
                       "XDG_CACHE_HOME": f"{os.path.dirname(path)}/cache", "TEST_WARM_IMAGE_TO_WRITE": path,
                       "TEST_WARM_PADDING": " " * kept_stack_bytes}
        status = subprocess.call(sys.orig_argv, executable=sys.executable, env=environment, stdin=subprocess.DEVNULL,
                                 stdout=log, stderr=log)
    if status != 0:
        sys.exit(f"warm start: the image could not be made; see {path}.log")


def standard_streams():
    return sys.__stdin__, sys.__stdout__, sys.__stderr__


def state_of_process(config):
    streams = [(isinstance(one.buffer, io.FileIO), one.line_buffering) for one in standard_streams()]
    return types.SimpleNamespace(config=config, site_values={name: getattr(sys, name) for name in SET_BY_SITE},
                                 variables=dict(os.environ), streams=streams)


def apply_state_of_process(state, set_by_imports):
    """Gives the restored interpreter the settings, variables and streams of the process that has restored it."""
    importlib.import_module("_testinternalcapi").set_config(state.config)
    vars(sys).update(state.site_values)
    sys.path_importer_cache.clear()
    os.environ.clear()
    os.environ.update({**set_by_imports, **state.variables})
    # Log handlers refer to the streams, so these are initialised again in place.
    for number, (stream, (is_raw, by_lines)) in enumerate(zip(standard_streams(), state.streams, strict=True)):
        binary = open(number, "wb" if number else "rb", 0 if is_raw else -1, closefd=False)  # noqa: SIM115
        getattr(binary, "raw", binary).name = stream.name
        stream.__init__(binary, stream.encoding, stream.errors, "\n", by_lines, stream.write_through)
    # gc.freeze() has covered the old __main__, so the program's globals would not be collected at its exit.
    main = types.ModuleType("__main__")
    vars(main).update(vars(sys.modules["__main__"]))
    sys.modules["__main__"] = main


def import_and_store(library, frameworks, image):
    """Exits once the image is written, and returns in each process that restores it."""
    path, name_of_set = os.environ["TEST_WARM_IMAGE_TO_WRITE"], os.environ["TEST_WARM_MODULES"]
    del os.environ["TEST_WARM_START"], os.environ["TEST_WARM_PADDING"]  # An import may start another Python.
    variables, descriptors = dict(os.environ), os.listdir("/proc/self/fd")
    ctypes.pythonapi.Py_AtExit(library.unmute_stderr)
    gc.disable()
    frameworks.import_installed(name_of_set)
    gc.collect()
    gc.freeze()
    gc.enable()
    ctypes.pythonapi.Py_AtExit(library.mute_stderr)
    if os.listdir("/proc/self/fd") != descriptors:
        raise RuntimeError("an import has left a file open")
    set_by_imports = dict(os.environ.items() - variables.items())
    apply_state_of_process(image.store(library, path), set_by_imports)
    frameworks.reset_per_process_state()


def main():
    if not libc.personality(QUERY_PERSONALITY) & ADDR_NO_RANDOMIZE:
        execute_without_randomisation()
        return
    image, frameworks, library = load("image"), load("frameworks"), ctypes.PyDLL(os.environ["TEST_WARM_LIBRARY"])
    if "TEST_WARM_IMAGE_TO_WRITE" in os.environ:
        import_and_store(library, frameworks, image)
    else:
        config = importlib.import_module("_testinternalcapi").get_config()
        variables = {name: os.environ[name] for name in sorted(os.environ) if frameworks.READ_AT_START.match(name)}
        path = os.path.join(os.environ["TEST_WARM_IMAGES"], name_of_image(config, variables))
        if not os.path.exists(f"{path}.json"):
            provide_image(path, variables, image.KEPT_STACK_BYTES)
        image.restore(library, path, state_of_process(config))
    libc.personality(libc.personality(QUERY_PERSONALITY) & ~ADDR_NO_RANDOMIZE)


# Python reads the .pth files of a virtual environment twice. Only Python 3.10 to 3.13 can change its settings through
# _testinternalcapi.
if "torch" not in sys.modules and sys.version_info < (3, 14) and importlib.util.find_spec("_testinternalcapi"):
    try:
        main()
    except BaseException:  # Python would only print the error, and then run the program.
        sys.excepthook(*sys.exc_info())
        os._exit(1)
