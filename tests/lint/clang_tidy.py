"""clang-tidy finds nothing in the C++ lines that changed since the last release. The checks are in .clang-tidy.

  clang_tidy.py [FILE…]      with files: only these

Every file is read by itself, so this also finds an include that a neighbour in its unity batch makes up for, and an
unused using-declaration. tests/run --full leaves those two to --release and reads whole batches, because most of the
time goes into the libraries' headers. It looks only at the changes since LAST_TIDIED of changes.py, and reuses the
findings for batches that have not changed.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import changes
import tree
from tidy_cache import Cache, Diagnostic

VERSION = 22
IN_BATCHES = os.environ.get("DDLAUNCH_TEST_TIER") == "full"
DIAGNOSTIC = re.compile(r"^(\S.*?):(\d+):\d+: (warning|error): (.*)$", re.MULTILINE)


def output_of(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(done.stdout + done.stderr)
    return done.stdout


def configure(top: Path) -> Path:
    """Returns a build folder with a command for each file or batch."""
    build = top / "build-lint"
    # By itself, clang-tidy would take the system's libstdc++, which may be older than that of the chosen g++.
    gcc_folder = Path(output_of("g++", "-print-libgcc-file-name").strip()).resolve().parent
    output_of("cmake", "-S", top, "-B", build, "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Debug",
              "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON", f"-DCMAKE_CXX_COMPILER=clang++-{VERSION}",
              f"-DCMAKE_CXX_FLAGS=--gcc-install-dir={gcc_folder}", "-DCMAKE_CXX_COMPILER_LAUNCHER=",
              f"-DDDLAUNCH_UNITY={IN_BATCHES}")
    return build


def precompile_headers(build: Path) -> None:
    if headers := re.findall(r"^(\S+\.pch):", output_of("ninja", "-C", build, "-t", "targets", "all"), re.MULTILINE):
        output_of("ninja", "-C", build, *headers)


def without_included(top: Path, names: list[Path]) -> list[Path]:
    """A header is checked along with a file that includes it."""
    included = {Path(folder, header) for name in names
                for header in re.findall(r'^#include ["<](.*)[">]', tree.read(top, name), re.MULTILINE)
                for folder in (name.parent, "src", "include", "tests")}
    return [name for name in names if name not in included]


def units_of(top: Path, build: Path, names: list[Path]) -> list[Path]:
    """The files, with those of a unity batch replaced by the batch."""
    units = [Path(entry["file"]) for entry in json.loads((build / "compile_commands.json").read_text())]
    batch_of = {Path(source).resolve(): unit for unit in units if unit.parent.name == "Unity"
                for source in re.findall(r'^#include "(.*)"', unit.read_text(), re.MULTILINE)}
    return sorted({batch_of.get((top / name).resolve(), name) for name in names})


def analyse(top: Path, build: Path, name: Path) -> list[Diagnostic]:
    # A header borrows the command of any file with a similar name, which may lack our folders.
    folders = [f"--extra-arg=-I{top / folder}" for folder in ("include", "src", "tests") if name.suffix == ".hpp"]
    done = subprocess.run([f"clang-tidy-{VERSION}", "--quiet", *folders, "-p", build, top / name], capture_output=True,
                          text=True, check=False)
    found = [Diagnostic(os.path.relpath(build / path, top), int(line), kind, text)
             for path, line, kind, text in DIAGNOSTIC.findall(done.stdout)]
    if done.returncode != 0 and not has_error(found):
        found.append(Diagnostic(str(name), 1, "error", f"clang-tidy failed: {(done.stdout + done.stderr)[-500:]}"))
    return found


def has_error(diagnostics: list[Diagnostic]) -> bool:
    return any(one.kind == "error" for one in diagnostics)


def diagnostics_of(top: Path, build: Path, units: list[Path]) -> list[Diagnostic]:
    cache = Cache(top, build, output_of(f"clang-tidy-{VERSION}", "--version"))
    by_unit = {unit: found for unit in units if IN_BATCHES and (found := cache.load(unit)) is not None}
    if uncached := [unit for unit in units if unit not in by_unit]:
        precompile_headers(build)
    with ThreadPoolExecutor(max_workers=len(os.sched_getaffinity(0))) as pool:
        for unit, found in zip(uncached, pool.map(lambda unit: analyse(top, build, unit), uncached), strict=True):
            by_unit[unit] = found
            if IN_BATCHES and not has_error(found):  # an error may come from a crash or a missing package
                cache.store(unit, found)
    return [one for found in by_unit.values() for one in found]


def main() -> None:
    top = tree.root()
    if not shutil.which(f"clang-tidy-{VERSION}"):
        tree.skip(f"clang-tidy-{VERSION} is not installed (Debian's package of that name)")
    changed = changes.changed_lines(top, changes.LAST_TIDIED if IN_BATCHES else changes.LAST_RELEASE)
    if named := {Path(word).resolve(strict=True) for word in sys.argv[1:]} - {top}:
        changed = {name: lines for name, lines in changed.items() if top / name in named}
    names = [name for name in tree.code_files(top, "src", "include", "tests", "examples")
             if name in changed and name.suffix in {".cpp", ".hpp"} and not tree.needs_libtorch(name)
             and not name.is_relative_to("tests/data")]  # no build has a command for a release's frozen programs
    print(f"{len(names)} changed files", flush=True)
    os.environ["GLIBC_TUNABLES"] = "glibc.malloc.hugetlb=1"  # huge pages save a fifth of the time
    build = configure(top)
    units = units_of(top, build, without_included(top, names))
    tree.finish(sorted({f"{one.path}:{one.line}: {one.text}" for one in diagnostics_of(top, build, units)
                        if one.kind == "error" or one.line in changed.get(Path(one.path), ())}))


if __name__ == "__main__":
    main()
