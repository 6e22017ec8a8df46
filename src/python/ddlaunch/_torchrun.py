"""Starts ddlaunch in place of torch.distributed.run.

`ddlaunch replace-torchrun` copies this file into an environment as _ddlaunch_torchrun.py, with a .pth file that calls
activate(). This file therefore must not import other files of this package. No file of PyTorch is changed. Every Python
process in that environment loads this file, so its top level imports only modules that Python has already loaded.
"""
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from argparse import ArgumentParser, Namespace
    from importlib.machinery import ModuleSpec
    from types import CodeType
    from typing import Any, Callable, NoReturn  # noqa: UP035  (Python 3.8)

MODULE = "torch.distributed.run"
SWITCH = "DDLAUNCH_REPLACE_TORCHRUN"


class Finder:
    """An import hook, first in sys.meta_path, that intercepts torch.distributed.run and leaves other modules alone.

    If the process is the torchrun command itself, the hook execs ddlaunch as soon as torch is imported.
    """

    launcher = ""
    has_named_debugger = False

    @classmethod
    def find_spec(cls, name: str, path: "Any" = None, target: "Any" = None) -> "ModuleSpec | None":
        if name == "torch" and is_torchrun_process() and (command := torchrun_command()):
            announce()
            os.execv(command[0], [*command, *sys.argv[1:]])  # saves the seconds that importing torch takes
        if name != MODULE:
            return None
        from importlib.machinery import PathFinder, SourceFileLoader

        class Loader(SourceFileLoader):
            def get_code(self, fullname: str) -> "CodeType":  # `python -m` (runpy) calls this method too
                return compile(f"__import__({__name__!r}).load(globals())", self.path, "exec")

        spec = PathFinder.find_spec(name, path, target)
        if spec is None or type(spec.loader) is not SourceFileLoader:
            return None
        spec.loader = Loader(name, spec.loader.path)
        return spec


def activate(launcher: str) -> None:
    Finder.launcher = launcher
    if Finder not in sys.meta_path:  # Python may read a .pth file twice
        sys.meta_path.insert(0, Finder)


def is_torchrun_process() -> bool:
    """Whether Python was started for nothing but the torchrun command or the module, and not by a debugger."""
    frame = sys._getframe()
    while frame.f_back:
        frame = frame.f_back
    if frame.f_code.co_name == "_run_module_as_main":
        return frame.f_locals.get("mod_name") == MODULE
    folder, name = os.path.split(frame.f_code.co_filename)
    return name == "torchrun" and os.path.realpath(folder) == os.path.realpath(os.path.dirname(sys.executable))


def say(text: str) -> None:
    print("ddlaunch: " + text, file=sys.stderr, flush=True)


def announce() -> None:
    say("running in place of torchrun (to undo: ddlaunch replace-torchrun --undo)")


def is_launcher(path: str) -> bool:
    """Whether `path` is an executable ELF binary. A script is rejected, because it might run this hook again."""
    try:
        with open(path, "rb") as file:
            return file.read(4) == b"\x7fELF" and os.access(path, os.X_OK)
    except OSError:
        return False


def is_switched_off() -> bool:
    return os.environ.get(SWITCH, "").lower() in ("0", "off", "no", "false")


def is_debugged() -> bool:
    """Whether pydevd, the debugger of VS Code and PyCharm, is debugging this process.

    It is not enough that the module is loaded, because a notebook's kernel loads it without debugging.
    """
    module = sys.modules.get("pydevd") or sys.modules.get("_pydevd_bundle.pydevd_constants")
    return module is not None and bool(getattr(module, "get_global_debugger", sys.gettrace)())


def torchrun_command() -> "list[str]":
    """Returns the ddlaunch command to put before torchrun's arguments, or an empty list if the real torchrun must run.

    The binary is also looked for next to the interpreter, because the Python environment may have been moved.
    """
    found = list(filter(is_launcher, [Finder.launcher, os.path.join(os.path.dirname(sys.executable), "ddlaunch")]))
    if is_switched_off() or not found:
        return []
    return [found[0], *([] if os.environ.get("PYTHON_EXEC") else ["--python", sys.executable]), "torchrun"]


