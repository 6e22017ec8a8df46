"""A program with another layout of the standard library works, or does not link and is told the remedy."""
import re
import subprocess

import pytest
from harness.fixtures import ROOT, need
from harness.simulated_gpu import build_folder

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

LAYOUTS = {"-D_GLIBCXX_USE_CXX11_ABI=0": "GLIBCXX_USE_CXX11_ABI_0", "-D_GLIBCXX_DEBUG": "GLIBCXX_DEBUG"}
STAND_INS = f"-I{ROOT}/tests/support/stand_in_nccl/include"

AFFECTED = """
#define DDL_NCCL_DLOPEN
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/route.hpp>
#include <ddlaunch/snapshots.hpp>
int main() {
    auto world = ddlaunch::World::from_environment();
    (void)world.connect_store().list_keys();
    ddlaunch::run_elastic([](ddlaunch::Round& round) { (void)ddlaunch::nccl::make_communicator(round); });
    ddlaunch::barrier();
    ddlaunch::Checkpoints(world, "").save(1, 2);
    ddlaunch::Snapshots(world, "").take(1, 2);
    return ddlaunch::is_loopback_address("");
}
"""
WITH_VECTORS = {"list_keys", "make_supervised", "run_collective", "save", "write"}
WITH_STRINGS = {"from_environment", "connect_store", "world", "Checkpoints", "Snapshots", "is_loopback_address"}

UNAFFECTED = """
#include <ddlaunch/checkpoint.hpp>
#include <ddlaunch/collectives.h>
#include <ddlaunch/progress.hpp>
#include <ddlaunch/sampler.hpp>
int main() {
    const ddlaunch::Section section("step");
#if _GLIBCXX_USE_CXX11_ABI
    auto store = ddlaunch::World::from_environment().connect_store();
    store.set("key", "value");
    if (store.get("key") != "value") return 1;
#endif
    return ddl_barrier(1000) || ddlaunch::checkpoint_requested(0) || ddlaunch::Sampler(4, 2).indices(0, 1).size() != 2;
}
"""


def link(source, program, *flags):
    library = build_folder().absolute() / "src/worker"
    return subprocess.run(["c++", "-std=c++23", *flags, f"-I{ROOT}/include", STAND_INS, "-xc++", "-", "-o", program,
                           f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker"],
                          input=source, text=True, capture_output=True, check=False)


@pytest.mark.parametrize("flag", LAYOUTS)
def test_each_affected_call_names_the_remedy(tmp_path, flag):
    errors = link(AFFECTED, tmp_path / "program", flag).stderr
    tagged = re.findall(rf"(\w+)(?:\[abi:\w+\])?\[abi:build_ddlaunch_with_{LAYOUTS[flag]}_too", errors)
    assert set(tagged) == WITH_VECTORS | (set() if "DEBUG" in flag else WITH_STRINGS), errors


@pytest.mark.parametrize("flag", LAYOUTS)
def test_other_calls_work(tmp_path, flag):
    assert link(UNAFFECTED, tmp_path / "program", flag).stderr == ""
    subprocess.run([tmp_path / "program"], check=True)


def test_library_with_the_same_layout_has_the_symbols(tmp_path):
    source = '#include "worker/route.cpp"\nint main() { return !ddlaunch::is_loopback_address("127.0.0.1"); }'
    done = link(source, tmp_path / "program", "-D_GLIBCXX_USE_CXX11_ABI=0", f"-I{ROOT}/src", "-ffunction-sections",
                "-Wl,--gc-sections")
    assert done.returncode == 0, done.stderr


def test_clang_has_no_warning_for_the_nccl_headers():
    need("clang++")
    subprocess.run(["clang++", "-std=c++17", "-Wall", "-Wextra", "-Wpedantic", "-Werror", "-fsyntax-only",
                    f"-I{ROOT}/include", STAND_INS, "-xc++", "-"], input=AFFECTED, text=True, check=True)
