"""The examples, compiled by the compilers that clusters have, against the installed library.

fill_compilers in tests/setup/environments.sh installs the compilers, and docs/reference/install.md has their table."""
import os
import re
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness.builds import ccache_basedir, checked, current_sources  # noqa: F401  (ccache_basedir is a fixture)
from harness.fixtures import DIGITS_DATA, ROOT
from harness.installed import install_library
from harness.launching import agent, wait_for_workers
from harness.simulated_gpu import build_folder, on_nccl

pytestmark = [pytest.mark.tier("release"), pytest.mark.release_only]

GCC = "bin/x86_64-conda-linux-gnu-"
WARNINGS = ["-Wall", "-Wextra", "-Werror"]
# conda's compilers bring a glibc of their own. A compiler on a cluster uses the machine's, as the library does.
MACHINES_GLIBC = ["--sysroot=/", "-idirafter", "/usr/include/x86_64-linux-gnu", "-B/usr/lib/x86_64-linux-gnu"]
NVCC_HOST = "g++-12"  # nvcc refuses g++ 16
RANKS = 2


@dataclass(frozen=True)
class Toolchain:
    """A folder of .venvs/compilers. nvcc compiles all examples as CUDA, with NVCC_HOST as its host compiler."""
    name: str
    cxx: str
    cc: str = ""
    newest_standard: str = "c++17"
    # The library needs the libstdc++ of the compiler that has built it, so that compiler links for an older one.
    is_older_than_library: bool = False

    @property
    def is_nvcc(self):
        return self.cxx == "bin/nvcc"

    def path(self, inner):
        found = ROOT / ".venvs/compilers" / self.name / inner
        if not found.exists():
            pytest.skip(f"{found} is missing (tests/run --release --stage=compilers installs it)")
        return found.parent.resolve() / found.name


TOOLCHAINS = [
    Toolchain("gcc8", GCC + "g++", GCC + "gcc", is_older_than_library=True),
    Toolchain("gcc16", GCC + "g++", GCC + "gcc", newest_standard="c++26"),
    Toolchain("clang23", "bin/clang++", "bin/clang", newest_standard="c++26"),
    Toolchain("nvcc12", "bin/nvcc", newest_standard="c++20"),
    Toolchain("nvcc13", "bin/nvcc", newest_standard="c++20"),
]
TOO_OLD = Toolchain("gcc7", GCC + "g++", GCC + "gcc")
WITHOUT_NVCC = [toolchain for toolchain in TOOLCHAINS if not toolchain.is_nvcc]


def with_each(toolchains):
    return pytest.mark.parametrize("toolchain", toolchains, ids=lambda toolchain: toolchain.name)


@dataclass(frozen=True)
class Example:
    """`sources` are below examples/. Each of `targets` gives one program, which is named NAME-TARGET."""
    name: str
    sources: list[str]
    targets: list[str]

    @property
    def uses_nccl(self):
        return "nccl" in self.targets


LIBRARIES = ["worker", "worker_static", "bootstrap"]
DIGITS = [f"digits/{name}.cpp" for name in ("dataset", "main", "model", "options", "sum_by_store")]
EXAMPLES = [
    Example("plain", ["plain_c/plain.c"], LIBRARIES),
    Example("mean", ["plain_c/mean.c"], LIBRARIES),
    Example("sum", ["plain_c/sum.c"], LIBRARIES),
    Example("digits", DIGITS, ["worker", "worker_static"]),
    Example("train", ["train.cpp"], ["gloo"]),
    Example("from_mpi", ["from_mpi/train.c"], ["nccl", "bootstrap"]),
    Example("nccl_allreduce", ["nccl_allreduce.cu"], ["nccl", "bootstrap"]),
    Example("hybrid_grid", ["hybrid_grid.cpp"], ["nccl", "bootstrap"]),
    Example("nccl_minimal", ["nccl_minimal.cpp"], ["nccl"]),
    Example("nccl_sharded", ["nccl_sharded.cpp"], ["nccl"]),
    Example("nccl_training", ["nccl_training.cpp"], ["nccl"]),
]

