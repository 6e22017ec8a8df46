// A table of error messages whose cause ddlaunch knows, and the search of that table for a worker's final error.
//
// The messages come from the libraries' binaries and from public bug reports. hints.hpp has the advice for each cause.
// This code does no I/O.
#pragma once

#include <cstdint>
#include <span>

#include "wire/death.hpp"

namespace ddl::run {

enum class ErrorCause : std::uint8_t {
    // No cause is known. A row with this value keeps an error from matching a later row that it merely resembles.
    kUnknown,
    kGpuMemory,
    kHiddenGpu,
    kHostMemory,
    kKilledLoader,
    kLockedMemory,
    kSharedMemory,
    kDisk,
    kOpenFiles,
    kStaleFile,
    kDebugger,
    kNoInput,
    kLoopback,
    kMissingModule,
    kRankArgument
};

// One row of the table. The patterns `error` and `evidence` use shell wildcards, ignore case, and may match any part of
// a text.
struct KnownError {
    ErrorCause cause;
    const char* error;
    // A pattern that some line of the worker's output must also match. It is used where the error alone is ambiguous.
    const char* evidence = "";
};

[[nodiscard]] std::span<const KnownError> known_errors();

// Returns the first row that fits the worker's final error, or nullptr.
[[nodiscard]] const KnownError* find_known_error(const wire::Death& death);

}  // namespace ddl::run
