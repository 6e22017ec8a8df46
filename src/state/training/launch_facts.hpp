// Collects the Description of this process's training: from the program, its files and the scheduler's variables.
//
// For rank 0 at the start of a round. The calls read files, and so block.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "state/training/choice.hpp"

namespace ddl::state {

// What only the program knows about itself. Python's adapters fill it in; a plain Snapshots object leaves it empty.
struct ProgramFacts {
    bool is_named_by_command = false;      // the command names the training, unless there is an identity
    std::vector<std::string> arguments{};  // empty: those of the process
    std::vector<SourceFile> files{};       // its modules and the settings that it has read, without digests
    std::set<std::string> outputs{};       // files that it has written, which are no settings
    std::string model{};                   // these three as in Description
    std::uint64_t call = 0;
    std::string checkpoint{};
    bool has_loaded_checkpoint = false;
    std::string legacy_identity{};  // the identity that release 0.3.0 would have used
};

[[nodiscard]] Description describe_launch(const ProgramFacts& program, const std::string& identity);
[[nodiscard]] std::string resume_flag_of_launch();
[[nodiscard]] ResumeMode resume_mode_of_launch();
[[nodiscard]] bool are_array_tasks_separate();
[[nodiscard]] bool is_launch_strict();

// Leaves out the flags that say where a rank runs, and replaces secrets by digests. `job_sizes`: its
// numbers of ranks and of nodes. Pure.
[[nodiscard]] std::vector<std::string> comparable_arguments(const std::vector<std::string>& arguments,
                                                            const std::set<std::string>& job_sizes);

[[nodiscard]] std::string path_in_record(const std::string& path);  // see SourceFile
[[nodiscard]] std::string digest_of_file(const std::string& path);  // empty: it cannot be read
[[nodiscard]] bool is_newer_than_process(const std::string& path);
// Whether the argument, or its value after "=", is the path of a file or a folder.
[[nodiscard]] bool names_a_path(const std::string& argument);
[[nodiscard]] std::vector<std::string> paths_in_process_arguments();

}  // namespace ddl::state
