// The Python stack of a process, found without any tool in it or beside it.
//
// Called by Tracer, SaveWatch and StackSampler. Reads the process's memory through /proc, which an agent may do with
// what it has started, also where tools may not trace (Yama, containers). The process runs on and notices nothing.
// Takes milliseconds, but blocks while the process's memory map is locked (os/bounded_read.hpp).
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "os/fd.hpp"
#include "stacks/python_frames.hpp"

namespace ddl::stacks {

// Finds the interpreter once, for many stacks.
class PythonProcess {
public:
    [[nodiscard]] static std::optional<PythonProcess> open(pid_t pid);
    [[nodiscard]] std::optional<wire::Frames> stack(std::size_t max_frames);        // as python_stack()
    [[nodiscard]] std::vector<PythonThread> threads(std::size_t max_frames) const;  // as python_threads()
    // As python_threads(), but only the program's own.
    [[nodiscard]] std::vector<wire::Frames> all_stacks(std::size_t max_frames = kMostFrames) const;
    [[nodiscard]] std::string source() const;  // as python_source()
    // Forgets the cached names, because Python reuses the memory of functions that it has freed.
    void forget_frames() {
        frames_.clear();
    }

private:
    os::Fd memory_;
    std::uint64_t runtime_ = 0;
    int minor_ = 0;
    FrameCache frames_;
};

// Of the main thread, innermost first; empty: it runs no Python code at the moment. nullopt: it is no Python that is
// known, or may not be read.
[[nodiscard]] std::optional<wire::Frames> python_stack(pid_t pid);

// Not a program that merely embeds one.
[[nodiscard]] bool is_python_interpreter(pid_t pid);

// Whether that thread is still in the program that was started: not in exit handlers, nor in an interpreter that ends.
// Unset: the process shows no Python.
[[nodiscard]] std::optional<bool> is_in_main_module(pid_t pid);

}  // namespace ddl::stacks
