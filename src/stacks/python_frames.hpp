// What a Python program is doing: the frames of its threads, read from the memory of its process.
//
// For python_stack, where the program has no signal handler and no tool is installed. Knows where CPython 3.8 to
// 3.15 keep what is needed, since 3.14 also without the global lock: that has not changed within a minor version once
// it was released. Pure and bounded: the caller reads the memory, which may hold anything and may change meanwhile;
// what makes no sense ends the list.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "stacks/elf.hpp"
#include "wire/stack.hpp"

namespace ddl::stacks {

inline constexpr std::size_t kMostFrames = 40;

// The minor version of the interpreter in a file, by the file's name: "/usr/bin/python3.11", "libpython3.14t.so.1.0".
[[nodiscard]] std::optional<int> python_minor(std::string_view path);

// Frames by code object and instruction. It saves a caller that samples most of the reading.
using FrameCache = std::map<std::pair<std::uint64_t, std::uint64_t>, wire::Frame>;

// Innermost first. `runtime`: the address of the interpreter's symbol _PyRuntime. Empty:
// it runs no Python code. nullopt: this version is not known, or the memory cannot be read.
[[nodiscard]] std::optional<wire::Frames> python_frames(const ReadAt& memory, std::uint64_t runtime, int minor,
                                                        std::size_t max_frames = kMostFrames,
                                                        FrameCache* cache = nullptr);

// Returns the path of the source file in which the main thread runs, as Python knows it, or "" if it is unknown.
[[nodiscard]] std::string python_source(const ReadAt& memory, std::uint64_t runtime, int minor);

struct PythonThread {
    wire::Frames frames{};
    std::uint64_t handle = 0;  // its pthread_t
};
// The same of all its threads, the main thread first; empty instead of nullopt.
[[nodiscard]] std::vector<PythonThread> python_threads(const ReadAt& memory, std::uint64_t runtime, int minor,
                                                       std::size_t max_frames = kMostFrames);

}  // namespace ddl::stacks
