"""What others get. The worker library: taken by find_package, pkg-config, FetchContent and add_subdirectory, linked by
a C++17 and a C99 program, and run under the launcher. All installed ELF files: hardened."""
import os
import re
import subprocess
from pathlib import Path

import pytest
from harness.builds import ccache_basedir, checked, compiled, current_sources  # noqa: F401
from harness.elf import SONAME, weaknesses
from harness.fixtures import PYTHON, ROOT, need, program
from harness.hooked import HOOKED, write_program
from harness.launching import agent
from harness.repeats import in_release

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

CONSUMER = """
cmake_minimum_required(VERSION 3.20)
project(consumer C CXX)
set(CMAKE_CXX_STANDARD 17)
find_package(ddlaunch 0.1 REQUIRED COMPONENTS gloo)
add_executable(plain_c {plain})
set_target_properties(plain_c PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
target_link_libraries(plain_c PRIVATE ddlaunch::worker)
add_executable(mesh mesh.cpp)
target_link_libraries(mesh PRIVATE ddlaunch::gloo)
add_executable(mesh_static mesh.cpp)
target_link_libraries(mesh_static PRIVATE ddlaunch::worker_static ddlaunch::gloo)
"""

MESH = """
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/gloo.hpp>
#include <cstdio>
int main() {
    ddlaunch::run_elastic([](ddlaunch::Round& round) {
        const auto context = ddlaunch::gloo::make_context(round.world(), round.store());
        round.on_broken([context] { context->abort(); });
        std::printf("%d of %d\\n", context->rank, context->size);
        round.store().barrier("end", context->size);
    });
}
"""

COMMUNICATOR = """
#include <ddlaunch/nccl.hpp>
#include <cstdio>
int main() {
    try {
        const auto world = ddlaunch::World::from_environment();
        auto communicator = ddlaunch::nccl::make_communicator(world);
        communicator.close();
    } catch (const ddlaunch::nccl::Error& error) {
        std::puts(error.what());
    }
}
"""

WAYS = {
    "find_package": "find_package(ddlaunch 0.1 REQUIRED)",
    "add_subdirectory": "add_subdirectory(ddlaunch)",
    "FetchContent": """
include(FetchContent)
FetchContent_Declare(ddlaunch URL ${CMAKE_SOURCE_DIR}/ddlaunch.tar.gz)
FetchContent_MakeAvailable(ddlaunch)
""",
}

PARENT = """
cmake_minimum_required(VERSION 3.22)
project(parent CXX)
set(CMAKE_CXX_STANDARD 17)
enable_testing()
@WAY@
add_executable(train train.cpp)
target_link_libraries(train PRIVATE ddlaunch::worker)
add_executable(train_static EXCLUDE_FROM_ALL train.cpp)
target_link_libraries(train_static PRIVATE ddlaunch::worker_static)
install(TARGETS train)
"""

TRAIN = """
#include <ddlaunch/elastic.hpp>
#include <cstdio>
static_assert(__cplusplus == 201703L);
int main() {
    ddlaunch::run_elastic([](ddlaunch::Round& round) {
        round.store().barrier("end", round.world().world_size);
        std::printf("%d\\n", round.world().rank);
    });
}
"""

