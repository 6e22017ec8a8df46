"""Reads the record of the imports that a job's workers have made, and chooses from it what to preload.

The files "record" and "excluded" have a Python tuple on each line. Processes only append to them. The tuple's first
item gives its kind, which decides the other items:

    "loaded"    a local rank, its imports (see Entry), the digests of the program's files, its shared libraries
    "excluded"  modules that cannot be preloaded, the module at fault, and the reason
    "needed"    a package that a framework needs, and that must be preloaded where the program first imports it
    "packed"    another node's record as compressed lines of the kinds above; it replaces all lines before it
"""
from __future__ import annotations

import os
import sys

from . import FRAMEWORKS, TYPE_CHECKING, Refusal, inputs, read

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from .inputs import Input


class Entry:
    """One import of a module, as an observed worker has recorded it."""

    def __init__(self, name: str, file: str, view: tuple, seconds: float | None, span: int) -> None:
        self.name, self.file, self.package = name, file, name.partition(".")[0]
        # The state at the import: the result of inputs.changes(), sys.path, sys.argv[:1], and __main__.__file__.
        self.changes, self.path, self.argv, self.main = view
        # `seconds` is the time that this module took, not counting the modules that it imported.
        self.failed, self.seconds = seconds is None, seconds or 0.0
        self.span = span  # This many entries after this one are the modules that it imported, directly or indirectly.


def frames_of(text: bytes) -> Iterator[tuple]:
    """Yields the tuples in a record file. An unterminated last line is skipped, since it is still being written."""
    import ast
    import binascii
    import zlib
    lines = text.decode().split("\n")[:-1]
    first = max((number for number, line in enumerate(lines) if line.startswith("('packed'")), default=0)
    for frame in map(ast.literal_eval, lines[first:]):
        yield frame
        if frame[0] == "packed":
            yield from frames_of(zlib.decompress(binascii.a2b_base64(frame[1])))


class Record:
    def __init__(self, frames: Iterable[tuple]) -> None:
        frames = list(frames)
        # The "packed" tuples that this record came from. The list is empty if the record was made on this node.
        self.origin = [frame for frame in frames if frame[0] == "packed"]
        self.frames = [frame for frame in frames if frame[0] != "packed"]
        self.ranks: dict[int, list[Entry]] = {}  # The imports of each local rank, in the order in which they began.
        self.program: dict[str, bytes] = {}
        self.libraries: set[str] = set()
        # For each excluded module, this has the module at fault and the reason.
        self.excluded: dict[str, tuple[str, str]] = {}
        self.needed: set[str] = set()
        views: dict[int, tuple] = {}
        for kind, *rest in self.frames:
            if kind == "loaded":
                rank, entries, program, libraries = rest
                for name, file, view, *more in entries:
                    views[rank] = view or views[rank]
                    self.ranks.setdefault(rank, []).append(Entry(name, file, views[rank], *more))
                self.program = {**program, **self.program}
                self.libraries.update(libraries)
            elif kind == "needed":
                self.needed.add(rest[0])
            else:
                names, culprit, why = rest
                self.excluded = {**dict.fromkeys(names, (culprit, why)), **self.excluded}

    @classmethod
    def read(cls, folder: str) -> Record:
        try:
            files = [file for file in (f"{folder}/record", f"{folder}/excluded") if os.path.exists(file)]
            return cls(frame for file in files for frame in frames_of(read(file)))
        except Exception as error:
            raise Refusal("the record of the imports cannot be read") from error

    def continues(self, earlier: Record, loaded: Iterable[str]) -> bool:
        """Returns whether the modules `loaded` according to the record `earlier` are still valid under this record."""
        def inputs_of(entries: list[Entry]) -> list[tuple]:
            return [(one.name, one.file, one.changes, one.path, one.argv, one.main, one.failed) for one in entries]

        for rank, entries in earlier.ranks.items():
            if inputs_of(self.ranks.get(rank, [])[:len(entries)]) != inputs_of(entries):
                return False
        is_same_program = earlier.program.items() <= self.program.items()
        return is_same_program and (self.excluded.keys() - earlier.excluded.keys()).isdisjoint(loaded)

    def packed(self, matters: Callable[[bytes], bool]) -> str:
        """Returns the record as one compressed line, to be sent to other nodes.

        It keeps only the environment variables for which `matters` is true, since others may hold the program's
        secrets.
        """
        import binascii
        import zlib
        changes = [entry[2][0] for frame in self.frames if frame[0] == "loaded" for entry in frame[2] if entry[2]]
        for key in {key for one in changes for key in one if isinstance(key, bytes) and not matters(key)}:
            for one in changes:
                one.pop(key, None)
        text = "".join(ascii(frame) + "\n" for frame in self.frames)
        return ascii(("packed", binascii.b2a_base64(zlib.compress(text.encode()), newline=False))) + "\n"


