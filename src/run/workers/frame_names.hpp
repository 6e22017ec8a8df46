// What stacks are shown as: "function (file)", one line for each frame, without what differs from rank to rank.
//
// Called by Tracer. The first two are pure; the third reads a process's memory map and the symbols of its files.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "os/fd.hpp"
#include "wire/symbols.hpp"

namespace ddl::run {

[[nodiscard]] std::vector<std::string> frames_of_gdb(std::string_view backtrace);
[[nodiscard]] std::vector<std::string> frames_of_py_spy(std::string_view dump);  // of the main thread

// Reads a file or a process's memory; nothing where that is not possible. `file` outlives it.
[[nodiscard]] wire::ReadAt reader_of(const os::Fd& file);

// `frames`: return addresses, innermost first; the first one is where the thread is.
[[nodiscard]] std::vector<std::string> names_of_frames(int pid, const std::vector<std::uint64_t>& frames);

}  // namespace ddl::run
