// Collects the Description of this process's training from the program, its files and the scheduler's variables.
//
// Rank 0 calls these functions at the start of a round. They read files, so they may block.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "state/training/choice.hpp"
#include "state/training/seed.hpp"

namespace ddl::state {

// What only the program knows about itself. Python's package and native_program.hpp fill it in.
struct ProgramFacts {
    // Whether the program uses the class Snapshots, which knows nothing of the state.
    bool is_byte_interface = true;
    // The program and its arguments. If this is empty, the command line of the process is used.
    std::vector<std::string> arguments{};
    // The program's modules and the settings files that it has read. Their digests are not filled in.
    std::vector<SourceFile> files{};
    // The files that the program has written. They do not count as settings files.
    std::set<std::string> outputs{};
    // `model` is a digest of the state's names and shapes, and `checkpoint` is what the program was told to start from.
    std::string model{};
    std::string checkpoint{};
    bool has_loaded_checkpoint = false;
    std::vector<std::string> legacy_identities{};  // the identities that release 0.3.0 may have used
    bool continues_resumable = false;              // See ChoiceRequest.
    std::map<Trait, std::string> traits{};
    // The names of the environment variables that the program's own code has read.
    std::set<std::string> variables{};
    // A text that describes all state that a resume would overwrite. The traits cover only a part of that state.
    std::string fresh_state{};
    ProcessSeed seed{};
};

// Describes this process's call, and the launch that it belongs to.
[[nodiscard]] ChoiceRequest describe_call(ProgramFacts program, const std::string& identity,
                                          const std::string& directory, int world_size);
// Returns the program's files with their digests. The description of a training with an identity lacks them.
[[nodiscard]] std::vector<SourceFile> files_of_program(ProgramFacts program);
// Returns the traits of a call, whose other members `request` has already.
[[nodiscard]] OpeningCall opening_call(const ProgramFacts& program, const ChoiceRequest& request, int world_size);
[[nodiscard]] std::string resume_flag_of_launch();
[[nodiscard]] ResumeMode parse_resume_mode(std::string_view value);
[[nodiscard]] bool is_launch_strict();

// Returns the path as records store it: relative to the working directory if it lies below it, and otherwise absolute.
[[nodiscard]] std::string path_in_record(const std::string& path);
// Returns a digest of the file's content, or "" if the file cannot be read.
[[nodiscard]] std::string digest_of_file(const std::string& path);
[[nodiscard]] bool is_newer_than_process(const std::string& path);
// Returns the files on the command line that the process has open for writing. They are outputs, and no settings.
[[nodiscard]] std::set<std::string> outputs_named_by_arguments();

}  // namespace ddl::state
