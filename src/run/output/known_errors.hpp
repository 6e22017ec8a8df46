// The errors whose cause ddlaunch knows: one table, which is searched for the error that ended a worker.
//
// The texts come from the libraries' binaries and from public reports. hints.hpp has the advice for each cause. Pure.
#pragma once

#include <cstdint>
#include <span>

#include "wire/death.hpp"

namespace ddl::run {

enum class ErrorCause : std::uint8_t {
    kUnknown,  // The error only resembles that of a later row.
    kGpuMemory,
    kHostMemory,
    kKilledLoader,
    kLockedMemory,
    kSharedMemory,
    kDisk,
    kDebugger,
    kNoInput,
    kLoopback,
    kMissingModule,
    kRankArgument
};

// Both patterns have a shell's wildcards, ignore case, and may match any part of the text.
struct KnownError {
    ErrorCause cause;
    const char* error;
    const char* evidence = "";  // Some line of the output must match this too, where the error does not tell its cause.
};

[[nodiscard]] std::span<const KnownError> known_errors();

// Returns the first row that fits the worker's final error, or nullptr.
[[nodiscard]] const KnownError* find_known_error(const wire::Death& death);

}  // namespace ddl::run
