"""Rewrites cmake/launch_order.ld from a launch under callgrind: `launch_order.py build/ddlaunch`.

A launch runs a fifth of the program's code, scattered over all of it, and the kernel maps 64 KiB at each page fault.
With that code in one place a launch is a tenth faster. An old list costs only time: renew it if `startup` gets slower.
"""
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "cmake" / "launch_order.ld"
LAUNCH = ["--standalone", "--nproc-per-node=2", "--no-python", "/bin/true"]
PATTERN_COST = 500  # bytes of unused code that one pattern fewer is worth


def called_functions(ddlaunch):
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["valgrind", "--tool=callgrind", "--demangle=no", "--compress-strings=no",
                        f"--callgrind-out-file={folder}/%p", ddlaunch, *LAUNCH], check=True,
                       env={"PATH": "/usr/bin:/bin"}, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                       stderr=subprocess.DEVNULL)
        return {name for file in Path(folder).iterdir()
                for name in re.findall(r"^fn=([^'\n]+)", file.read_text(encoding="utf-8"), re.MULTILINE)}


def functions(ddlaunch, called):
    """Name, size, and whether it was called. Of a constructor's two names, the later one is also its section's."""
    aliases = defaultdict(set)
    symbols = subprocess.run(["nm", "-S", ddlaunch], check=True, capture_output=True, text=True).stdout
    for address, size, name in re.findall(r"^(\w+) (\w+) [tTW] (\S+)$", symbols, re.MULTILINE):
        aliases[address, int(size, 16)].add(name)
    return [(max(names), size, bool(names & called)) for (_, size), names in aliases.items()]


def longer_prefix(name, prefix):
    """By one character of a mangled name, or by a whole identifier, which follows its length."""
    length = re.match(r"(\d+)[a-zA-Z_]{2}", name[len(prefix):])
    return name[:len(prefix) + (len(length[1]) + int(length[1]) if length else 1)]


def cover(prefix, group):
    """The cost and the prefixes of the cheapest way to match all called functions in `group`."""
    if not any(is_called for _, _, is_called in group):
        return 0, []
    parts = defaultdict(list)
    while len(parts) < 2 and all(name != prefix for name, _, _ in group) and len(group) > 1:
        parts = defaultdict(list)
        for function in group:
            parts[longer_prefix(function[0], prefix)].append(function)
        prefix = next(iter(parts)) if len(parts) == 1 else prefix
    whole = PATTERN_COST + sum(size for _, size, is_called in group if not is_called), [prefix]
    if len(parts) < 2:
        return whole
    covers = [cover(*part) for part in sorted(parts.items())]
    return min(whole, (sum(cost for cost, _ in covers), [one for _, some in covers for one in some]))


def main():
    _, prefixes = cover("", functions(sys.argv[1], called_functions(sys.argv[1])))
    patterns = "".join(f"  .text.{prefix}*\n" for prefix in prefixes)
    SCRIPT.write_text("/* Keeps the code of a launch together. Written by tests/bench/launch_order.py. */\n"
                      f"SECTIONS {{ .text.launch : {{ *(\n  .text.startup*\n{patterns}) }} }} INSERT BEFORE .text;\n",
                      encoding="ascii")


if __name__ == "__main__":
    main()
