"""The build beside a project's own find modules, and under a packager's variables. Most cases only run CMake."""
import re
import shutil
from pathlib import Path

import pytest
from harness.builds import ccache_basedir, checked, current_sources  # noqa: F401
from harness.elf import SONAME
from harness.fixtures import ROOT, program
from harness.launching import agent
from harness.repeats import in_release
from test_package import build_by_pkg_config, plain_c

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

# Like most real ones, it searches only if the cache has no result, and defines its target unconditionally.
FIND_MODULE = """
find_path({NAME}_INCLUDE_DIR {header} PATHS ${{CMAKE_SOURCE_DIR}}/own NO_DEFAULT_PATH)
find_library({NAME}_LIBRARY {name} PATHS ${{CMAKE_SOURCE_DIR}}/own NO_DEFAULT_PATH)
set({package}_FOUND TRUE)
if(NOT "{target}" STREQUAL "")
  add_library({target} UNKNOWN IMPORTED)
  set_target_properties({target} PROPERTIES
    IMPORTED_LOCATION ${{{NAME}_LIBRARY}} INTERFACE_INCLUDE_DIRECTORIES ${{{NAME}_INCLUDE_DIR}})
endif()
"""
OWN = {"NCCL": "nccl.h", "Gloo": "gloo/context.h", "HWLOC": "hwloc.h"}
THEIRS = "".join(f"find_package({package} REQUIRED)\n" for package in OWN)
OURS = {"installed": "find_package(ddlaunch REQUIRED COMPONENTS nccl gloo)\n",
        "subproject": f"add_subdirectory({ROOT} ddlaunch)\n"}


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    build = Path(program("DDLAUNCH_BIN", "build/ddlaunch")).parent
    if "\nNCCL_LIBRARY:" not in (build / "CMakeCache.txt").read_text():
        pytest.skip("NCCL was not found: see tests/run")
    folder = tmp_path_factory.mktemp("prefix")
    checked("cmake", "--install", build, "--prefix", folder, cwd=folder)
    return folder


@pytest.mark.parametrize("way, order, target", [
    in_release("installed", "before", ""), in_release("installed", "before", "my_{name}"),
    ("installed", "before", "{package}::{name}"),
    ("installed", "after", ""), in_release("installed", "after", "my_{name}"),
    in_release("installed", "after", "{package}::{name}"),
    in_release("subproject", "before", ""), ("subproject", "after", "{package}::{name}")])
def test_a_project_and_ddlaunch_use_the_projects_libraries(prefix, tmp_path, way, order, target):
    (tmp_path / "own/gloo").mkdir(parents=True)
    for package, header in OWN.items():
        names = {"package": package, "name": package.lower(), "NAME": package.upper(), "header": header}
        (tmp_path / f"Find{package}.cmake").write_text(FIND_MODULE.format(**names, target=target.format(**names)))
        (tmp_path / "own" / header).touch()
        checked("cc", "-shared", f"-Wl,-soname,{package}", "-x", "c", "/dev/null", "-o", f"lib{package.lower()}.so",
                cwd=tmp_path / "own")
    (tmp_path / "FindCURL.cmake").write_text("set(CURL_FOUND TRUE)")
    (tmp_path / "train.cpp").touch()
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 3.18)\nproject(train CXX)\nset(CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR})\n" +
        (THEIRS + OURS[way] if order == "before" else OURS[way] + THEIRS) +
        "add_executable(train train.cpp)\n"
        "target_link_libraries(train PRIVATE ddlaunch::nccl ddlaunch::gloo ${HWLOC_LIBRARY})\n")
    checked("cmake", "-B", "build", "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}", cwd=tmp_path)
    link = checked("ninja", "-C", "build", "-t", "commands", "-s", "train", cwd=tmp_path)
    linked = set(re.findall(r"\S*(?:lib|-l)(?:nccl|gloo|hwloc)\S*", link))
    assert {(tmp_path / "build" / path).resolve() for path in linked} == set(tmp_path.glob("own/lib*")), link
    assert "cudart" in link
    compile_ = checked("ninja", "-C", "build", "-t", "commands", "CMakeFiles/train.dir/train.cpp.o", cwd=tmp_path)
    assert re.search(r"-isystem \S*/own ", compile_), compile_


