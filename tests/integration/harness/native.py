"""Programs that know nothing of ddlaunch, built as users build them."""
import functools
import subprocess
from pathlib import Path

import pytest

WORKERS = Path(__file__).resolve().parents[1] / "workers"


def marked_line(source, name):
    """The number of the line that is marked with "// line: NAME" or "# line: NAME"."""
    lines = (WORKERS / source).read_text().splitlines()
    (number,) = [number for number, line in enumerate(lines, 1) if line.endswith(f" line: {name}")]
    return number


def place(function, source, name):
    """How a report shows that line, if the compiler has recorded the whole path."""
    return f"{function} at {WORKERS / source}:{marked_line(source, name)}\n"


@pytest.fixture(scope="session")
def build_native(tmp_path_factory):
    """build_native(source, "c++ -O2 -g"): the program's path."""

    @functools.cache
    def build(source, command):
        program = tmp_path_factory.mktemp("native") / Path(source).stem
        # In another directory, clang would shorten the path of the source.
        subprocess.run([*command.split(), "-pthread", WORKERS / source, "-o", program], check=True, cwd="/")
        return str(program)

    return build


@pytest.fixture
def without_ptrace(build_native):
    return build_native("without_ptrace.c", "cc")
