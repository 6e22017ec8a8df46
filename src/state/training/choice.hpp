// Which training in a directory a new launch continues, if any, and what it tells the user about the others.
//
// Pure. In doubt the launch starts a new training, and a line says what differs and how to go on from the old one.
// TrainingTracker asks only if the call is none of the trainings that its own launch has opened.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "state/training/recognition.hpp"
#include "state/training/variables.hpp"

namespace ddl::state {

// The value of --resume.
struct ResumeMode {
    enum class Kind : std::uint8_t { kAuto, kNever, kLatest, kStep };

    Kind kind = Kind::kAuto;
    std::uint64_t step = 0;

    [[nodiscard]] bool is_explicit() const {
        return kind == Kind::kLatest || kind == Kind::kStep;
    }
};

struct StoredTraining {
    TrainingRecord record{};
    bool is_finished = false;
    std::set<std::uint64_t> steps{};  // the steps of the snapshots that have a part in the directory
    bool is_running = false;          // another job owns it; the caller learns that only when it tries to own it
};

struct ChoiceRequest {
    Description description{};
    std::string directory{};  // the directory as messages name it
    ResumeMode mode{};
    wire::LaunchId launch{};
    bool is_first_of_launch = true;    // this launch has opened no other training
    bool ignores_other_tasks = false;  // the user has said that the tasks of this array are no chain
    // This round has opened another training of the same command, so what an older run has finished ends nothing.
    bool has_program_begun = false;
    OpeningCall call{};
    // The class Snapshots has no traits, and a program may open its training again in the same round.
    bool is_byte_interface = false;
    std::uint64_t call_number_of_0_4 = 0;  // compared with Description::call in records without a profile
    // The present digest of a file that a record lists and the description does not; empty: it cannot be read.
    std::function<std::string(const std::string& path)> digest_of{};
    std::function<bool(const std::string& argument)> names_a_path{};
    Origin origin{};  // as it would be if this call started a training
    VariableLookup digest_of_variable{};
    // The step of a training's newest snapshot after which a resume could compare steps; nullopt: it has none.
    std::function<std::optional<std::uint64_t>(wire::TrainingKey)> comparable_step{};
};

inline constexpr char kStartAnewRemedy[] = "to start a new training instead, pass --resume=never";

struct UserLine {
    LogLevel level = LogLevel::kInfo;
    UserMessage message{};
};

// A launch whose variables have changed continues a training on probation: it changes nothing until the repeated steps
// have agreed with those of the run before it.
struct Probation {
    std::uint64_t step = 0;                // of the snapshot to start from
    std::vector<std::string> variables{};  // those that have changed
    std::string change{};                  // says which they are, and which training they concern
    std::string remedy{};                  // what the user can do if the probation fails

    // Returns the error for a failed probation. `reason` continues the sentence about the change.
    [[nodiscard]] UserMessage refusal(std::string_view reason) const;
};

struct TrainingChoice {
    enum class Kind : std::uint8_t { kNew, kContinue, kFinished, kRefused };

    Kind kind = Kind::kNew;
    const StoredTraining* continued = nullptr;  // with kContinue: points into the caller's list
    // With kContinue, that training's profile as it was compared. With kNew, only the distinctions that it inherits.
    Profile profile{};
    bool goes_back = false;                       // the launch goes back to the step that --resume names
    bool has_twin = false;                        // with kNew: see TrainingHistory
    std::vector<wire::TrainingKey> superseded{};  // the keys of finished trainings whose place the new one takes
    // With kNew, the latest finished training that this call would otherwise have continued; 0: there is none.
    wire::TrainingKey predecessor{};
    std::vector<UserLine> lines{};         // the messages; with kRefused, only the error
    std::optional<Probation> probation{};  // with kRefused: it has failed already
};

[[nodiscard]] TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request);
// Whether this job had this call's training among `stored` before its requeue.
[[nodiscard]] bool has_requeued_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request);

// Whether a file of this launch is one that the earlier training has written, and none of its settings.
[[nodiscard]] bool is_output_of(const Description& earlier, const SourceFile& file);

}  // namespace ddl::state
