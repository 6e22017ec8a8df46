"""Which NCCL and which CUDA toolkit a user's project gets. The libraries are empty, since only CMake runs."""
import os
import re
import subprocess

import pytest
from harness.builds import checked
from harness.fixtures import ROOT, need
from harness.installed import install_library

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

TAKE = {"installed": "find_package(ddlaunch REQUIRED COMPONENTS bootstrap)\n",
        "subproject": f"add_subdirectory({ROOT} ddlaunch)\n"}
PROGRAM = "add_executable(train train.cpp)\ntarget_link_libraries(train ddlaunch::bootstrap)\n"
SEARCHED = ("NCCL_ROOT", "NCCL_HOME", "CUDA_HOME", "CUDA_PATH", "CUDACXX", "CMAKE_PREFIX_PATH", "LIBRARY_PATH")
both_ways = pytest.mark.parametrize("way", TAKE)


@pytest.fixture(scope="module")
def prefix(ddlaunch, tmp_path_factory):
    folder = tmp_path_factory.mktemp("installed") / "prefix"
    install_library(ddlaunch, folder)
    return folder


def empty_library(path):
    """CMake links a shared library by its path only if it has a SONAME."""
    checked("cc", "-shared", f"-Wl,-soname,{path.name}", "-x", "c", "/dev/null", "-o", path, cwd=path.parent)


class Project:
    """A user's project, beside folders that look like installations of NCCL and CUDA."""

    def __init__(self, folder, prefix):
        self.folder, self.prefix = folder, prefix
        (folder / "train.cpp").touch()

    def install(self, name, nccl=None, cuda=None):
        root = self.folder / name
        for part in ("include", "lib"):
            (root / part).mkdir(parents=True)
        if nccl:
            (root / "include/nccl.h").write_text(
                f"#define NCCL_MAJOR 2\n#define NCCL_MINOR {nccl}\n#define NCCL_PATCH 1\n")
            empty_library(root / "lib/libnccl.so")
        if cuda:
            (root / "include/cuda_runtime_api.h").write_text(f"#define CUDART_VERSION  {cuda}\n")
            (root / "include/crt").mkdir()
            (root / "include/crt/host_defines.h").touch()
            empty_library(root / "lib/libcudart.so")
            (root / "lib/libcudart_static.a").touch()
        return root

    def configure(self, text, *options, languages="CXX", **variables):
        (self.folder / "CMakeLists.txt").write_text(
            f"cmake_minimum_required(VERSION 3.22)\nproject(train {languages})\n{text}")
        environment = {name: value for name, value in os.environ.items() if name not in SEARCHED}
        return subprocess.run(["cmake", "-B", "build", "-G", "Ninja", f"-Dddlaunch_ROOT={self.prefix}", *options],
                              cwd=self.folder, env={**environment, **variables}, capture_output=True, text=True,
                              check=False)

    def command(self, target="train"):
        return checked("ninja", "-C", "build", "-t", "commands", "-s", target, cwd=self.folder)

    def libraries(self, target="train"):
        """The files of NCCL and of the CUDA runtime on the link line, relative to the project."""
        paths = re.findall(r"\S*lib(?:nccl|cudart)\S*", self.command(target))
        return sorted(os.path.relpath(self.folder / "build" / path, self.folder) for path in paths)


@pytest.fixture
def project(tmp_path, prefix):
    return Project(tmp_path, prefix)


@both_ways
@pytest.mark.parametrize("source", ["option", "environment"])
def test_nccl_root_comes_before_the_prefix_path_and_the_choice_is_printed(project, way, source):
    mine, conda = project.install("mine", nccl=27), project.install("conda", nccl=21, cuda=12040)
    toolkit = project.install("toolkit", cuda=12090)
    options, variables = ([f"-DNCCL_ROOT={mine}"], {}) if source == "option" else ([], {"NCCL_ROOT": str(mine)})
    done = project.configure(TAKE[way] + PROGRAM, f"-DCUDAToolkit_ROOT={toolkit}", *options,
                             CMAKE_PREFIX_PATH=str(conda), **variables)
    assert project.libraries() == ["mine/lib/libnccl.so", "toolkit/lib/libcudart.so"]
    assert "conda" not in project.command("CMakeFiles/train.dir/train.cpp.o")
    assert re.findall("ddlaunch uses .*", done.stdout) == [
        f"ddlaunch uses NCCL 2.27.1 ({mine}/lib/libnccl.so) and CUDA 12.9 ({toolkit}/lib)"]


