"""`python -m ddlaunch`: the launcher, with this Python for the workers. `--cmakedir` prints where the library is."""
from __future__ import annotations

import os
import sys
from pathlib import Path

from . import cmake_prefix_path
from ._torchrun import call, is_launcher


def find_launcher() -> str:
    """That of this installation comes first: below the package's prefix, or in the build tree."""
    parents = list(Path(__file__).resolve().parents)
    folders = [*parents[2:3], *(prefix / "bin" for prefix in parents[2:5]), Path(sys.executable).parent]
    for folder in [*folders, *os.get_exec_path()]:
        if is_launcher(path := os.path.abspath(os.path.join(str(folder), "ddlaunch"))):
            return path
    sys.exit(f"ddlaunch: the program ddlaunch is neither installed with {parents[0]} nor in PATH")


def main() -> None:
    if sys.argv[1:] == ["--cmakedir"]:
        print(cmake_prefix_path)
        return
    command = [find_launcher(), *sys.argv[1:]]
    os.environ["PYTHON_EXEC"] = os.environ.get("PYTHON_EXEC") or sys.executable
    frame = sys._getframe()
    while frame.f_back:
        frame = frame.f_back
    if frame.f_locals.get("mod_name") == "ddlaunch.__main__":
        os.execv(command[0], command)
    sys.exit(call(command)[1])  # a profiler or a debugger runs this module, and has to outlive it


if __name__ == "__main__":
    main()
