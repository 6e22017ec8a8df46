"""Checkpoints and Snapshots save any trivially copyable struct byte for byte, as 0.3.0 did, also one with pointers."""
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import ROOT, need
from harness.launching import agent

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

PROGRAM = """
#include <array>
#include <atomic>
#include <bitset>
#include <complex>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <ddlaunch/snapshots.hpp>
#include <functional>
#include <variant>

struct Incomplete;
typedef float Lanes __attribute__((vector_size(16), may_alias));
struct Anything { Anything() = default; template <class Type> Anything(Type) {} int value; };
struct Sized { Sized() = default; explicit Sized(const Incomplete&); int data() const; int value; };

struct Progress { long tokens; std::tm saved_at; };
struct Node { Node* next; Incomplete* handle; void (*call)(); int Node::* member; };
struct Tensor { float* values; int count; float* data() const { return values; } };
struct Blob { void* start; void* data() const { return start; } std::size_t size() const { return 0; } };
struct Named { std::string_view name; std::optional<int*> best; std::vector<int>::iterator next; };
struct Bits { unsigned low : 3; int high : 5; bool flag : 1; };
struct __attribute__((packed)) Packed { char tag; double value; const char* text; };
struct Tagged { int kind; union { long number; void* address; }; };
struct Derived : Progress { volatile int flag; mutable int cache; std::nullptr_t none; };
struct Wide { Lanes lanes; alignas(64) float values[1000]; };
struct Odd { Anything anything; Sized sized; enum { kOne } kind; struct {} empty; };
struct Standard { std::complex<float> z; std::bitset<9> bits; std::variant<int, float> one; std::atomic<int> count; };

template <class... Types>
void save_and_load(ddlaunch::Checkpoints& checkpoints, ddlaunch::Snapshots& snapshots, std::vector<Types>... lists) {
    const std::size_t bytes = ((2 * sizeof(Types)) + ...);
    const auto checkpoint = checkpoints.load();
    const auto snapshot = snapshots.resume();
    const auto print = [&](const char* source, std::size_t stored) {
        const std::string loaded = (std::string(reinterpret_cast<char*>(lists.data()), 2 * sizeof(Types)) + ...);
        std::printf("%s %s\\n", source, stored == bytes && loaded == std::string(bytes, 1) ? "whole" : "differs");
    };
    const auto fill = [&](int byte) { (std::memset(static_cast<void*>(lists.data()), byte, 2 * sizeof(Types)), ...); };
    if (checkpoint && snapshot) {
        checkpoint->copy_to(lists...);
        print("checkpoint", checkpoint->bytes().size());
        fill(0);
        snapshot->copy_to(lists...);
        print("snapshot", snapshot->bytes(ddlaunch::SnapshotPart::kOwn).size());
        return;
    }
    fill(1);
    checkpoints.save(1, Progress());
    checkpoints.save(2, lists...);
    snapshots.take(2, lists...);
    snapshots.wait();
}

template <class... Types>
void run_with() {
    const auto world = ddlaunch::World::from_environment();
    ddlaunch::Checkpoints checkpoints(world, "checkpoints");
    ddlaunch::Snapshots snapshots(world, "snapshots");
    save_and_load(checkpoints, snapshots, std::vector<Types>(2)...);
}

int main() {
    run_with<Progress, Node, Tensor, Blob, Named, Bits, Packed, Tagged, Derived, Wide, Odd, Standard,
             std::array<const char*, 3>, std::array<Progress, 2>, std::optional<int*>>();
}
"""


@pytest.mark.parametrize("compiler, standard", [("g++", "c++17"), ("clang++", "c++20")])
def test_structs_compile_without_a_warning_and_resume_with_one(run, ddlaunch, tmp_path, compiler, standard):
    need(compiler)
    library = Path(ddlaunch).absolute().parent / "src/worker"
    subprocess.run([compiler, f"-std={standard}", "-Wall", "-Wextra", "-Wpedantic", "-Wconversion", "-Wshadow",
                    "-Werror", "-fno-rtti", f"-I{ROOT}/include", "-xc++", "-", "-o", "train", f"-L{library}",
                    f"-Wl,-rpath,{library}", "-lddlaunch_worker"], cwd=tmp_path, input=PROGRAM, text=True, check=True)
    for expected in [], ["checkpoint whole"] * 2 + ["snapshot whole"] * 2:
        job = run(agent(ddlaunch, ["--no-python", tmp_path / "train"], "--strict", workers_here=2)).expect(0, 60)
        assert sorted(job.out.splitlines()) == expected
        assert job.err.count("holds a pointer") == 1 and "`Progress`" in job.err
