// Defines the training record, which identifies the training that a set of snapshots belongs to, and converts it to and
// from the text of its file (../training/README.md).
//
// This code does no I/O. Rank 0 writes the record at a launch's first snapshot and whenever it changes. The command
// `ddlaunch snapshots` reads it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "wire/fields.hpp"
#include "wire/state_ids.hpp"

namespace ddl::state {

// Says what identifies a training, and must therefore be unchanged for a new launch to continue it.
enum class NamedBy : std::uint8_t {
    // The declared name or the command's arguments, and the contents of the program and settings files.
    kCommand,
    // The identity text that the program passes.
    kIdentity,
    // Only the snapshot directory. Releases up to 0.6.0 stored this for the class Snapshots without an identity.
    kDirectory,
};

// A file whose contents help to identify a training: the program, one of its own modules, or a settings file.
struct SourceFile {
    // The path is relative to the working directory if the file is inside that directory.
    std::string path{};
    // The name under which the file was imported, or empty if the file is not a module.
    std::string module{};
    // A digest of the file's contents. If it is empty, the contents are unknown, and match no other digest.
    std::string digest{};
    // For Python source, a digest of its tokens without comments. Releases up to 0.7.0 did not store it.
    std::string tokens{};

    friend bool operator==(const SourceFile&, const SourceFile&) = default;
};

[[nodiscard]] inline bool has_same_content(const SourceFile& one, const SourceFile& other) {
    return (!one.digest.empty() && one.digest == other.digest) || (!one.tokens.empty() && one.tokens == other.tokens);
}

// Describes how one launch has started a training. A later launch compares its own description with this one.
struct Description {
    NamedBy named_by = NamedBy::kDirectory;
    std::string identity{};
    std::string declared_name{};  // the value of --name
    // A digest of the state's names and shapes. A snapshot with a different digest cannot be loaded.
    std::string model{};
    // The path of the checkpoint that the user told the program to start from.
    std::string checkpoint{};
    std::vector<std::string> arguments{};  // the program and its arguments, without flags such as --local-rank
    std::vector<SourceFile> files{};
    // The files that the training has written, with numbers in their paths replaced by output_pattern().
    std::vector<std::string> outputs{};
    // The batch scheduler's job id, which stays the same when the job is requeued.
    std::string job{};
    // The id of the Slurm step. A requeued job numbers its steps from 0 again.
    std::string job_step{};
    // How often the scheduler has requeued that job so far.
    std::uint64_t requeues = 0;
    // The job's index in a job array, or empty if the job is not part of an array.
    std::string array_task{};
    std::string host{};  // the name of rank 0's host
    // The names of the job's hosts that the arguments quote, with the longer ones first.
    std::vector<std::string> quoted_hosts{};

    friend bool operator==(const Description&, const Description&) = default;
};

// A training's running time is counted up to this many minutes. Until then, it may be a mere attempt at debugging.
inline constexpr std::uint64_t kFirstMinutes = 10;

// Records which launch last used a training, and how the training has ended or been resumed.
struct TrainingHistory {
    // The training's key, which appears in the names of all its files.
    wire::TrainingKey key{};
    // The random id of the launch that last used the training.
    wire::LaunchId launch{};
    // This number orders the trainings by their last use. Each use takes a higher number than all that it can see, so
    // no clock has a say. Releases up to 0.6.0 stored the Unix time in milliseconds.
    std::uint64_t used_at = 0;
    // The whole minutes that the program had trained by its last snapshot, up to kFirstMinutes.
    std::uint64_t minutes = 0;
    // Whether the program has called finish(). The job may still have failed afterwards.
    bool has_ended = false;
    // Whether the program went on to another training after it had finished or left this one.
    bool has_successor = false;
    // These record that the user has resumed from an older snapshot: the one of run `went_back_run` and step
    // `went_back_to`. Snapshots that are newer than it and belong to runs up to `abandoned_run` are ignored from then
    // on. `abandoned_run` is 0 if the user has never gone back.
    std::uint64_t abandoned_run = 0;
    std::uint64_t went_back_run = 0;
    std::uint64_t went_back_to = 0;
    // The last `resumes` rounds have all resumed from the snapshot of step `resumed_step`.
    std::uint64_t resumed_step = 0;
    std::uint64_t resumes = 0;
    // The user has given up the trainings of this name whose `used_at` is lower, so they object to no launch.
    std::uint64_t given_up_before = 0;

