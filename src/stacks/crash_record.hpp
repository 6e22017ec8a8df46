// Defines the record that a crashing process leaves: the registers and stack of one thread, and the memory map.
//
// The record goes into an in-memory file of the agent. It is written by the signal handler of the preloaded shim
// (src/modules/shim.cpp), or by the stack reader process for a worker that it traces. The stack is unwound only after
// the process has died, which needs no ptrace and does not delay the exit. Everything here is async-signal-safe, but
// only one thread at a time may use it.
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

// The header of the record's file. The stack's bytes follow it, and then the text of /proc/PID/maps up to the end.
struct CrashRecord {
    int pid = 0;  // 0 if the record is incomplete
    int thread = 0;
    Registers registers{};
    int signal = 0;
    int is_after_success = 0;  // 1 if the process had already begun to exit with code 0
    std::uint64_t stack_address = 0;
    std::uint64_t stack_bytes = 0;
};

// Writes a crash record to `file`. `maps` is an open descriptor of the process's /proc/PID/maps. `append_page(address)`
// must append that page of the process's memory to `file`, or return false if it cannot.
inline void write_crash_record(int file, CrashRecord record, int maps, const auto& append_page) {
    constexpr std::uint64_t kMaxStackBytes = 8U << 20U;
    // After a stack overflow, the stack pointer may lie far beyond the stack's end, for example because of a large
    // local array. This limits the search for the first readable page.
    constexpr std::uint64_t kMaxOverflowBytes = 256U << 20U;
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
    static std::array<char, kCrashPageBytes> text;  // static, because the signal stack may be small
    ssize_t size = 0;
    while ((size = ::read(maps, text.data(), text.size())) > 0 &&
           ::write(file, text.data(), static_cast<std::size_t>(size)) == size) {
    }
    [[maybe_unused]] const ssize_t written = ::pwrite(file, &record, sizeof record, 0);
}

}  // namespace ddl::stacks