def test_pytorchs_partial_cuda_is_no_toolkit(project):
    wheels, toolkit = project.install("wheels", nccl=27, cuda=13000), project.install("toolkit", cuda=12090)
    (wheels / "include/crt/host_defines.h").unlink()
    project.configure("find_package(ddlaunch REQUIRED COMPONENTS nccl)\n" + PROGRAM, f"-DNCCL_ROOT={wheels}",
                      CMAKE_PREFIX_PATH=str(toolkit))
    assert project.libraries() == ["toolkit/lib/libcudart.so", "wheels/lib/libnccl.so"]


@both_ways
def test_an_nccl_root_without_nccl_is_an_error(project, way):
    empty, conda = project.install("empty"), project.install("conda", nccl=21, cuda=12040)
    done = project.configure(TAKE[way] + PROGRAM, f"-DNCCL_ROOT={empty}", CMAKE_PREFIX_PATH=str(conda))
    assert done.returncode == 1 and f"NCCL_ROOT is {empty}," in " ".join(done.stderr.split()), done.stderr


def test_a_project_that_asks_for_no_nccl_is_not_stopped_by_nccl_root(project):
    done = project.configure("find_package(ddlaunch REQUIRED)\n", NCCL_ROOT=str(project.install("empty")))
    assert done.returncode == 0, done.stderr


def test_a_parent_that_uses_no_nccl_is_not_stopped_by_the_environment(project):
    text = TAKE["subproject"] + PROGRAM.replace("bootstrap", "worker")
    empty = str(project.install("empty"))
    assert project.configure(text, NCCL_ROOT=empty).returncode == 0
    done = project.configure(TAKE["subproject"] + PROGRAM, NCCL_ROOT=empty)
    assert done.returncode == 1 and "NCCL_ROOT_holds_no_NCCL" in done.stderr, done.stderr


def test_a_wrong_nccl_root_after_find_package_is_an_error(project):
    done = project.configure(TAKE["installed"] + f"set(NCCL_ROOT {project.install('empty')})\n" + PROGRAM)
    assert done.returncode == 1 and "NCCL_ROOT_holds_no_NCCL" in done.stderr, done.stderr


def test_the_prefix_path_gives_both_libraries(project):
    project.configure(TAKE["installed"] + PROGRAM, f"-DCMAKE_PREFIX_PATH={project.install('conda', 21, 12040)}")
    assert project.libraries() == ["conda/lib/libcudart.so", "conda/lib/libnccl.so"]


def test_the_toolkit_that_pytorchs_find_module_appends_to_nccl_root_is_no_choice(project):
    mine, toolkit = project.install("mine", nccl=27), project.install("toolkit", cuda=12090)
    project.configure(f"""set(CUDA_TOOLKIT_ROOT_DIR {toolkit})
        list(APPEND NCCL_ROOT {toolkit})
        set(NCCL_INCLUDE_DIRS {mine}/include)
        set(NCCL_LIBRARIES {mine}/lib/libnccl.so)
        """ + TAKE["installed"] + PROGRAM)
    assert project.libraries() == ["mine/lib/libnccl.so", "toolkit/lib/libcudart.so"]


@both_ways
def test_a_subdirectory_may_have_its_own_target_for_nccl(project, way):
    mine = project.install("mine", nccl=27, cuda=12090)
    (project.folder / "inner").mkdir()
    (project.folder / "inner/CMakeLists.txt").write_text(
        f"""add_library(NCCL::NCCL SHARED IMPORTED)
        set_target_properties(NCCL::NCCL PROPERTIES IMPORTED_LOCATION {mine}/lib/libnccl.so)
        """ + TAKE[way])
    first = "find_package(ddlaunch REQUIRED)\n" if way == "installed" else ""
    done = project.configure(first + "add_subdirectory(inner)\n" + PROGRAM, f"-DCUDAToolkit_ROOT={mine}")
    assert done.returncode == 0, done.stderr
    assert project.libraries() == ["mine/lib/libcudart.so", "mine/lib/libnccl.so"]


