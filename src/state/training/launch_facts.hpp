// Collects the Description of this process's training: from the program, its files and the scheduler's variables.
//
// For rank 0 at the start of a round. The calls read files, and so block.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "state/training/choice.hpp"

namespace ddl::state {

// What only the program knows about itself. Python's adapters fill it in; a plain Snapshots object leaves it empty.
struct ProgramFacts {
    bool is_named_by_command = false;      // the command names the training, unless there is an identity
    std::vector<std::string> arguments{};  // empty: those of the process
    std::vector<SourceFile> files{};       // its modules and the settings that it has read, without digests
    std::set<std::string> outputs{};       // files that it has written, which are no settings
    std::string model{};                   // these two as in Description
    std::string checkpoint{};
    bool has_loaded_checkpoint = false;
    std::string legacy_identity{};  // the identity that release 0.3.0 would have used
    std::map<Trait, std::string> traits{};
    std::set<std::string> variables{};  // the names of those that its own code has read
    std::string fresh_state{};          // describes all that a resume overwrites, of which the traits see only a part
};

[[nodiscard]] Description describe_launch(const ProgramFacts& program, const std::string& identity);
[[nodiscard]] Profile profile_of_call(const ProgramFacts& program, const Description& description,
                                      const std::string& directory, int world_size);
[[nodiscard]] Origin origin_of_call(const ProgramFacts& program);
[[nodiscard]] std::uint64_t digest_of_variable(const std::string& name);  // see Variable
[[nodiscard]] std::string resume_flag_of_launch();
[[nodiscard]] ResumeMode parse_resume_mode(std::string_view value);
[[nodiscard]] bool are_array_tasks_separate();
[[nodiscard]] bool is_launch_strict();

[[nodiscard]] std::string path_in_record(const std::string& path);  // see SourceFile
[[nodiscard]] std::string digest_of_file(const std::string& path);  // empty: it cannot be read
[[nodiscard]] bool is_newer_than_process(const std::string& path);
// Whether the argument, or its value after "=", is the path of a file or a folder.
[[nodiscard]] bool names_a_path(const std::string& argument);
[[nodiscard]] std::vector<std::string> paths_in_process_arguments();

}  // namespace ddl::state
