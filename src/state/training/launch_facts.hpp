// Collects the Description of this process's training from the program, its files and the scheduler's variables.
//
// Rank 0 calls these functions at the start of a round. They read files, so they may block.
#pragma once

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
    // The files whose present content the program has read, although they are newer than the process.
    std::set<std::string> read_after_save{};
    // The files that the program has written. They do not count as settings files.
    std::set<std::string> outputs{};
    // `model` is a digest of the state's names and shapes, and `checkpoint` is what the program was told to start from.
    std::string model{};
    std::string checkpoint{};
    bool has_loaded_checkpoint = false;
    std::vector<std::string> legacy_identities{};  // the identities that release 0.3.0 may have used
    bool continues_resumable = false;              // See ChoiceRequest.
    OpeningState opening{};
    // The name of the training's folder, if its path may change while the folder stays the same.
    std::string folder_name{};
    // The names of the environment variables that the program's own code has read.
    std::set<std::string> variables{};
    ProcessSeed seed{};
};

// What the ranks know about the call, apart from the program's own facts.
struct CallFacts {
    std::string identity{};
    std::string directory{};
    int world_size = 1;
    std::vector<std::string> other_hosts{};  // the names of the job's other hosts
    // Whether the process has survived an earlier round under run_elastic, so that its state may already be trained.
    bool has_outlived_round = false;
};

// Adds what the process itself shows to the facts of a C or C++ program. The next two functions need them.
[[nodiscard]] ProgramFacts with_native_facts(ProgramFacts program);
// Describes this process's call, and the launch that it belongs to.
[[nodiscard]] ChoiceRequest describe_call(const ProgramFacts& program, const CallFacts& call);
// Returns the files that the program was seen to run or read, with their digests.
[[nodiscard]] std::vector<SourceFile> files_of_program(const ProgramFacts& program);
// Returns the profile of a call, whose other members `request` has already.
[[nodiscard]] Profile profile_of_call(const ProgramFacts& program, const ChoiceRequest& request, const CallFacts& call);
[[nodiscard]] std::string name_of_host();
[[nodiscard]] std::string resume_flag_of_launch();
[[nodiscard]] ResumeMode parse_resume_mode(std::string_view value);
[[nodiscard]] bool is_launch_strict();

// Returns the path as records store it: relative to the working directory if it lies below it, and otherwise absolute.
[[nodiscard]] std::string path_in_record(const std::string& path);
// Returns the file with the digests of its present content. They are empty if it cannot be read.
[[nodiscard]] SourceFile with_digests(SourceFile file);
[[nodiscard]] bool is_newer_than_process(const std::string& path);
// Returns the files that the executable has written, or that an argument names and the process has open for writing.
[[nodiscard]] std::set<std::string> outputs_of_process();
// Returns how many files the executable has written. It makes no system call.
[[nodiscard]] std::size_t count_written_files();

}  // namespace ddl::state
