// Decides which of the trainings stored in a directory a new launch continues, if any, and what the user is told about
// the others.
//
// This code does no I/O. In doubt, the launch starts a new training, and a message says what differs and how to
// continue the old one. The choice is not needed after a restart, when the call reopens a training of its own launch.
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
    // Whether another running job owns the training. The caller finds this out only when it tries to claim the
    // training.
    bool is_running = false;
};

struct ChoiceRequest {
    Description description{};
    std::string directory{};  // the directory as messages name it
    ResumeMode mode{};
    wire::LaunchId launch{};
    bool is_first_of_launch = true;  // Whether this launch has not opened any other training yet.
    // Whether the user has declared the tasks of this job array independent, so that none continues another's training.
    bool ignores_other_tasks = false;
    // Whether this round has already opened another training of the same command. If so, --resume=latest does not end
    // the job when it finds a training that an earlier launch has finished.
    bool has_program_begun = false;
    OpeningCall call{};
    // Whether the program uses the low-level class Snapshots. That class reports no traits, and the program may open
    // the same training more than once in a round.
    bool is_byte_interface = false;
    // Whether the call can load the snapshots that Python's resumable() has stored up to release 0.6.0. Their records
    // describe the model in another way, so only the load shows whether it is the same.
    bool continues_resumable = false;
    // The number of similar trainings that this round has opened before this call. Records of release 0.4.0 have no
    // profile, so they are matched by comparing this number with their Description::call.
    std::uint64_t call_number_of_0_4 = 0;
    // Returns the present digest of a file, or "" if the file cannot be read. It is called for files that a stored
    // record lists but `description` does not.
    std::function<std::string(const std::string& path)> digest_of{};
    std::function<bool(const std::string& argument)> names_a_path{};
    // The environment variables and initial state that would be recorded if this call started a new training.
    Origin origin{};
    VariableLookup digest_of_variable{};
};

inline constexpr char kStartAnewRemedy[] = "to start a new training instead, pass --resume=never";

struct UserLine {
    LogLevel level = LogLevel::kInfo;
    UserMessage message{};
};

struct TrainingChoice {
    enum class Kind : std::uint8_t { kNew, kContinue, kFinished, kRefused };

    Kind kind = Kind::kNew;
    // With kContinue, the training to continue. It points into the list that was passed to choose_training().
    const StoredTraining* continued = nullptr;
    // With kContinue, this is the continued training's profile as it was used in the comparison. With kNew, only its
    // `distinctions` are set, which say how the new training differs from stored trainings of the same program.
    Profile profile{};
    // Whether the launch goes back to the step that --resume=STEP names.
    bool goes_back = false;
    // With kNew, whether another unfinished training in the directory has the same description.
    bool has_twin = false;
    // The keys of the finished trainings that the chosen training replaces.
    std::vector<wire::TrainingKey> superseded{};
    // With kNew, the key of the latest training that matches this call but has finished, or 0 if there is none.
    wire::TrainingKey predecessor{};
    // The messages for the user. With kRefused, the only message is the error.
    std::vector<UserLine> lines{};
};

[[nodiscard]] TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request);
// Whether `stored` contains a training that matches this call and that the same scheduler job ran before its requeue.
[[nodiscard]] bool has_requeued_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request);

// Whether `file`, which this launch reads, was written by the earlier training, and so is not one of its settings
// files.
[[nodiscard]] bool is_output_of(const Description& earlier, const SourceFile& file);

}  // namespace ddl::state