WITHOUT_PACKAGES = [f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON" for name in ("CLI11", "nlohmann_json", "spdlog", "GTest")]
LIBRARY_TARGETS = {"ddl_headers", "ddl_bootstrap_common", "ddl_worker", "ddl_state_common", "ddl_state"}


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    build = Path(program("DDLAUNCH_BIN", "build/ddlaunch")).parent
    folder = tmp_path_factory.mktemp("prefix")
    checked("cmake", "--install", build, "--prefix", folder, "--strip", cwd=folder)
    return folder


def library(prefix):
    return next(path for path in prefix.rglob(SONAME))


def plain_c(folder):
    return current_sources(folder) / "examples/plain_c/plain.c"


def build_by_pkg_config(installed, folder, *flags):
    """Returns the C example as a program."""

    def ask(kind):
        static = ["--static"] if "-static" in flags else []
        path = next(installed.rglob("ddlaunch.pc")).parent
        return checked("pkg-config", *static, kind, "ddlaunch", cwd=folder, PKG_CONFIG_PATH=str(path)).split()

    plain = compiled("cc", plain_c(folder), *flags, *ask("--cflags"), cwd=folder)
    checked("cc", *flags, plain, "-o", "plain", *ask("--libs"), cwd=folder)
    return folder / "plain"


def test_the_shared_library_stands_alone(prefix):
    path = library(prefix)
    dynamic = checked("readelf", "--dynamic", "--wide", path, cwd=prefix)
    needed = set(re.findall(r"\(NEEDED\).*\[(.*)\]", dynamic))
    assert needed <= {"libstdc++.so.6", "libm.so.6", "libgcc_s.so.1", "libc.so.6", "ld-linux-x86-64.so.2"}, needed
    assert f"[{SONAME}]" in dynamic, "its own name changes with each release"
    names = checked("nm", "--dynamic", "--defined-only", "--demangle", path, cwd=prefix).splitlines()
    # What templates of the C++ library leave behind is shared by everybody who uses them.
    known = r"ddl_\w+$|\bddlaunch::| ddl::worker::|\bstd::|operator (new|delete)"
    strangers = [line for line in names if not re.search(known, line)]
    assert not strangers, strangers


def test_found_by_cmake(prefix, tmp_path, run, ddlaunch):
    need("cmake")
    (tmp_path / "CMakeLists.txt").write_text(CONSUMER.format(plain=plain_c(tmp_path)))
    (tmp_path / "mesh.cpp").write_text(MESH)
    checked("cmake", "-S", tmp_path, "-B", tmp_path / "build", "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}",
            cwd=tmp_path)
    checked("cmake", "--build", tmp_path / "build", cwd=tmp_path)
    for name in ("plain_c", "mesh", "mesh_static"):
        done = run(agent(ddlaunch, ["--no-python", tmp_path / "build" / name], workers_here=3))
        done.expect(0, 30)
        assert len(done.out.splitlines()) == 3, done.describe()


def test_a_communicator_in_three_lines(prefix, tmp_path, run):
    """Compiled and linked with the real NCCL; without a GPU it says so."""
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 3.20)\nproject(consumer CXX)\nfind_package(ddlaunch 0.1 COMPONENTS nccl)\n"
        "if(NOT ddlaunch_FOUND)\n  message(FATAL_ERROR ${ddlaunch_NOT_FOUND_MESSAGE})\nendif()\n"
        "add_executable(consumer main.cpp)\ntarget_link_libraries(consumer PRIVATE ddlaunch::nccl)\n")
    (tmp_path / "main.cpp").write_text(COMMUNICATOR)
    configured = subprocess.run(["cmake", "-S", tmp_path, "-B", tmp_path / "build", f"-DCMAKE_PREFIX_PATH={prefix}"],
                                capture_output=True, text=True, check=False)
    if "NCCL and the CUDA runtime were not found" in configured.stderr:
        pytest.skip("NCCL was not found: see tests/run")
    checked("cmake", "--build", tmp_path / "build", cwd=tmp_path)
    done = run([tmp_path / "build/consumer"], env={"CUDA_VISIBLE_DEVICES": ""}).expect(0, 30)
    assert done.out.startswith("communicator world (rank 0 of 1): counting the devices: "), done.describe()


