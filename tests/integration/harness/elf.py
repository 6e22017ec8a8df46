"""The worker library's SONAME, and which protections a program or library lacks."""
import os
import re
import subprocess

from .fixtures import ROOT

_RELEASE = re.search(r'DDLAUNCH_VERSION "(\d+\.\d+)', (ROOT / "include/ddlaunch/version.h").read_text())[1]
SONAME = f"libddlaunch_worker.so.{_RELEASE}"


def weaknesses(path):
    elf = subprocess.check_output(["readelf", "--wide", "--program-headers", "--dynamic", "--dyn-syms", path],
                                  env={**os.environ, "LC_ALL": "C"}, text=True)
    wanted = {
        "position-independent": r"file type is DYN",
        "RELRO": r"GNU_RELRO",
        "bound at the start": r"BIND_NOW",
        "stack not executable": r"GNU_STACK.* RW ",
        "stack protector": r"__stack_chk_fail",
        "fortified": r"__\w+_chk@",
        "packed relocations": r"\(RELR\)",
    }
    missing = {name for name, sign in wanted.items() if not re.search(sign, elf)}
    return missing | set(re.findall(r"TEXTREL|RPATH|RUNPATH|RWE", elf))