# Each example is compiled once. A warning in a public header is an error, since it is hidden in a system header.
PROJECT = """
cmake_minimum_required(VERSION 3.22)
project(examples {languages})
set(CMAKE_C_STANDARD 99)
set(CMAKE_CXX_STANDARD 17)
set(CMAKE_CUDA_STANDARD 17)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_NO_SYSTEM_FROM_IMPORTED ON)
find_package(ddlaunch REQUIRED COMPONENTS bootstrap gloo nccl)

function(example name sources language targets)
  set_source_files_properties(${{sources}} PROPERTIES LANGUAGE ${{language}})
  add_library(${{name}} OBJECT ${{sources}})
  list(GET targets 0 first)
  target_link_libraries(${{name}} PRIVATE ddlaunch::${{first}})
  target_compile_options(${{name}} PRIVATE -O2 {warnings})
  foreach(target ${{targets}})
    add_executable(${{name}}-${{target}} $<TARGET_OBJECTS:${{name}}>)
    target_link_libraries(${{name}}-${{target}} PRIVATE ddlaunch::${{target}})
  endforeach()
endfunction()
"""


def of_the_build(name):
    """The value of a variable in the CMake cache of the build under test."""
    return re.search(rf"^{name}:\w+=(.*)", (build_folder() / "CMakeCache.txt").read_text(), re.MULTILINE)[1]


def warning_flags(toolchain):
    return ["-Werror=all-warnings", "-Xcompiler=" + ",".join(WARNINGS)] if toolchain.is_nvcc else WARNINGS


def project_text(toolchain):
    text = PROJECT.format(languages="CUDA" if toolchain.is_nvcc else "C CXX",
                          warnings=" ".join(warning_flags(toolchain)))
    for example in EXAMPLES:
        language = "C" if example.sources[0].endswith(".c") else "CXX"
        if toolchain.is_nvcc:
            language = "CUDA"
        if example.uses_nccl or not toolchain.is_nvcc:
            sources = ";".join(f"ddlaunch/examples/{source}" for source in example.sources)
            text += f'example({example.name} "{sources}" {language} "{";".join(example.targets)}")\n'
    return text


def cmake_variables(toolchain):
    if toolchain.is_nvcc:
        # The simulated GPUs replace the functions of the shared runtime.
        return {"CMAKE_CUDA_COMPILER": toolchain.path(toolchain.cxx), "CMAKE_CUDA_ARCHITECTURES": "80",
                "CMAKE_CUDA_HOST_COMPILER": NVCC_HOST, "CMAKE_CUDA_RUNTIME_LIBRARY": "Shared"}
    variables = {"CMAKE_CXX_COMPILER": toolchain.path(toolchain.cxx), "CMAKE_CXX_FLAGS": " ".join(MACHINES_GLIBC),
                 "CMAKE_C_COMPILER": toolchain.path(toolchain.cc), "CMAKE_C_FLAGS": " ".join(MACHINES_GLIBC),
                 "CMAKE_EXE_LINKER_FLAGS": "-Wl,-rpath-link,/usr/lib/x86_64-linux-gnu",
                 "NCCL_CUDA_INCLUDE_DIR": of_the_build("NCCL_CUDA_INCLUDE_DIR"),
                 "NCCL_CUDART_LIBRARY": of_the_build("NCCL_CUDART_LIBRARY")}
    if toolchain.is_older_than_library:
        link = f"{of_the_build('CMAKE_CXX_COMPILER')} <LINK_FLAGS> <OBJECTS> -o <TARGET> <LINK_LIBRARIES>"
        variables |= {"CMAKE_C_LINK_EXECUTABLE": link, "CMAKE_CXX_LINK_EXECUTABLE": link}
    return variables


@pytest.fixture(scope="module")
def prefix(ddlaunch, tmp_path_factory):
    folder = tmp_path_factory.mktemp("prefix")
    install_library(ddlaunch, folder)
    return folder