def test_nccl_root_replaces_what_an_earlier_search_has_left_in_the_cache(project):
    old, new = project.install("old", nccl=21, cuda=12040), project.install("new", nccl=27, cuda=13000)
    project.configure(TAKE["installed"] + PROGRAM, f"-DNCCL_ROOT={new}", f"-DNCCL_LIBRARY={old}/lib/libnccl.so",
                      f"-DNCCL_INCLUDE_DIR={old}/include")
    assert project.libraries() == ["new/lib/libcudart.so", "new/lib/libnccl.so"]


def test_a_choice_in_a_subdirectory_outlasts_that_directory(project):
    mine = project.install("mine", nccl=27, cuda=12090)
    (project.folder / "third_party").mkdir()
    (project.folder / "third_party/CMakeLists.txt").write_text(f"set(NCCL_ROOT {mine})\n{TAKE['subproject']}")
    project.configure("add_subdirectory(third_party)\n" + PROGRAM)
    assert project.libraries() == ["mine/lib/libcudart.so", "mine/lib/libnccl.so"]


def test_each_program_gets_the_kind_of_runtime_that_it_asks_for(project):
    kinds = {"Shared": ["mine/lib/libcudart.so"], "Static": ["mine/lib/libcudart_static.a"], "None": []}
    programs = [PROGRAM.replace("(train", f"({kind}") +
                f"set_property(TARGET {kind} PROPERTY CUDA_RUNTIME_LIBRARY {kind})\n" for kind in kinds]
    project.configure(TAKE["installed"] + "".join(programs), f"-DNCCL_ROOT={project.install('mine', 27, 12090)}")
    for kind, runtime in kinds.items():
        assert project.libraries(kind) == [*runtime, "mine/lib/libnccl.so"]


@pytest.mark.tier("release")
@both_ways
def test_a_project_in_cuda_alone_gets_the_toolkit_of_its_compiler(project, way):
    need("nvcc")
    other = project.install("other", nccl=27, cuda=11080)
    (project.folder / "train.cu").write_text("#include <nccl.h>\nstatic_assert(NCCL_MINOR == 27);")
    done = project.configure(TAKE[way] + PROGRAM.replace(".cpp", ".cu"), f"-DNCCL_ROOT={other}",
                             "-DCMAKE_CUDA_ARCHITECTURES=80", languages="CUDA", CUDA_HOME=str(other))
    assert done.returncode == 0, done.stderr
    version = re.search(r"CUDA compiler identification is NVIDIA (\d+\.\d+)", done.stdout)[1]
    assert f"and CUDA {version} (" in done.stdout
    assert [path for path in project.libraries() if path.startswith("other/")] == ["other/lib/libnccl.so"]
    assert "libcudart.so" not in project.command(), "CMake links the static runtime into a program with CUDA sources"
    checked("ninja", "-C", "build", "CMakeFiles/train.dir/train.cu.o", cwd=project.folder)


def test_folders_that_hold_both_libraries_give_only_the_chosen_one(project):
    mine, toolkit = project.install("mine", nccl=27, cuda=13000), project.install("toolkit", nccl=21, cuda=12090)
    (project.folder / "train.cpp").write_text("#include <cuda_runtime_api.h>\n#include <nccl.h>\n"
                                              "static_assert(NCCL_MINOR == 27 && CUDART_VERSION == 12090);")
    project.configure(TAKE["installed"] + PROGRAM, f"-DNCCL_ROOT={mine}", f"-DCUDAToolkit_ROOT={toolkit}")
    checked("ninja", "-C", "build", "CMakeFiles/train.dir/train.cpp.o", cwd=project.folder)


def test_a_project_in_an_older_standard_keeps_it(project):
    project.configure("set(CMAKE_CXX_STANDARD 14)\n" + TAKE["installed"] + PROGRAM)
    assert "-std=gnu++14" in project.command("CMakeFiles/train.dir/train.cpp.o")
