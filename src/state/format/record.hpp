// The record that says which training some snapshots belong to, and its text in a file (../training/README.md).
//
// Pure. Rank 0 writes the record at a launch's first snapshot and when it changes, and `ddlaunch snapshots` reads it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "wire/fields.hpp"
#include "wire/state_ids.hpp"

namespace ddl::state {

// What must be equal for a new launch to continue a training.
enum class NamedBy : std::uint8_t {
    kCommand,    // the arguments, and the content of the files
    kIdentity,   // the text that the program gives
    kDirectory,  // nothing else: the rule of the class Snapshots without an identity
};

// The program, one of its own modules, or a settings file.
struct SourceFile {
    std::string path{};    // relative to the working directory if it lies below it
    std::string module{};  // the name under which it was imported; empty: it is no module
    std::string digest{};  // of its content; empty: unknown, which equals no other digest

    friend bool operator==(const SourceFile&, const SourceFile&) = default;
};

// A training as one launch sees it.
struct Description {
    NamedBy named_by = NamedBy::kDirectory;
    std::string identity{};
    std::string model{};       // a digest of the state's names and shapes; a snapshot of another model cannot be loaded
    std::uint64_t call = 0;    // only in records of 0.4.0: the process's earlier trainings in this directory
    std::string checkpoint{};  // that the program was told to start from
    std::vector<std::string> arguments{};  // the program and its arguments, without flags such as --local-rank
    std::vector<SourceFile> files{};
    std::vector<std::string> outputs{};  // files that the training has written, as output_pattern() gives them
    std::string job{};                   // the scheduler's id, which a requeue keeps
    std::uint64_t requeues = 0;          // of that job so far
    std::string array_task{};            // the index in a job array; empty: the job is in none

    friend bool operator==(const Description&, const Description&) = default;
};

// What has happened to a training.
struct TrainingHistory {
    wire::TrainingKey key{};     // in the names of all its files
    wire::LaunchId launch{};     // a random id of the launch that has used it last
    std::uint64_t used_at = 0;   // the start of that launch's last round, in milliseconds of the Unix time
    bool has_twin = false;       // it was started although another unfinished training had the same description
    bool has_ended = false;      // the program has called finish(), but the job may have failed afterwards
    bool has_successor = false;  // the program has then gone on to another training
    // The user has gone back to the snapshot of `went_back_run` and `went_back_to`. Of the runs up to `abandoned_run`,
    // whatever is later than that snapshot no longer counts. 0: that never happened.
    std::uint64_t abandoned_run = 0;
    std::uint64_t went_back_run = 0;
    std::uint64_t went_back_to = 0;
    // The last `resumes` rounds have all started from the snapshot of this step.
    std::uint64_t resumed_step = 0;
    std::uint64_t resumes = 0;

    friend bool operator==(const TrainingHistory&, const TrainingHistory&) = default;
};
DDL_FIELDS(TrainingHistory, key, launch, used_at, has_twin, has_ended, has_successor, abandoned_run, went_back_run,
           went_back_to, resumed_step, resumes)

// What can be seen of a training when a call opens it. Records store these numbers. The first two describe the freshly
// built state, which an unseeded program fills anew at each start.
enum class Trait : std::uint8_t { kTensors, kValues, kArguments, kDirectory, kData, kSettings, kShapes };
inline constexpr std::size_t kTraitCount = 7;
using TraitSet = std::uint64_t;  // bit n stands for the trait with the number n

// What tells a training from its siblings, the other trainings of its launch that have the same identity or none.
struct Profile {
    std::vector<std::uint64_t> traits{};  // a digest for each Trait; empty: the record is of 0.4.0
    std::uint64_t world_size = 0;         // the traits were seen at this size
    // For each sibling, the traits in which it differs. Equal sets are listed once. A sole training has none.
    std::vector<TraitSet> distinctions{};
    bool was_left = false;            // the program has left the training unfinished, without an error
    bool was_taken_on_trust = false;  // a call with other fresh state has continued it, since it had no siblings

    friend bool operator==(const Profile&, const Profile&) = default;
};
DDL_FIELDS(Profile, traits, world_size, distinctions, was_left, was_taken_on_trust)

struct Variable {
    std::string name{};
    std::uint64_t value_digest = 0;  // 0: it is unset

    friend bool operator==(const Variable&, const Variable&) = default;
};

// What shows whether a launch with other environment variables is the same training. It is empty in records of 0.4.0,
// and unless the command names the training.
struct Origin {
    std::vector<Variable> variables{};  // those that the program's own code has read, as the last launch had them
    std::uint64_t fresh_state = 0;      // a digest of the state, settings and data at the training's first start
    std::uint64_t late_state = 0;       // the same for what a trainer builds only after the choice; 0: unknown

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
// The error completes a sentence that begins with the file's name: "is damaged".
[[nodiscard]] Result<TrainingRecord> decode_training_record(std::string_view text);

// The path with "#" for each number, so that one entry stands for the same file in all checkpoints.
[[nodiscard]] std::string output_pattern(std::string_view path);

// The arguments on one line for people. An argument with a blank is quoted.
[[nodiscard]] std::string command_text(const std::vector<std::string>& arguments);

}  // namespace ddl::state