def call(command: "list[str]") -> "tuple[int, int]":
    """Runs the launcher as a child that gets this process's signals and ends with it. Returns its pid and exit code."""
    import ctypes
    import signal
    import subprocess
    import threading

    set_parent_death_signal = 1
    prctl = ctypes.CDLL(None).prctl
    for stream in filter(None, (sys.stdout, sys.stderr)):
        stream.flush()
    child = subprocess.Popen(command, preexec_fn=lambda: prctl(set_parent_death_signal, int(signal.SIGTERM)))
    numbers = [number for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT)
               if signal.getsignal(number) not in (signal.SIG_IGN, None)]
    numbers += [number for number in (signal.SIGUSR1, signal.SIGUSR2) if signal.getsignal(number) == signal.SIG_DFL]
    if threading.current_thread() is not threading.main_thread():
        numbers = []
    before = {number: signal.signal(number, lambda caught, _: child.send_signal(caught)) for number in numbers}
    try:
        status = child.wait()
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        child.terminate()  # The child still runs if one of the caller's signal handlers has raised an exception.
        child.wait()
    return child.pid, status if status >= 0 else 128 - status


def arguments_of(args: "Namespace", parser: "ArgumentParser") -> "list[str]":
    """Returns a command line that `parser` would parse into `args`.

    Options with default values are left out, except for the job's size and its static rendezvous address. If those
    were missing, ddlaunch would fill them in from the Slurm or MPI environment.
    """
    always = {"nnodes", "nproc_per_node"}
    if args.rdzv_backend == "static" and not args.standalone:
        if args.rdzv_endpoint:
            always |= {"rdzv_backend", "node_rank"}
        elif str(args.nnodes).rpartition(":")[2] != "1":
            always |= {"rdzv_backend", "node_rank", "master_addr"}
    words = []
    for action in parser._actions:
        value = getattr(args, action.dest, None)
        if not action.option_strings or value is None or (value == action.default and action.dest not in always):
            continue
        flag = max(action.option_strings, key=len)
        if action.nargs == 0:
            words += [flag] if value else []
        elif isinstance(value, list):
            words.append(flag + "=" + ",".join(item.replace(",", ",,") for item in value))
        elif value != "":
            words.append(f"{flag}={value}")
    words += ["--", str(args.training_script)]
    if not getattr(args, "use_env", True):  # torch.distributed.launch passes the local rank as an argument.
        is_old = sys.modules["torch"].__version__.startswith("1.")
        words.append(("--local_rank" if is_old else "--local-rank") + "=${local_rank}")
    return [*words, *map(str, args.training_script_args)]


def raise_failure(pid: int, status: int) -> "NoReturn":
    """Raises a ChildFailedError, as torchrun does when a job fails, so that callers can catch it.

    The error is also a SystemExit. If nobody catches it, Python exits with the job's code and prints no traceback.
    """
    from torch.distributed.elastic.multiprocessing.errors import ChildFailedError, ProcessFailure

    class JobFailed(ChildFailedError, SystemExit):
        def __str__(self) -> str:
            return f"ddlaunch has exited with {status}; its report is above"

    error = JobFailed("ddlaunch", {0: ProcessFailure(local_rank=0, pid=pid, exitcode=status, error_file="")})
    error.code = status
    raise error


def replace(original: "Callable[..., None]", words_of: "Callable[..., list[str]]") -> "Callable[..., None]":
    import functools

    @functools.wraps(original)
    def launch(args: "Any" = None) -> None:
        if not (command := torchrun_command()):
            return original(args)
        if is_debugged():  # pydevd attaches only to Python processes that a Python process starts directly.
            if not Finder.has_named_debugger:  # Say it once: main() calls run(), and both are wrapped.
                say("a debugger is attached, so PyTorch's own torchrun runs, and breakpoints work in the workers")
            Finder.has_named_debugger = True
            return original(args)
        announce()
        pid, status = call([*command, *words_of(args)])
        if status != 0:
            raise_failure(pid, status)

    return launch


def load(module: "dict[str, Any]") -> None:
    """Executes PyTorch's torch.distributed.run in the namespace `module`, then replaces its run() and main()."""
    from importlib.machinery import SourceFileLoader

    name, module["__name__"] = module["__name__"], MODULE
    code = SourceFileLoader(MODULE, module["__spec__"].origin).get_code(MODULE)
    assert code is not None
    exec(code, module)
    module["__name__"] = name
    if not is_switched_off() and not torchrun_command():
        say(f"{Finder.launcher} no longer exists, so PyTorch's torchrun runs; to end this warning, delete "
            f"{os.path.splitext(__file__)[0]}.pth")
    module["run"] = replace(module["run"], lambda args: arguments_of(args, module["get_args_parser"]()))
    module["main"] = replace(module["main"], lambda args: sys.argv[1:] if args is None else list(args))
    if name == "__main__":
        module["main"]()
