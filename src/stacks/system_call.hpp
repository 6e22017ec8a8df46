// The system call in which a thread sleeps, as /proc/PID/task/TID/syscall shows it without stopping the thread.
//
// NativeProcess uses it to decide whether a ptrace stop would disturb the thread. The watch for hangs uses it to tell
// what the thread is waiting for.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "stacks/registers.hpp"

namespace ddl::stacks {

// Returns the text of the thread's syscall file, or an empty text if the thread is gone or may not be traced.
[[nodiscard]] std::string read_system_call(pid_t pid, pid_t thread);

// Whether the thread sleeps in a page fault, in a lookup of a path, or in a read from a file that is no device or FIFO.
[[nodiscard]] bool waits_for_file_system(pid_t pid, pid_t thread);

class SystemCall {
public:
    // Parses `text`, which is "running", or "-1 SP PC", or the call's number, six arguments, SP and PC. See proc(5).
    explicit SystemCall(std::string_view text);

    [[nodiscard]] bool is_blocked() const {
        return numbers_.size() > 2;
    }
    // Whether the thread is on a CPU or waits for one. Unlike !is_blocked(), this is false if the text was empty.
    [[nodiscard]] bool is_running() const {
        return is_running_;
    }
    [[nodiscard]] bool is(long number) const;
    [[nodiscard]] bool is_any(std::initializer_list<long> numbers) const;
    [[nodiscard]] std::uint64_t argument(std::size_t index) const {
        return numbers_.at(index + 1);
    }
    // Returns the stack pointer and the program counter. Call this only if is_blocked() is true.
    [[nodiscard]] Registers registers() const;

    // Whether the call sleeps until all bytes are transferred, so that a ptrace stop would make it return a short
    // count.
    [[nodiscard]] bool transfers_all() const;
    // Whether the call only waits, and resumes after a ptrace stop as if nothing had happened, whatever its
    // descriptors.
    [[nodiscard]] bool only_waits() const;
    // Whether the call resumes after a ptrace stop, unless a socket's timeout or a file system's own rules interfere.
    [[nodiscard]] bool resumes_unchanged() const;

    // The thread waits without a timeout for a lock, another thread or a child.
    [[nodiscard]] bool waits_without_timeout() const;
    // The thread is in a futex that other processes can wake if they map the address in argument 0.
    [[nodiscard]] bool waits_at_shared_futex() const;
    [[nodiscard]] bool sleeps_for_a_time() const;
    [[nodiscard]] bool waits_for_signal() const;
    // The thread reads or writes the descriptor in argument 0.
    [[nodiscard]] bool reads_or_writes() const;
    // The thread is in a call for sockets, or in poll(2) or one of its relatives.
    [[nodiscard]] bool waits_for_sockets() const;

private:
    [[nodiscard]] bool polls() const;

    bool is_running_;
    std::vector<std::uint64_t> numbers_;
};

}  // namespace ddl::stacks