    // Whether snapshots of the training should be on some disk by now.
    [[nodiscard]] bool must_have_snapshots() const {
        return !has_ended && (resumed_step > 0 || minutes >= kFirstMinutes);
    }
    friend bool operator==(const TrainingHistory&, const TrainingHistory&) = default;
};
DDL_FIELDS(TrainingHistory, key, launch, used_at, minutes, has_ended, has_successor, abandoned_run, went_back_run,
           went_back_to, resumed_step, resumes, given_up_before)

// What can be observed of a training's state when the program opens it. Each member but `length` is a digest, and is 0
// if it is unknown.
struct OpeningState {
    std::uint64_t shapes = 0;  // the tensors' names, shapes and types
    // The optimiser's class and defaults, which no scheduler or checkpoint changes, and the values of its groups.
    std::uint64_t optimizer = 0;
    std::uint64_t groups = 0;
    std::uint64_t data = 0;    // the data's length and a sample of it
    std::uint64_t length = 0;  // the data's length itself
    // The seed from which the weights were drawn. It is known only if that seed makes them repeatable.
    std::uint64_t weights_seed = 0;
    std::uint64_t weights = 0;
    // The single numbers among the named state, such as a fold's number. They only tell like trainings apart.
    std::uint64_t numbers = 0;
    // How often the program has written to its weights. That changes if it has loaded a checkpoint into them.
    std::uint64_t writes = 0;

    friend bool operator==(const OpeningState&, const OpeningState&) = default;
};
DDL_FIELDS(OpeningState, shapes, optimizer, groups, data, length, weights_seed, weights, numbers, writes)

// Holds what tells a training from the other trainings of its program, such as the folds of a cross-validation.
struct Profile {
    OpeningState opening{};
    // Digests of the folder that the call has named, and of its process's arguments and variables.
    std::uint64_t folder_digest = 0;
    std::uint64_t command_digest = 0;
    std::uint64_t variables_digest = 0;
    // The world size at which the opening state was observed.
    std::uint64_t world_size = 0;
    // Whether the program has other trainings with the same identity, or without one, in the same directory.
    bool has_siblings = false;
    // Whether the program has left the training unfinished, without an error.
    bool was_left = false;
    // Whether the program has closed the training after finish(), and so may have gone on to another.
    bool was_closed = false;
    // Whether the record's release keeps a script's seed, as all releases since 0.7.0 do.
    bool keeps_seed = false;

    friend bool operator==(const Profile&, const Profile&) = default;
};
DDL_FIELDS(Profile, opening, folder_digest, command_digest, variables_digest, world_size, has_siblings, was_left,
           was_closed, keeps_seed)

// Whether a release before 0.8.0 has written the record with this profile. Such a record has no opening state.
[[nodiscard]] inline bool is_before_0_8(const Profile& profile) {
    return profile.command_digest == 0;
}

struct Variable {
    std::string name{};
    std::uint64_t value_digest = 0;  // a digest of the environment variable's value, or 0 if it is unset

    friend bool operator==(const Variable&, const Variable&) = default;
};

// Describes what a training has started from, apart from its files and arguments.
struct Origin {
    // The environment variables that the program's own code has read, with their values in the last launch.
    std::vector<Variable> variables{};
    // The seed that ddlaunch has given to a Python script's generators (training/seed.hpp), or 0 if there is none.
    std::uint64_t seed = 0;
    bool has_drawn = false;  // Whether the script has used that seed, and so is unseeded.

    friend bool operator==(const Origin&, const Origin&) = default;
};

struct TrainingRecord {
    Description description{};
    TrainingHistory history{};
    std::string remarks{};  // any text that a framework's adapter wants to keep
    Profile profile{};
    Origin origin{};

    friend bool operator==(const TrainingRecord&, const TrainingRecord&) = default;
};

[[nodiscard]] std::string encode_training_record(TrainingRecord record);
// Parses the text of a record file. The error message, such as "is damaged", is meant to follow the file's name.
[[nodiscard]] Result<TrainingRecord> decode_training_record(std::string_view text);

// Returns `path` with each number replaced by "#", so that one pattern matches the same file in all numbered
// checkpoints.
[[nodiscard]] std::string output_pattern(std::string_view path);

// Notes that the training writes this file, which therefore is none of its settings files.
void add_output(Description& description, const std::string& path);
// Whether `file`, which this launch reads, was written by the earlier training, and so is none of its settings files.
[[nodiscard]] bool is_output_of(const Description& earlier, const SourceFile& file);

// Joins the arguments into one line for display. An argument that is empty or has blanks or shell metacharacters is
// quoted.
[[nodiscard]] std::string command_text(const std::vector<std::string>& arguments);

}  // namespace ddl::state
