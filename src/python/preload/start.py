"""Starts the server: checks that the workers' command line will import our sitecustomize, and then executes that line.
"""
from __future__ import annotations

import os
import sys

from . import PADDING, ROLE, STANDARD_LIBRARY, Refusal, Settings, leave, read, reason, variables

PADDING_BYTES = 16384


def is_archive(file: str) -> bool:
    # Look for the signature of a zip file's end record, which with its comment takes at most 65,557 bytes.
    return b"PK\x05\x06" in read(file)[-65557:]


def check_interpreter(settings: Settings, python_path: str) -> None:
    if not os.path.samefile("/proc/self/exe", settings.command[0]):
        raise Refusal(f"{settings.command[0]} is a wrapper, not Python itself")
    for flag in ("ignore_environment", "no_site", "safe_path", "inspect"):
        if getattr(sys.flags, flag, False):
            raise Refusal(f"Python runs with sys.flags.{flag}")
    named = [os.path.abspath(folder) for folder in python_path.split(":")] if python_path else []
    for folder in sys.path[:sys.path.index(STANDARD_LIBRARY[:-1])]:
        if folder not in named and os.path.isdir(folder) and "sitecustomize" in sys.modules:
            raise Refusal(f"{folder} comes before PYTHONPATH")
    if not settings.is_module and (not os.path.isfile(settings.target) or is_archive(settings.target)):
        raise Refusal(f"{settings.target} is not a plain script")


def main(folder: str) -> None:
    control = os.dup(0)
    try:
        settings = Settings(folder)
        environment = variables(read("/proc/self/environ"))
        python_path = environment.pop("PYTHONPATH", None)
        check_interpreter(settings, python_path or "")
        for stream in range(3):
            name = f"{folder}/output.{os.getpid()}"
            os.dup2(os.open(name, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600), stream)
            os.unlink(name)
        # Give stdin one byte of content, so that its file position shows whether an import has read from it.
        os.pwrite(0, b"\n", 0)
        del environment[ROLE]
        ours = {PADDING: " " * PADDING_BYTES, ROLE: f"server {control} {sys.argv[1]}",
                "PYTHONPATH": folder if python_path is None else f"{folder}:{python_path}"}
        replaced_last = sorted(environment.items(), key=lambda entry: entry[0] in settings.varying)
        os.set_inheritable(control, True)
        os.execve(settings.command[0], settings.command, {**dict(replaced_last), **ours})
    except Exception as error:
        leave(control, "nothing\n" + reason(error))