def is_framework(package: str) -> bool:
    """Returns whether the package is preloaded by default.

    Once ddlaunch is imported, it records which files the program reads, and that must not start earlier in a fork than
    in a normal worker. So ddlaunch qualifies only if --snapshots has already started it.
    """
    return package in FRAMEWORKS or (package == "ddlaunch" and "ddlaunch._program_files" in sys.modules)


class Choice:
    def __init__(self, record: Record, observers: int, is_library: Callable[[str], bool]) -> None:
        self.record, self.is_library = record, is_library
        self.entries = record.ranks.get(0, [])
        self.paths = {entry.name: entry.path for entry in self.entries}
        self.others = {entry.name: entry for entry in record.ranks.get(observers - 1, [])}
        self.files = {entry.name: entry.file for entry in self.entries
                      if entry.name in self.others and self.others[entry.name].file == entry.file}

    def is_wanted(self, package: str) -> bool:
        return is_framework(package) or package in self.record.needed

    def steps(self) -> Iterator[tuple[Entry, list[Entry]]]:
        """Yields each import to preload, together with the nested imports that it made.

        If the caller excludes a yielded import before it asks for the next, the nested imports are considered one by
        one.
        """
        position = 0
        while position < len(self.entries):
            entry, position = self.entries[position], position + 1
            if self.is_library(entry.file) and self.is_wanted(entry.package) and not self.objection(entry):
                yield entry, self.entries[position:position + entry.span]
                if not self.objection(entry):
                    position += entry.span

    def objection(self, entry: Entry) -> str:
        name = entry.name
        while name and name not in self.record.excluded:
            name = name.rpartition(".")[0]
        if name:
            return " ".join(self.record.excluded[name])
        if changed := entry.changes.get(inputs.PATCH) or (inputs.CPUS in entry.changes and inputs.CPUS):
            return f"{entry.package} is imported after {changed} has been replaced"
        is_everywhere = entry.name in self.files and not entry.failed
        return "" if is_everywhere else f"{entry.name} was not seen to load in all workers"

    def unsteady(self, entry: Entry) -> set[Input]:
        """Returns the inputs for which the preloader cannot give this import the value that every worker has."""
        one, other = entry.changes, self.others[entry.name].changes
        return {key for key in {*one, *other} if one.get(key, 0) != other.get(key, 0) or (
            isinstance(key, str) and key not in inputs.TERMINALS)}

    def outcome(self, loaded: Iterable[str]) -> tuple[float, str, str]:
        """Returns the seconds that preloading `loaded` saves, a summary, and the main reason why the rest was left out.
        """
        saved: dict[str, float] = {}
        lost: dict[str, float] = {}
        names = set(loaded)
        for entry in self.entries:
            rule = "is preloaded only with --snapshots" if entry.package == "ddlaunch" else "is not a known framework"
            why = self.objection(entry) or f"{entry.package} {rule}"
            costs, key = (saved, entry.package) if entry.name in names else (lost, why)
            costs[key] = costs.get(key, 0) + entry.seconds
        seconds, total = sum(saved.values()), sum(entry.seconds for entry in self.entries) or 1
        packages = sorted(saved, key=saved.__getitem__, reverse=True)
        more = f" and {len(packages) - 3} more" if len(packages) > 3 else ""
        cause = max(lost, key=lost.__getitem__) if sum(lost.values()) > total / 20 else ""
        saving = f"each restart saves {100 * seconds / total:.0f}% of the import time"
        return seconds, f"{', '.join(packages[:3])}{more}: {saving}", cause
