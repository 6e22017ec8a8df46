// What a worker has said by now of an error that it will end of, or has ended of, and when.
//
// Asked by Workers before a worker is told to end, and when one has ended by itself. Looks at its error file, at its
// last lines on stderr, and, where neither says anything, at the disk that its log files are on.
#pragma once

#include <string>
#include <vector>

#include "base/time.hpp"
#include "run/output/log_pump.hpp"

namespace ddl::run {

struct LastOutput {
    bool is_error = false;
    Instant at{};         // of the last word; without an error: now
    std::string message;  // of its error file
    std::vector<std::string> stderr_tail;
    std::vector<std::string> stdout_tail;  // only if stderr has nothing

    // Of an error that much has been written after: by exit handlers, or by a program that had caught it. The caller
    // knows which, and then takes them for the last ones.
    std::vector<std::string> earlier_error;
    Instant wrote_at{};
    void take_earlier_error();

    // On a pipe that both streams share, a C program's exit() writes the buffer of stdout behind its error. These are
    // the lines up to the last complaint within that distance, for a worker that has exited with an error code.
    std::vector<std::string> before_exit_flush;
    void drop_exit_flush();
};

[[nodiscard]] LastOutput last_output_of(int local_rank, const std::string& error_file, LogPump& pump);

}  // namespace ddl::run
