"""Implements `python -m ddlaunch`, which runs the launcher program and lets the workers use this Python by default.

With `--cmakedir` it only prints the directory in which CMake finds the library.
"""
from __future__ import annotations

import os
import sys
from pathlib import Path

from . import cmake_prefix_path
from ._torchrun import call, is_launcher


def find_launcher() -> str:
    """Returns the path of the `ddlaunch` executable, or exits with an error if there is none.

    The executable that belongs to this package, in its install prefix or build tree, is preferred to one in PATH.
    """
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
    # A profiler or a debugger is running this module. exec would replace that tool, so the launcher runs as a child.
    sys.exit(call(command)[1])


if __name__ == "__main__":
    main()
