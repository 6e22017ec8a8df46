"""Installs or removes the import hook that makes torchrun start ddlaunch in this Python environment.

`ddlaunch replace-torchrun` runs this script with `python -c`. The arguments are "on" or "off", the path of the ddlaunch
binary, and the source code of the hook.
"""
import os
import sys

NAME = "_ddlaunch_torchrun"


def write(path: str, text: str) -> None:
    """Writes the file atomically, because another Python process may be starting and reading it."""
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(text)
    os.replace(path + ".new", path)


def switch_on(stem: str, launcher: str, hook: str) -> None:
    import py_compile

    write(stem + ".py", hook)
    py_compile.compile(stem + ".py", doraise=True)  # Other users may lack the permission to write the .pyc file.
    write(stem + ".pth", f"import {NAME}; {NAME}.activate({launcher!a})\n")
    print(f"torchrun and torch.distributed.run of {sys.executable} now start {launcher}")
    print("to undo: ddlaunch replace-torchrun --undo --python " + sys.executable)


def switch_off(stem: str) -> None:
    import glob

    compiled = glob.glob(os.path.join(glob.escape(os.path.dirname(stem)), "__pycache__", NAME + ".*"))
    files = [file for file in (stem + ".pth", stem + ".py", *compiled) if os.path.exists(file)]
    for file in files:
        os.remove(file)
    print(f"torchrun of {sys.executable} " + ("is PyTorch's again" if files else "was not replaced"))


def note_other_torchrun() -> None:
    """Warns if the torchrun in PATH belongs to another Python interpreter, which the hook does not affect.

    That happens if this environment uses the PyTorch of another environment, and so has no torchrun command itself.
    """
    import shutil

    own = os.path.dirname(sys.executable)
    found = shutil.which("torchrun", path=os.pathsep.join([own, *os.get_exec_path()]))
    if not found or os.path.dirname(found) == own or not os.access(found, os.R_OK):
        return
    with open(found, "rb") as file:
        line = os.fsdecode(file.readline(4096)).strip()
    if line.startswith("#!") and "python" in line and os.path.dirname(line[2:]) != own:
        print(f"ddlaunch: {found} was not changed, since it belongs to another Python, {line[2:]}", file=sys.stderr)


def main() -> None:
    if sys.hexversion < 0x03080000:
        raise OSError("Python 3.8 or newer is needed")
    if sys.path[0] == "":
        del sys.path[0]  # Files in the current directory must not shadow the standard modules imported later.
    import sysconfig

    wish, launcher, hook = sys.argv[1:]
    folder = sysconfig.get_path("purelib")
    if wish == "off":
        switch_off(os.path.join(folder, NAME))
        return
    os.makedirs(folder, exist_ok=True)
    switch_on(os.path.join(folder, NAME), launcher, hook)
    note_other_torchrun()


try:
    main()
except OSError as error:
    print(f"ddlaunch: replace-torchrun: cannot change {sys.executable}: {error}; activate an environment of your own, "
          "or name one with --python", file=sys.stderr)
    sys.exit(2)