def test_a_parent_in_c_that_wants_static_libraries(tmp_path):
    (tmp_path / "train.c").touch()
    (tmp_path / "CMakeLists.txt").write_text(
        f"cmake_minimum_required(VERSION 3.18)\nproject(train C)\n{OURS['subproject']}"
        "add_executable(train train.c)\ntarget_link_libraries(train ddlaunch::worker)\n")
    checked("cmake", "-B", "build", "-G", "Ninja", "-DBUILD_SHARED_LIBS=OFF", cwd=tmp_path)
    link = checked("ninja", "-C", "build", "-t", "commands", "-s", "train", cwd=tmp_path)
    assert re.search(r"libddlaunch_worker\.a .*-lstdc\+\+", link), link


def configure(folder, *options, **environment):
    """Returns the commands of a build."""
    checked("cmake", "-S", current_sources(folder), "-B", "build", "-G", "Ninja", "-DBUILD_TESTING=OFF",
            "-DDDLAUNCH_EXAMPLES=OFF", *options, cwd=folder, **environment)
    return checked("ninja", "-C", "build", "-t", "commands", "all", cwd=folder).splitlines()


def test_a_packagers_flags_are_the_last_word(tmp_path):
    commands = configure(tmp_path, "-DBUILD_SHARED_LIBS=ON", CFLAGS="-O2", CXXFLAGS="-O2 -fstack-protector-all",
                         LDFLAGS="-Wl,-O1")
    assert "Total Tests: 0" in checked("ctest", "-N", cwd=tmp_path / "build")
    for command in commands:
        if re.search(r" -c \S+\.c(xx|pp)$", command):
            assert re.findall(r" -O\w", command)[-1] == " -O2" and "protector-strong" not in command, command
        elif re.search(r" -o (ddlaunch|\S+\.so[.\d]*) ", command):
            assert "-Wl,-O1" in command and not re.search("strip|nodefaultlibs", command), command
    rules = (tmp_path / "build/src/worker/cmake_install.cmake").read_text()
    assert SONAME in rules and "libddlaunch_worker.a" not in rules


@pytest.mark.tier("release")
@pytest.mark.alone
def test_a_packagers_folders_and_a_static_library(tmp_path, run):
    top, stage = tmp_path / "top", tmp_path / "stage"
    configure(tmp_path, "-DCMAKE_BUILD_TYPE=None", "-DBUILD_SHARED_LIBS=OFF", f"-DCMAKE_INSTALL_PREFIX={top}/usr",
              f"-DCMAKE_INSTALL_LIBDIR={top}/libs", f"-DCMAKE_INSTALL_INCLUDEDIR={top}/headers",
              "-DCMAKE_INSTALL_BINDIR=opt/bin", "-DCMAKE_INSTALL_DATAROOTDIR=data", "-DCMAKE_INSTALL_MANDIR=manual",
              "-DDDLAUNCH_PYTHON_DIR=python", "-DCMAKE_INSTALL_RPATH=/chosen")
    checked("cmake", "--build", "build", cwd=tmp_path)
    checked("cmake", "--install", "build", cwd=tmp_path, DESTDIR=str(stage))
    assert not top.exists()
    shutil.move(stage / top.relative_to("/"), top)
    assert {path.name for path in (top / "usr").iterdir()} == {"opt", "data", "manual", "python"}
    assert {path.name for path in top.glob("libs/lib*")} == {"libddlaunch_bootstrap.a", "libddlaunch_worker.a"}
    launcher = top / "usr/opt/bin/ddlaunch"
    for file in (launcher, top / "usr/python/ddlaunch/libddlaunch_worker.so"):
        facts = checked("readelf", "--sections", "--dynamic", file, cwd=top)
        assert ".symtab" in facts and "[/chosen]" in facts, file

    by_pkg_config = build_by_pkg_config(top / "libs/pkgconfig", tmp_path)
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 3.16)\nproject(user C)\nfind_package(ddlaunch REQUIRED)\n"
        f"add_executable(by_cmake {plain_c(tmp_path)})\ntarget_link_libraries(by_cmake ddlaunch::worker)\n")
    checked("cmake", "-B", "user", "-G", "Ninja", f"-Dddlaunch_DIR={top}/libs/cmake/ddlaunch", cwd=tmp_path)
    checked("cmake", "--build", "user", cwd=tmp_path)
    for path in (by_pkg_config, tmp_path / "user/by_cmake"):  # --bind needs a module
        done = run(agent(launcher, ["--no-python", path], "--bind=numa")).expect(0, 30)
        assert done.out.count("all squares are there") == 2, done.describe()
