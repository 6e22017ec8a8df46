// What a worker has left in files of an error that it ended of: its error file, its stderr.log, or a disk without room.
//
// Read by the file process for the agent (run/output/file_process.hpp), or by the agent itself where the file lies in
// memory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace ddl::run {

struct WorkerFiles {
    std::string error_file;         // each may be empty
    std::string stderr_file;        // where stderr goes straight into a file
    std::int64_t stderr_start = 0;  // of what this worker wrote there
    std::string log_directory;
    std::string stdout_file{};  // likewise
    std::int64_t stdout_start = 0;
};

struct LeftInFiles {
    std::string message;                  // of the error file
    std::optional<Duration> message_age;  // An age is the time since the last write. LogPump sets all ages.
    std::vector<std::string> stderr_tail;
    std::optional<Duration> stderr_age;
    std::string disk;         // Names a disk problem that may have lost the error. Empty if none is known.
    bool has_stdout = false;  // Both streams share a pipe, so stderr_tail may end with stdout's last buffer.
    std::vector<std::string> stdout_tail{};
    std::optional<Duration> stdout_age{};            // this age and the next two are unset for a worker's own file
    std::optional<Duration> stderr_traceback_age{};  // since the last traceback began
    std::optional<Duration> stdout_traceback_age{};
};

[[nodiscard]] LeftInFiles read_worker_files(const WorkerFiles& files);

// As words of a message between two forks of one program.
[[nodiscard]] std::vector<std::string> words_of(const WorkerFiles& files);
[[nodiscard]] WorkerFiles worker_files_from(const std::vector<std::string>& words);
[[nodiscard]] std::vector<std::string> words_of(const LeftInFiles& left);
[[nodiscard]] LeftInFiles left_in_files_from(const std::vector<std::string>& words);

}  // namespace ddl::run