@pytest.fixture(scope="module")
def nccl_root(tmp_path_factory):
    """The build's NCCL in a folder of its own. Where it was found, another toolkit's headers may lie beside it."""
    folder = tmp_path_factory.mktemp("nccl")
    files = {"include/nccl.h": Path(of_the_build("NCCL_INCLUDE_DIR"), "nccl.h"),
             "lib/libnccl.so.2": of_the_build("NCCL_LIBRARY")}
    for name, file in files.items():
        (folder / name).parent.mkdir()
        (folder / name).symlink_to(file)
    return folder


@pytest.fixture
def programs(toolchain, prefix, nccl_root, tmp_path_factory):
    """The folder with the programs of one toolchain. After the first case, Ninja finds them up to date."""
    folder = tmp_path_factory.getbasetemp() / toolchain.name
    if not (folder / "build/build.ninja").exists():
        folder.mkdir(exist_ok=True)
        current_sources(folder)
        (folder / "CMakeLists.txt").write_text(project_text(toolchain))
        variables = {"CMAKE_PREFIX_PATH": prefix, "NCCL_ROOT": nccl_root, **cmake_variables(toolchain)}
        options = [f"-D{name}={value}" for name, value in variables.items()]
        checked("cmake", "-GNinja", "-B", "build", *options, cwd=folder)
    checked("ninja", "-C", "build", "-j", len(os.sched_getaffinity(0)), cwd=folder)
    return folder / "build"


@pytest.fixture
def start(toolchain, gpus, cluster, ddlaunch, tmp_path):
    """start(program, *arguments): a job on simulated GPUs, in a new folder. It may restart once."""
    host, env = cluster(1)[0], gpus.environment(exchange=True)
    if toolchain.is_nvcc:  # CMake gives a program no search path for its own toolkit
        env["LD_LIBRARY_PATH"] += f":{toolchain.path('targets/x86_64-linux/lib')}"

    def start_job(program, *arguments):
        folder = tmp_path / Path(program).name
        folder.mkdir()
        command = agent(ddlaunch, [program, *arguments], "--max-restarts=1", workers_here=RANKS)
        return host.run(["env", "-C", folder, *command], env=env)

    return start_job


def variants(programs, name):
    """The programs of one example, each linked with another target."""
    (example,) = [example for example in EXAMPLES if example.name == name]
    return [programs / f"{name}-{target}" for target in example.targets]


def lines_of(job, pattern):
    found = sorted(re.findall(pattern, job.expect(0, 120).out))
    assert found, job.describe()
    return found


@with_each(TOOLCHAINS)
def test_the_headers_compile_without_a_warning(toolchain, prefix, nccl_root, tmp_path):
    """The headers for libtorch are left out, because each release of libtorch demands a compiler of its own."""
    installed = sorted(prefix.glob("include/ddlaunch/*.h*"))
    headers = [path for path in installed if not path.name.startswith(("c10d", "libtorch"))]
    folders = [f"-I{prefix}/include", "-isystem", nccl_root / "include"]
    if toolchain.is_nvcc:
        flags = [*folders, *warning_flags(toolchain), f"-ccbin={NVCC_HOST}", "-arch=sm_80", "-x", "cu", "-c"]
    else:
        flags = [*folders, "-isystem", of_the_build("NCCL_CUDA_INCLUDE_DIR"), *MACHINES_GLIBC, *WARNINGS, "-Wpedantic",
                 "-fsyntax-only"]
        (tmp_path / "all.c").write_text("".join(f'#include "{path}"\n' for path in headers if path.suffix == ".h"))
        checked(toolchain.path(toolchain.cc), "-std=c99", *flags, "all.c", cwd=tmp_path)
    source = "".join(f'#include "{path}"\n' for path in headers)
    if toolchain.name != "nvcc12":  # nccl.hpp says why this function is a template
        source += "auto* exchange_ids = &ddlaunch::nccl::exchange_ids<>;\n"
    (tmp_path / "all.cpp").write_text(source)
    checked(toolchain.path(toolchain.cxx), f"-std={toolchain.newest_standard}", *flags, "all.cpp", cwd=tmp_path)