def test_an_unknown_component_is_named(prefix, tmp_path):
    (tmp_path / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 3.20)\nproject(x CXX)\n"
                                             "find_package(ddlaunch REQUIRED COMPONENTS telepathy)\n")
    done = subprocess.run(["cmake", "-S", tmp_path, "-B", tmp_path / "build", f"-DCMAKE_PREFIX_PATH={prefix}"],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "component telepathy is not known" in done.stderr, done.stderr


def test_found_by_pkg_config(prefix, tmp_path, run, ddlaunch):
    need("pkg-config")
    build_by_pkg_config(prefix, tmp_path, "-std=c99", "-Wall", "-Wextra", "-Wpedantic", "-Werror")
    done = run(agent(ddlaunch, ["--no-python", tmp_path / "plain"], workers_here=2),
               env={"LD_LIBRARY_PATH": str(library(prefix).parent)})
    done.expect(0, 30)
    assert done.out.count("all squares are there") == 2, done.describe()


def test_the_installed_launcher_finds_its_import_hook(prefix, run, tmp_path):
    write_program(tmp_path)
    program = ["--no-python", "env", "PYTHONPATH=other", PYTHON, "-B", "train.py"]
    assert run(agent(prefix / "bin/ddlaunch", program, "--snapshots")).expect(0).out == 2 * HOOKED


def test_the_python_package_stands_alone(prefix, run, ddlaunch):
    folder = next(prefix.rglob("ddlaunch/__init__.py")).parents[1]
    text = "import ddlaunch, os; os.write(1, b'%d\\n' % ddlaunch.World.from_environment().world_size)"  # one write
    done = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", text], workers_here=2), env={"PYTHONPATH": str(folder)})
    assert done.expect(0, 10).out == "2\n2\n"
    assert checked(PYTHON, "-m", "ddlaunch", "--cmakedir", cwd=folder) == f"{prefix}\n"
    assert (folder / "ddlaunch/libddlaunch_worker.so").stat().st_size == library(prefix).stat().st_size, "stripped too"


def test_the_c_program_says_what_is_wrong(prefix, tmp_path, run):
    build_by_pkg_config(prefix, tmp_path)
    path = {"LD_LIBRARY_PATH": str(library(prefix).parent)}
    alone = run([tmp_path / "plain"], env=path)
    alone.expect(0, 10)
    assert "rank 0 of 1: all squares are there" in alone.out, alone.describe()
    half = run([tmp_path / "plain"], env={**path, "RANK": "0"})
    half.expect(1, 10)
    assert "WORLD_SIZE" in half.err, half.describe()


def expect_two_ranks(run, ddlaunch, path, **environment):
    done = run(agent(ddlaunch, ["--no-python", path], workers_here=2), env=environment).expect(0, 30)
    assert sorted(done.out.split()) == ["0", "1"], done.describe()


def is_linked_dynamically(path):
    return f"[{SONAME}]" in checked("readelf", "--dynamic", path, cwd=ROOT)


def configure_parent(folder, way, *options):
    (folder / "CMakeLists.txt").write_text(PARENT.replace("@WAY@", WAYS[way]))
    (folder / "train.cpp").write_text(TRAIN)
    current_sources(folder)
    checked("tar", "-czf", folder / "ddlaunch.tar.gz", "CMakeLists.txt", "cmake", "include", "src", cwd=ROOT)
    checked("cmake", "-S", ".", "-B", "build", "-G", "Ninja", *options, cwd=folder)
    return folder / "build"


@pytest.mark.parametrize("way, options", [
    ("find_package", []), in_release("add_subdirectory", []), in_release("FetchContent", WITHOUT_PACKAGES)])
def test_a_parent_gets_the_library_and_nothing_else(way, options, prefix, tmp_path, run, ddlaunch):
    build = configure_parent(tmp_path, way, f"-DCMAKE_PREFIX_PATH={prefix}", *options)
    checked("ninja", cwd=build)
    targets = {re.search(r"(\w+)\.dir/", str(path))[1] for path in build.rglob("*.o")}
    assert targets <= {"train", *LIBRARY_TARGETS}
    assert not list(build.rglob("libddlaunch_worker.so*")), "only the kind that is used"
    headers = checked("ninja", "-t", "deps", cwd=build)
    assert not re.findall(r"/include/(?:asio|CLI|fmt|gtest|nlohmann|spdlog|tl)\b", headers)

    checked("ninja", "train_static", cwd=build)
    assert is_linked_dynamically(build / "train") == (way == "find_package")
    assert not is_linked_dynamically(build / "train_static")
    for name in ("train", "train_static"):
        expect_two_ranks(run, ddlaunch, build / name)

    for target in ("CMakeFiles/train.dir/train.cpp.o", "train", "train_static"):
        command = checked("ninja", "-t", "commands", "-s", target, cwd=build)
        assert not re.findall(r" -(?:[DOf]|W(?!l,-rpath|l,--dependency-file))\S*", command), "none of our flags"
    cache = (build / "CMakeCache.txt").read_text()
    assert "CMAKE_BUILD_TYPE:STRING=\n" in cache and not re.findall(r"\n(CMAKE_INSTALL_LIBDIR|CPACK_)", cache)
    assert "Total Tests: 0" in checked("ctest", "-N", cwd=build)
    checked("cmake", "--install", build, "--prefix", tmp_path / "installed", cwd=build)
    assert [path.name for path in (tmp_path / "installed").rglob("*") if path.is_file()] == ["train"]


def test_a_parent_may_ask_for_more(tmp_path):
    def has_launcher(target):
        return "ddl_run.dir" in checked("ninja", "-t", "commands", target, cwd=build)

    def install_rules():
        return "".join((build / f"ddlaunch/{name}/cmake_install.cmake").read_text() for name in ("src", "src/worker"))

    build = configure_parent(tmp_path, "add_subdirectory", "-DDDLAUNCH_INSTALL=ON")
    assert not has_launcher("all")
    assert SONAME in install_rules() and "bin/ddlaunch" not in install_rules()
    checked("cmake", "-DDDLAUNCH_LAUNCHER=ON", ".", cwd=build)
    assert has_launcher("all") and "bin/ddlaunch" in install_rules()


def test_the_library_is_configured_without_the_launchers_packages(tmp_path):
    checked("cmake", "-S", ROOT, "-B", ".", "-G", "Ninja", "-DDDLAUNCH_LAUNCHER=OFF", *WITHOUT_PACKAGES, cwd=tmp_path)
    commands = checked("ninja", "-t", "commands", "all", cwd=tmp_path)
    targets = set(re.findall(r"(\w+)\.dir/\S+\.o\b", commands))
    assert targets == LIBRARY_TARGETS
    for name in ("libddlaunch_bootstrap.a", "libddlaunch_worker.a", SONAME):
        assert name in commands


def test_linked_statically_by_pkg_config(prefix, tmp_path, run, ddlaunch):
    build_by_pkg_config(prefix, tmp_path, "-static")
    done = run(agent(ddlaunch, ["--no-python", tmp_path / "plain"], workers_here=2)).expect(0, 30)
    assert done.out.count("all squares are there") == 2, done.describe()


def test_everything_installed_is_hardened(prefix):
    glibc = tuple(map(int, re.findall(r"\d+", os.confstr("CS_GNU_LIBC_VERSION"))))
    excused = set() if glibc >= (2, 36) and os.uname().machine == "x86_64" else {"packed relocations"}
    files = [path for path in prefix.rglob("*") if path.is_file() and path.read_bytes().startswith(b"\x7fELF")]
    assert {"ddlaunch", SONAME, "ddlaunch-etcd.so"} <= {path.name for path in files}
    for path in files:
        # A module may be too small to have a call that can be fortified.
        small = {"fortified"} if path.name.startswith("ddlaunch-") else set()
        assert not weaknesses(path) - excused - small, path


def test_a_program_without_hardening_is_seen(tmp_path):
    (tmp_path / "soft.c").write_text("int main(void) { return 0; }")
    checked("cc", "-no-pie", "-Wl,-z,norelro,-z,lazy,-z,execstack", "soft.c", "-o", "soft", cwd=tmp_path)
    assert weaknesses(tmp_path / "soft") >= {"position-independent", "RELRO", "bound at the start", "fortified",
                                             "stack not executable", "stack protector"}
