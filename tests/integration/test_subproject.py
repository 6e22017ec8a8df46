"""ddlaunch within another project's build: it changes nothing there, and that project's flags do not change it."""
import re
import subprocess

import pytest
from harness.builds import ccache_basedir, checked, current_sources  # noqa: F401
from harness.elf import SONAME
from harness.launching import agent

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

TAKE = "add_subdirectory(ddlaunch)\n"

MAXIMUM_WITH_NAN = """
#include <ddlaunch/collectives.h>
#include <cmath>
#include <stdio.h>
#include <string.h>
int main() {
    ddl_world world;
    ddl_exit_on_error(ddl_world_from_environment(&world, NULL, 0));
    unsigned bits = world.rank == 0 ? 0x3f800000 : 0x7fc00000;  // 1 and NaN
    float value;
    memcpy(&value, &bits, sizeof value);
    volatile bool unreliable = std::isnan(value);  // the program now has a copy of that function
    ddl_exit_on_error(ddl_all_reduce(&value, &value, 1, DDL_FLOAT, DDL_MAX, DDL_DEFAULT));
    memcpy(&bits, &value, sizeof bits);
    puts((bits & 0x7fffffff) > 0x7f800000 ? "NaN" : "a number");
}
"""


def configure(folder, text, *options):
    current_sources(folder)
    (folder / "train.cpp").write_text(MAXIMUM_WITH_NAN)
    (folder / "CMakeLists.txt").write_text(f"cmake_minimum_required(VERSION 3.22)\nproject(parent CXX)\n{text}")
    checked("cmake", "-B", "build", "-G", "Ninja", *options, cwd=folder)
    return folder / "build"


def program(target):
    return f"add_executable(train train.cpp)\ntarget_link_libraries(train ddlaunch::{target})\ninstall(TARGETS train)\n"


def settings_in(build):
    """The cache, without CMake's count of directories and without the entries that have our name."""
    lines = (build / "CMakeCache.txt").read_text().splitlines()
    return {line for line in lines if re.match(r"(?!ddlaunch_|DDLAUNCH_|CMAKE_NUMBER_OF_MAKEFILES)[\w-]+:", line)}


def test_the_parents_cache_and_packages_stay_as_they_were(tmp_path):
    before = settings_in(configure(tmp_path, ""))
    build = configure(tmp_path, TAKE + "get_property(found GLOBAL PROPERTY PACKAGES_FOUND)\n"
                      'file(WRITE ${CMAKE_BINARY_DIR}/packages "${found}")\n')
    assert settings_in(build) == before
    assert (build / "packages").read_text() == ""
    assert "ddl_run" not in checked("ninja", "-t", "targets", "all", cwd=build)


def test_the_bootstrap_alone_is_built_survives_the_parents_flags_and_starts_when_installed(tmp_path, run, ddlaunch):
    (tmp_path / "own/base").mkdir(parents=True)
    (tmp_path / "own/base/text.hpp").write_text('#error "this header belongs to the parent"')
    flags = "add_compile_options(-ffast-math -fno-exceptions -fno-rtti -Werror -Weffc++)\ninclude_directories(own)\n"
    build = configure(tmp_path, flags + TAKE + program("bootstrap"), "-DCMAKE_DISABLE_FIND_PACKAGE_NCCL=ON")
    checked("ninja", cwd=build)
    targets = {re.search(r"(\w+)\.dir/", str(path))[1] for path in build.rglob("*.o")}
    assert targets == {"train", "ddl_headers", "ddl_bootstrap_common", "ddl_worker"}
    checked("cmake", "--install", build, "--prefix", tmp_path / "installed", cwd=build)
    assert run(agent(ddlaunch, [tmp_path / "installed/bin/train"])).expect(0, 30).out == "NaN\n" * 2


def test_a_parent_that_wants_shared_libraries_installs_ours(tmp_path):
    build = configure(tmp_path, TAKE + program("worker"), "-DBUILD_SHARED_LIBS=ON")
    assert "libddlaunch_worker.so" in checked("ninja", "-t", "commands", "-s", "train", cwd=build)
    assert SONAME in (build / "ddlaunch/src/worker/cmake_install.cmake").read_text()


@pytest.mark.parametrize("installs_ours", ["OFF", "ON"])
def test_a_library_that_links_us_can_be_exported(installs_ours, tmp_path):
    nccl = tmp_path / "nccl"
    for name in ("include/nccl.h", "include/cuda_runtime_api.h", "include/crt/host_defines.h", "lib/libnccl.so",
                 "lib/libcudart.so"):
        (nccl / name).parent.mkdir(parents=True, exist_ok=True)
        (nccl / name).touch()
    build = configure(tmp_path, TAKE + """
        add_library(trainer STATIC train.cpp)
        target_link_libraries(trainer PUBLIC ddlaunch::bootstrap ddlaunch::worker ddlaunch::nccl)
        install(TARGETS trainer EXPORT parent)
        install(EXPORT parent DESTINATION lib/cmake/parent)
        export(EXPORT parent FILE in_the_build.cmake)""", f"-DDDLAUNCH_INSTALL={installs_ours}", f"-DNCCL_ROOT={nccl}")
    for file in (next(build.glob("CMakeFiles/Export/*/**/parent.cmake")), build / "in_the_build.cmake"):
        assert '"ddlaunch::bootstrap;ddlaunch::worker_static;ddlaunch::nccl"' in file.read_text(), file


def test_a_compiler_that_is_too_old_is_named(tmp_path):
    current_sources(tmp_path)
    (tmp_path / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 3.22)\nproject(parent CXX)\n"
                                             "set(CMAKE_CXX_COMPILER_VERSION 8.5.0)\n" + TAKE)
    done = subprocess.run(["cmake", "-B", "build"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "needs g++ 16" in done.stderr and "8.5.0" in done.stderr, done.stderr


@pytest.mark.tier("release")
@pytest.mark.alone
def test_a_parent_can_still_name_the_launcher(tmp_path, run):
    build = configure(tmp_path, TAKE + "add_custom_target(try COMMAND ddlaunch --bind=numa --no-python echo hello)\n")
    assert "hello" in checked("ninja", "try", cwd=build)
    assert "spdlog" not in (build / "CMakeCache.txt").read_text()
