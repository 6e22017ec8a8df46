"""The last release's programs in examples/ compile with today's headers. test_examples.py runs its manual's blocks."""
import os
from pathlib import PurePath

import pytest
from harness.builds import checked, released_sources
from harness.releases import NEWEST_RELEASE
from pages import ROOT
from released_manual import GIVEN_UP, is_given_up, released_names, released_pages

COMPILERS = {".c": ["cc", "-std=gnu99", "-Werror=implicit-function-declaration"],
             ".cpp": [os.environ.get("CXX", "c++"), "-std=c++17"]}
NEEDS_OTHER_HEADERS = ("examples/libtorch/", "examples/from_mpi/before.c")


@pytest.fixture
def released(tmp_path):
    return released_sources(NEWEST_RELEASE, tmp_path, "examples")


def has_changed(folder, released):
    """Tells whether a file of this folder differs from today's. A header may belong to any source beside it."""
    names = [path.relative_to(released) for path in (released / folder).iterdir() if path.is_file()]
    return any(not (ROOT / name).exists() or (ROOT / name).read_bytes() != (released / name).read_bytes()
               for name in names if name.suffix in (".c", ".cpp", ".h", ".hpp"))


def test_the_examples_that_have_changed_compile_as_they_were(released):
    """The build compiles the examples that have not changed."""
    sources = [PurePath(name) for name in released_names("examples") if not name.startswith(NEEDS_OTHER_HEADERS)]
    sources = [name for name in sources if name.suffix in COMPILERS]
    assert sources
    for name in sources:
        if has_changed(name.parent, released) and not is_given_up((released / name).read_text()):
            checked(*COMPILERS[name.suffix], "-fsyntax-only", f"-I{ROOT}/include", "-Iexamples",
                    f"-I{ROOT}/tests/support/stand_in_nccl/include", name, cwd=released)


@pytest.mark.usefixtures("released")
def test_what_was_given_up_has_an_upgrade_step():
    """This loops, because pytest would count an empty list of parameters as a skip."""
    newest_entry = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1]
    for name in GIVEN_UP:
        assert name in newest_entry.split("\n### ")[1]
        word = name.strip("`").rpartition(".")[2]
        assert any(word in page.prose for page in released_pages()), f"the last release lacks {name} too, so remove it"
