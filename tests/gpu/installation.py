"""Installs ddlaunch's wheel in a temporary environment, and builds the programs of programs/ against it.

Only the machine's own Python, CMake and compilers are used, and they may be older than those that build ddlaunch.
"""
import contextlib
import importlib.util
import os
import shutil
import signal
import site
import subprocess
import sys
import sysconfig
import time
import venv
from pathlib import Path

HERE = Path(__file__).resolve().parent


def run_logged(command, log, environment, deadline, cwd=None):
    """Runs a command with its output appended to `log`. Returns its exit code, or None if the deadline has passed."""
    with open(log, "a") as file:
        print("$", *command, file=file, flush=True)
        process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                                   env=environment, cwd=cwd, start_new_session=True)
    with contextlib.suppress(subprocess.TimeoutExpired):
        return process.wait(max(0, deadline - time.monotonic()))
    for number in (signal.SIGINT, signal.SIGKILL):  # After SIGINT, pytest ends the programs of its case.
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.wait(5)
    return None


def lacks_bytecode(package):
    """Returns whether the package has no compiled modules, and Python will not store any beside it."""
    spec = importlib.util.find_spec(package)
    if not spec or os.path.exists(spec.cached):
        return False
    return "PYTHONDONTWRITEBYTECODE" in os.environ or not os.access(os.path.dirname(spec.origin), os.W_OK)


def nccl_of_python():
    """Returns the folder of NCCL's wheel, which PyTorch uses, or None."""
    folders = (Path(entry) / "nvidia/nccl" for entry in sys.path)
    return next((folder for folder in folders if (folder / "include/nccl.h").exists()), None)


class Installation:
    """A Python environment with ddlaunch. `environment` has the variables with which tests and programs find it."""

    def __init__(self, wheel_folder, folder, logs, is_on_cpu):
        wheels = sorted(wheel_folder.glob("ddlaunch-*.whl"), key=os.path.getmtime)
        if not wheels:
            sys.exit(f"{wheel_folder} has no wheel of ddlaunch; build one with `pip wheel --no-deps -w dist .`")
        self.folder, self.programs, self._logs = folder, folder / "programs", logs
        self.python, self.ddlaunch = folder / "env/bin/python", folder / "env/bin/ddlaunch"
        self.environment = self._variables(is_on_cpu)
        self._make_environment()
        install = [self.python, "-m", "pip", "install", "--no-index", "--no-deps", "--ignore-installed",
                   "--disable-pip-version-check", wheels[-1]]
        log = logs / "install.log"
        for command in (install, [self.ddlaunch, "--version"]):
            if run_logged(command, log, self.environment, time.monotonic() + 120) != 0:
                sys.exit(log.read_text())
        print(f"Installed {wheels[-1].name}")

    def build(self, deadline, *targets):
        """Builds these programs, or all, and returns whether that has worked. An error does not stop the others."""
        log = self._logs / "build.log"
        configure = 'cmake -S "$0" -B "$1" -DCMAKE_PREFIX_PATH="$(python -m ddlaunch --cmakedir)"'
        keep_going = ["-k", "0"] if self.environment["CMAKE_GENERATOR"] == "Ninja" else ["-k"]
        selection = ["--target", *targets] if targets else []
        commands = (["sh", "-c", configure, HERE / "programs", self.programs],
                    ["cmake", "--build", self.programs, "-j", os.cpu_count(), *selection, "--", *keep_going])
        return all(run_logged(command, log, self.environment, deadline) == 0 for command in commands)

    def _make_environment(self):
        """The current Python may itself be in an environment, whose packages --system-site-packages would miss."""
        root = self.folder / "env"
        venv.create(root, symlinks=True)
        packages = Path(sysconfig.get_path("purelib", "venv", {"base": root}))
        outer = [*site.getsitepackages(), *([site.getusersitepackages()] if site.ENABLE_USER_SITE else [])]
        (packages / "outer.pth").write_text("".join(f"import site; site.addsitedir({one!r})\n" for one in outer))

    def _variables(self, is_on_cpu):
        path = f"{self.python.parent}:{os.environ['PATH']}:{Path(sys.executable).parent}:/usr/local/cuda/bin"
        variables = {"CUDAARCHS": "90" if is_on_cpu else "native", **os.environ, "PATH": path,
                     "CMAKE_GENERATOR": "Ninja" if shutil.which("ninja", path=path) else "Unix Makefiles",
                     "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "DDLAUNCH_BIN": self.ddlaunch,
                     "TORCH_PYTHON": self.python, "FINETUNING_PYTHON": self.python,
                     "NCCL_PROGRAMS": self.programs, "NCCL_EXAMPLES": self.programs, "GPU_PROGRAMS": self.programs}
        if is_on_cpu:
            variables["GPU_TESTS_ON_CPU"] = "1"
        if nccl := nccl_of_python():
            variables.setdefault("NCCL_ROOT", nccl)
        if lacks_bytecode("torch"):  # Each process would compile PyTorch's modules again.
            variables["PYTHONPYCACHEPREFIX"] = self.folder / "bytecode"
            variables.pop("PYTHONDONTWRITEBYTECODE", None)
        return {name: str(value) for name, value in variables.items()}
