"""Makes sure that the workers' command line will stop in our sitecustomize, then executes it."""
from __future__ import annotations

import os
import sys
import tempfile
import zipfile
from typing import IO

from . import PADDING, Refusal, Settings, leave, read, reason, variables

PADDING_BYTES = 16384
# Python would report an exception and go on to run the program.
SITECUSTOMIZE = """
import os, sys
try:
    from _ddl_preload import Settings, server
    own = sys.modules.pop("sitecustomize")
    server.main({settings})
except BaseException:
    os._exit(1)
if sys.modules.setdefault("sitecustomize", own) is own:
    raise ImportError(name="sitecustomize")
"""


def check_interpreter(settings: Settings) -> None:
    if not os.path.samefile("/proc/self/exe", settings.command[0]):
        raise Refusal(f"{settings.command[0]} is a wrapper, not Python itself")
    for flag in ("ignore_environment", "no_site", "safe_path", "inspect"):
        if getattr(sys.flags, flag, False):
            raise Refusal(f"Python runs with sys.flags.{flag}")
    named = [os.path.abspath(folder) for folder in settings.python_path.split(":")] if settings.python_path else []
    for folder in sys.path[1:sys.path.index(os.path.dirname(os.__file__))]:
        if folder not in named and os.path.isdir(folder) and "sitecustomize" in sys.modules:
            raise Refusal(f"{folder} comes before PYTHONPATH")
    if not settings.is_module and (not os.path.isfile(settings.target) or zipfile.is_zipfile(settings.target)):
        raise Refusal(f"{settings.target} is not a plain script")


def main(archive: IO[bytes]) -> None:
    control = os.dup(0)
    try:
        heavy, listed, varying = (text.split(",") if text else [] for text in sys.argv[1:4])
        kind, target, *command, most = sys.argv[4:]
        environment = variables(read("/proc/self/environ"))
        settings = Settings(heavy, listed, varying, int(most) if most else None, kind == "module", target, command,
                            environment.get("PYTHONPATH"), control, archive.fileno())
        check_interpreter(settings)
        with zipfile.ZipFile(archive, "a") as files:
            files.writestr("sitecustomize.py", SITECUSTOMIZE.format(settings=ascii(settings)))
        archive.flush()
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        for stream in (1, 2):
            with tempfile.TemporaryFile() as output:
                os.dup2(output.fileno(), stream)
        environment["PYTHONPATH"] = ":".join(filter(None, [sys.path[0], settings.python_path]))
        replaced_last = sorted(environment.items(), key=lambda entry: entry[0] in [*varying, "PYTHONPATH"])
        os.set_inheritable(control, True)
        os.set_inheritable(settings.archive, True)
        os.execve(command[0], command, {**dict(replaced_last), PADDING: " " * PADDING_BYTES})
    except Exception as error:
        leave(control, "\n" + reason(error))
