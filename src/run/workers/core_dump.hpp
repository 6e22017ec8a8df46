// Says where the kernel has put a worker's core dump, by the rules of core(5).
//
// Workers calls it when a worker has crashed. It reads only /proc/sys, and never looks for the file, because a file
// system that hangs must not hold up the agent. So what only the kernel knows, such as the time, becomes a wildcard.
#pragma once

#include <string>

namespace ddl::run {

struct CoreDumpFacts {
    std::string pattern;    // The text of kernel.core_pattern.
    bool uses_pid = false;  // The value of kernel.core_uses_pid.
    int pid = 0;            // It is 0 if the crashed process ran behind a wrapper, and so is not known.
    int signal = 0;
    std::string directory{};  // The working directory in which the worker was started.
};

// Returns the path of the core dump, or how to get it from the program to which the kernel has handed it.
[[nodiscard]] std::string core_dump_place(const CoreDumpFacts& facts);

// Does the same with this machine's settings.
[[nodiscard]] std::string local_core_dump_place(int pid, int signal, const std::string& directory);

}  // namespace ddl::run
