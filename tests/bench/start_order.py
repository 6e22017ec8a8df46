"""Writes cmake/start_order.ld: the functions that a plain launch runs, which the linker then puts side by side.

A launch runs a fifth of the launcher's code. Scattered, that has the kernel map nearly all of it. A list that is out of
date costs only time: run this again after large changes, and build.

  start_order.py      x86-64 only. DDLAUNCH_BIN: a release build of the launcher, with its symbols.
"""
import ctypes
import itertools
import os
import signal
import subprocess
import sys
from pathlib import Path

from measuring import clean_environment, launcher

SCRIPT = Path(__file__).resolve().parents[2] / "cmake/start_order.ld"
LONGEST_PREFIX = 100

# <sys/ptrace.h>, <sys/reg.h>, <sys/wait.h>
TRACEME, PEEKTEXT, PEEKUSER, POKETEXT, POKEUSER, CONT, SETOPTIONS = 0, 1, 3, 4, 6, 7, 0x4200
FOLLOW_ALL = 0x2 | 0x4 | 0x8 | 0x10 | 0x100000  # fork, vfork, clone, exec; and end with us
RIP = 16 * 8
ALL_CHILDREN = 0x40000000
BREAKPOINT = 0xCC

ptrace = ctypes.CDLL(None).ptrace
ptrace.argtypes, ptrace.restype = [ctypes.c_long] * 4, ctypes.c_long


def swap_byte(pid, address, byte):
    word = ptrace(PEEKTEXT, pid, address, 0)
    ptrace(POKETEXT, pid, address, word & ~0xFF | byte)
    return word & 0xFF


def reached(command, addresses):
    """Those of the addresses that the program or a fork of it executes."""
    first = os.fork()
    if first == 0:
        ptrace(TRACEME, 0, 0, 0)
        os.execve(command[0], command, clean_environment())
    os.waitpid(first, 0)
    ptrace(SETOPTIONS, first, 0, FOLLOW_ALL)
    base = int(Path(f"/proc/{first}/maps").read_text().split("-")[0], 16)
    originals = {address: swap_byte(first, base + address, BREAKPOINT) for address in addresses}
    ptrace(CONT, first, 0, 0)
    seen = set()
    while True:
        pid, status = os.waitpid(-1, ALL_CHILDREN)
        if os.WIFSTOPPED(status):
            if status >> 8 == signal.SIGTRAP:
                address = ptrace(PEEKUSER, pid, RIP, 0) - 1
                swap_byte(pid, address, originals[address - base])
                ptrace(POKEUSER, pid, RIP, address)
                seen.add(address - base)
            number = os.WSTOPSIG(status)
            ptrace(CONT, pid, 0, 0 if number in (signal.SIGTRAP, signal.SIGSTOP) else number)
        elif pid == first:
            return seen if status == 0 else sys.exit(f"the launch failed with wait status {status}")


def prefixes(functions, length=1):
    """Few and short beginnings of names that cover what runs, and little else. `functions`: (name, size, runs)."""
    for prefix, members in itertools.groupby(functions, lambda function: function[0][:length]):
        group = list(members)
        used = sum(size for _, size, runs in group if runs)
        unused = sum(size for _, size, runs in group if not runs)
        if used and (unused <= max(used / 4, 512) or length == LONGEST_PREFIX):
            yield prefix
        elif used:
            yield from prefixes(group, length + 1)


def main():
    if os.uname().machine != "x86_64":
        sys.exit("start_order.py needs x86-64; the list that it writes serves all machines")
    rows = map(str.split, subprocess.check_output(["nm", "--print-size", launcher()], text=True).splitlines())
    symbols = [(row[3], int(row[0], 16), int(row[1], 16)) for row in rows if len(row) == 4 and row[2] in "tTW"]
    seen = reached([launcher(), "--standalone", "--nproc_per_node=2", "--no-python", "/bin/true"],
                   {address for _, address, _ in symbols})
    functions = sorted((name, size, address in seen) for name, address, size in symbols if name.startswith("_Z"))
    lines = "".join(f"    .text.{prefix}*\n" for prefix in prefixes(functions))
    SCRIPT.write_text("/* The functions of a plain launch, side by side. Written by tests/bench/start_order.py. */\n"
                      "SECTIONS {\n  .text.launch : { *(\n    .text.startup*\n" + lines +
                      "  ) }\n} INSERT BEFORE .text;\n")
    print(f"{len(seen)} functions run; wrote {SCRIPT}")


if __name__ == "__main__":
    main()
