"""The worker library's binary interface against each release: layouts, enumerators and signatures, which abidiff
reads from debug information. To change one of them takes a new SOVERSION in src/worker/CMakeLists.txt."""
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.builds import ccache_basedir, checked, compiled, released_sources  # noqa: F401
from harness.fixtures import ROOT, need
from harness.releases import NEWEST_RELEASE, RELEASES
from harness.repeats import mostly_in_release

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

# Exceptions cross the interface without being in any signature.
THROWN = """
#include <ddlaunch/elastic.hpp>
extern "C" void thrown(ddlaunch::StoreError, ddlaunch::EnvironmentError error, ddlaunch::RoundBroken) { throw error; }
"""

# Programs have only pointers to these. Their members are of the namespace ddl, which no installed header names,
# or types nested in them, or standard templates that hold either.
OPAQUE = """
[suppress_type]
name_regexp = ^ddl_(round|store|checkpoints?|snapshots?|training)$

[suppress_type]
name_regexp = ^(ddlaunch::.*::(State|Connection)|ddl::.*|std::.*<ddl::.*)$

[suppress_type]
name_regexp = ^(std::.*<)?ddlaunch::[A-Za-z]+::State::
"""

# Exported, but members of private classes that no installed header defines.
PRIVATE = re.compile(r"_ZNK?8ddlaunch5Store(4Call|10Connection)")

ABIDIFF_ABI_CHANGE = 4


def sources(tree):
    """Those that define or throw something public; the rest of the library may stay undefined."""
    sources = [*(tree / "src/worker").rglob("*.cpp"), *(tree / "src/state").rglob("*.cpp")]
    return [path.relative_to(tree) for path in sorted(sources)
            if re.search(r'^(namespace ddlaunch|extern "C"|.*void throw_checkpoint_error)',
                         path.read_text(), re.MULTILINE)]


def build(tree, files):
    def compile_one(path):
        compiled("c++", path, "-std=c++20", "-g", f"-fdebug-prefix-map={tree}=.", "-fPIC", "-Iinclude", "-Isrc",
                 cwd=tree)

    (tree / "thrown.cpp").write_text(THROWN)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(compile_one, [*files, "thrown.cpp"]))
    symbols = (ROOT / "tests/data/libddlaunch_worker.symbols").read_text().split()
    symbols = [symbol for symbol in symbols if not PRIVATE.match(symbol)]
    (tree / "exports").write_text(f"{{ global: thrown; {'; '.join(symbols)}; local: *; }};")
    checked("c++", "-shared", "-Wl,--version-script=exports", *sorted(tree.glob("*.o")), "-o", "library.so", cwd=tree)
    return tree


def compare(old, new):
    (old / "opaque").write_text(OPAQUE)
    return subprocess.run(["abidiff", "--fail-no-debug-info", "--no-default-suppression", "--leaf-changes-only",
                           "--no-added-syms", "--suppressions", old / "opaque", old / "library.so", new / "library.so"],
                          capture_output=True, text=True, check=False)


@pytest.fixture(scope="module", params=mostly_in_release(RELEASES, in_full=[NEWEST_RELEASE]))
def released(request, tmp_path_factory):
    """The sources of 9aafad0 need libexpected-dev."""
    need("abidiff")
    tree = released_sources(request.param, tmp_path_factory.mktemp("released"), "include", "src")
    return build(tree, sources(tree))


def copy_of_sources(tree):
    shutil.copytree(ROOT / "include", tree / "include")
    shutil.copytree(ROOT / "src", tree / "src")
    return tree


@pytest.fixture(scope="module")
def current(tmp_path_factory):
    tree = copy_of_sources(tmp_path_factory.mktemp("current"))
    return build(tree, sources(tree))


def test_nothing_released_has_changed(released, current):
    done = compare(released, current)
    assert done.returncode == 0, done.stdout + done.stderr


def test_changes_that_keep_every_size_and_symbol_are_seen(tmp_path):
    need("abidiff")
    files = ["src/worker/c_api.cpp", "src/worker/world.cpp"]
    unchanged, tree = build(copy_of_sources(tmp_path / "unchanged"), files), copy_of_sources(tmp_path / "changed")
    for name, old, new in [
        ("include/ddlaunch/ddlaunch.h", "int node, nodes;", "int nodes, node;"),
        ("include/ddlaunch/worker.hpp", "int rank = 0;\n    int world_size = 1;", "int world_size = 1, rank = 0;"),
        ("include/ddlaunch/store.hpp", "    kUnsupported,", "    kNew, kUnsupported,"),
        ("include/ddlaunch/ddlaunch.h", "int64_t delta", "int delta"),
        ("src/worker/c_api.cpp", "int64_t delta", "int delta"),
    ]:
        (tree / name).write_text((tree / name).read_text().replace(old, new))
    done = compare(unchanged, build(tree, files))
    assert done.returncode == ABIDIFF_ABI_CHANGE, done.stdout + done.stderr
    for change in ("nodes' offset changed", "rank' offset changed", "kUnsupported' from value", "ddl_store_add"):
        assert change in done.stdout, done.stdout + done.stderr
