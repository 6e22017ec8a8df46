"""Keeps clang-tidy's findings for each unit, as ccache keeps object files, so that only changed units are analysed.

An entry holds while the unit's command, its files from the tree, clang-tidy's version and configuration, and
our two scripts stay the same. A changed header of the system goes unnoticed, so only tests/run --full uses the cache.
DDLAUNCH_LINT_CACHE names another folder for it.
"""

import hashlib
import json
import os
import pwd
import re
from pathlib import Path
from typing import NamedTuple

_INCLUDE = re.compile(rb'^\s*#\s*include\s*["<](.+?)[">]', re.MULTILINE)


class Diagnostic(NamedTuple):
    path: str  # relative to the tree
    line: int
    kind: str
    text: str


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class Cache:
    def __init__(self, top: Path, build: Path, version: str) -> None:
        self._top = top
        files = [top / ".clang-tidy", Path(__file__), Path(__file__).with_name("clang_tidy.py")]
        self._tool = version.encode() + b"".join(file.read_bytes() for file in files)
        entries = json.loads((build / "compile_commands.json").read_text())
        self._commands = {Path(entry["file"]): entry["command"] for entry in entries}
        home = pwd.getpwuid(os.geteuid()).pw_dir  # under sudo, $HOME may be another user's
        self._folder = Path(os.environ.get("DDLAUNCH_LINT_CACHE") or f"{home}/.cache/ddlaunch-tests/clang-tidy")
        self._key_at_load: dict[Path, str | None] = {}

    def load(self, unit: Path) -> list[Diagnostic] | None:
        key = self._key_at_load[unit] = self._compute_key(unit)
        try:
            entry = json.loads(self._file(unit).read_text())
        except (OSError, ValueError):
            return None
        return [Diagnostic(*one) for one in entry["diagnostics"]] if entry["key"] == key else None

    def store(self, unit: Path, diagnostics: list[Diagnostic]) -> None:
        """Stores nothing if a file was edited during the analysis."""
        key = self._compute_key(unit)
        if key and key == self._key_at_load[unit]:
            self._folder.mkdir(parents=True, exist_ok=True)
            self._file(unit).write_text(json.dumps({"key": key, "diagnostics": diagnostics}))

    def _file(self, unit: Path) -> Path:
        return self._folder / _digest(self._without_top(bytes(self._top / unit)))

    def _without_top(self, data: bytes) -> bytes:
        return data.replace(bytes(self._top), b"")

    def _compute_key(self, unit: Path) -> str | None:
        """Returns None for a header, since clang-tidy guesses its command."""
        command = self._commands.get(self._top / unit)
        if not command:
            return None
        folders = [Path(folder) for folder in re.findall(r" -(?:I|isystem )(\S+)", command)]
        forced = [Path(header) for header in re.findall(r" -include -Xclang (\S+)", command)]
        parts = [self._tool, command.encode()]
        for path, text in sorted(self._sources([self._top / unit, *forced], folders).items()):
            parts += [bytes(path), text]
        return _digest(self._without_top(b"\0".join(parts)))

    def _sources(self, pending: list[Path], folders: list[Path]) -> dict[Path, bytes]:
        """Returns these files, and each file of the tree that their includes could resolve to."""
        sources: dict[Path, bytes] = {}
        while pending:
            path = Path(os.path.normpath(pending.pop()))
            if path not in sources and path.is_relative_to(self._top) and path.is_file():
                sources[path] = path.read_bytes()
                pending += [folder / name.decode() for name in _INCLUDE.findall(sources[path])
                            for folder in (path.parent, *folders)]
        return sources
