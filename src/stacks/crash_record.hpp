// What a process leaves of its crash: the registers and the stack of one thread, and its memory map.
//
// Written into a memory file of the agent, by the shim in its signal handler or by the stack reader for a process that
// it traces. The stack is unwound after the process has died, which needs no ptrace and does not prolong its life.
// Everything here is async-signal-safe, and for one thread at a time.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdint>

#include "stacks/registers.hpp"

namespace ddl::stacks {

inline constexpr std::array kCrashSignals{SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP};
inline constexpr std::size_t kCrashPageBytes = 4096;

// Followed by the stack, and then by the text of /proc/PID/maps up to the end of the file.
struct CrashRecord {
    int pid = 0;  // 0: the record is incomplete
    int thread = 0;
    Registers registers{};
    std::uint64_t stack_address = 0;
    std::uint64_t stack_bytes = 0;
};

// `append_page(address)` adds that page of the process to `file`, or returns false. `maps`: a descriptor.
inline void write_crash_record(int file, CrashRecord record, int maps, const auto& append_page) {
    constexpr std::uint64_t kMaxStackBytes = 8U << 20U;
    constexpr std::uint64_t kMaxOverflowBytes = 256U << 20U;  // a large local array leaps far past the stack's end
    constexpr std::uint64_t kRedZoneBytes = 128;
    ::lseek(file, sizeof record, SEEK_SET);
    const std::uint64_t top = (record.registers.values[Registers::kStackPointer] - kRedZoneBytes) & -kCrashPageBytes;
    record.stack_address = top;
    while (record.stack_bytes < kMaxStackBytes && record.stack_address - top < kMaxOverflowBytes) {
        if (append_page(record.stack_address + record.stack_bytes)) {
            record.stack_bytes += kCrashPageBytes;
        } else if (record.stack_bytes == 0) {
            record.stack_address += kCrashPageBytes;
        } else {
            break;
        }
    }
    static std::array<char, kCrashPageBytes> text;  // a signal stack may be small
    ssize_t size = 0;
    while ((size = ::read(maps, text.data(), text.size())) > 0 &&
           ::write(file, text.data(), static_cast<std::size_t>(size)) == size) {
    }
    [[maybe_unused]] const ssize_t written = ::pwrite(file, &record, sizeof record, 0);
}

}  // namespace ddl::stacks