def test_an_older_compiler_is_refused_by_the_cpp_headers_and_trains_with_the_c_headers(prefix, run, ddlaunch, tmp_path):
    flags = [*MACHINES_GLIBC, *WARNINGS, f"-I{prefix}/include"]
    refusal = subprocess.run([TOO_OLD.path(TOO_OLD.cxx), "-std=c++17", *flags, "-fsyntax-only",
                              ROOT / "examples/train.cpp"], capture_output=True, text=True, check=False)
    assert refusal.returncode != 0 and re.search(r"#error .* g\+\+ 8", refusal.stderr), refusal.stderr

    checked(TOO_OLD.path(TOO_OLD.cxx), "-std=c++11", *flags, "-c", ROOT / "examples/plain_c/mean.c", cwd=tmp_path)
    (library,) = prefix.glob("lib*/libddlaunch_bootstrap.a")
    checked(of_the_build("CMAKE_CXX_COMPILER"), "mean.o", library, "-o", "mean", cwd=tmp_path)
    assert lines_of(run(agent(ddlaunch, ["./mean"])), r"seed 42, mean loss (.*)") == ["0.5", "0.5"]


@on_nccl("installed")
@with_each(WITHOUT_NVCC)
@pytest.mark.parametrize("name, arguments, pattern, expected", [
    ("plain", [], r"rank (\d) of 2: all squares are there", ["0", "1"]),
    ("mean", [], r"seed 42, mean loss (.*)", ["0.5", "0.5"]),
    ("sum", [], r"total 500500, rounds in this process: (\d)", ["1", "2"]),
    ("digits", ["--data", DIGITS_DATA], r"accuracy=(0\.9).* ranks=2", ["0.9"]),
    ("train", [], r"epoch 10: (.*)", ["y = 3.0000 x + 2.0000"]),
], ids=["plain", "mean", "sum", "digits", "train"])
def test_an_example_without_nccl_gives_its_result(programs, start, name, arguments, pattern, expected):
    for program in variants(programs, name):
        assert lines_of(start(program, *arguments), pattern) == expected


@on_nccl("installed")
@with_each(TOOLCHAINS)
def test_the_ported_mpi_program_gives_its_result(programs, start):
    for program in variants(programs, "from_mpi"):
        assert lines_of(start(program), r"rank (\d): gradient 2, mean loss 0\.5") == ["0", "1"]


@on_nccl("installed")
@with_each(TOOLCHAINS)
@pytest.mark.parametrize("name, arguments, pattern", [
    pytest.param("nccl_allreduce", ["--max-bytes", 4096, "--iterations", 4], r"(\d+) +float .* (\d+)\n",
                 id="allreduce"),
    pytest.param("hybrid_grid", [2], r"loss .* after 50 steps", id="hybrid_grid"),
    pytest.param("nccl_sharded", [10, 1], r"rank \d: step \d+, loss .*", id="sharded"),
    pytest.param("nccl_training", [10, 1], r"rank \d of 2: step \d+, checksums .*", id="training"),
])
def test_an_nccl_example_prints_what_the_builds_own_does(programs, start, gpus, name, arguments, pattern):
    expected = lines_of(start(gpus.program(f"examples/{name}"), *arguments), pattern)
    for program in variants(programs, name):
        assert lines_of(start(program, *arguments), pattern) == expected


@on_nccl("installed")
@with_each(TOOLCHAINS)
def test_the_guides_program_resumes_after_a_kill(programs, start, mark):
    job = start(programs / "nccl_minimal-nccl")
    job.wait_for_text("step 100:", stream="out", seconds=120)
    os.kill(wait_for_workers(mark, RANKS)[1], signal.SIGKILL)
    ((slope, offset),) = lines_of(job, r"step 200: y = (.*) x \+ (.*)")
    assert re.search(r"resuming from the snapshot of step [1-9]", job.err), job.describe()
    assert [float(slope), float(offset)] == pytest.approx([3, 2], abs=0.01)
