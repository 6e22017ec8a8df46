"""The lines that are new or changed since the last release, committed or not. A check that is younger than a line does
not apply to it. DDLAUNCH_LINT_BASE names another commit to compare with."""

import os
import re
import subprocess
from pathlib import Path

import tree

LAST_RELEASE = "4f9e5fd4b641dccba802facbece629ee760568a2"
# clang-tidy has passed on this commit. Because clang-tidy is slow, the full tier checks only the later changes.
LAST_TIDIED = "4f9e5fd4b641dccba802facbece629ee760568a2"

_HUNK = re.compile(r"^@@ \S+ \+(\d+)\S* @@.*\n((?:[-+\\].*\n)*)", re.MULTILINE)


def _git(top: Path, *words: str) -> str:
    return subprocess.run(["git", "-C", top, "-c", "core.quotePath=false", *words], capture_output=True, text=True,
                          errors="replace", check=True).stdout


def _code(lines: list[str]) -> list[str]:
    return tree.without_comments("\n".join(line for line in lines if not line.startswith("#include"))).split()


def _lines_of(name: Path, patch: str) -> set[int]:
    lines: set[int] = set()
    for first, body in _HUNK.findall(patch):
        old, new = ([line[1:] for line in body.split("\n") if line.startswith(sign)] for sign in "-+")
        if name.suffix not in tree.CODE_SUFFIXES or _code(old) != _code(new):
            lines.update(range(int(first), int(first) + len(new)))
    return lines


def changed_lines(top: Path, since: str = LAST_RELEASE) -> dict[Path, set[int]]:
    """By file. A move is no change; in C and C++, neither is another comment or include."""
    base = os.environ.get("DDLAUNCH_LINT_BASE", since)
    try:
        diff = _git(top, "diff", "--find-renames", "-l0", "--unified=0", "--no-prefix", "--no-color", "--no-ext-diff",
                    base, "--")
    except (OSError, subprocess.CalledProcessError):
        tree.skip(f"needs a git clone with the commit {base} (git fetch --unshallow)")
    changed = {}
    for patch in re.split(r"^diff --git ", diff, flags=re.MULTILINE):
        if named := re.search(r"^\+\+\+ ([^\t\n]+)", patch, re.MULTILINE):
            changed[Path(named[1])] = _lines_of(Path(named[1]), patch)
    for name in map(Path, _git(top, "ls-files", "--others", "--exclude-standard").splitlines()):
        if (top / name).is_file():
            changed[name] = set(range(1, tree.read(top, name).count("\n") + 2))
    return {name: lines for name, lines in changed.items() if lines}
