// Decides which of the trainings stored in a directory a new launch continues (docs/reference/trainings.md).
//
// This code does no I/O. A launch continues the unfinished training of its name if all else is equal too. If it would
// pass over that training, it is refused. The choice is not needed after a restart, when the call reopens a training of
// its own launch.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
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
    bool was_aborted = false;         // Whether Ctrl-C or the program's own error has ended its last launch.
    // Whether another job is running the training. That is slow to find out, so the caller first leaves it false, and
    // chooses again if the subject of the choice turns out to be running.
    bool is_running = false;

    [[nodiscard]] std::uint64_t furthest_step() const {
        return steps.empty() ? 0 : *steps.rbegin();
    }
};

struct ChoiceRequest {
    Description description{};
    std::string directory{};  // the directory as messages name it
    ResumeMode mode{};
    wire::LaunchId launch{};
    OpeningCall call{};
    // The environment variables, the seed and the initial state that would be recorded for a new training.
    Origin origin{};
    // Whether the program uses the low-level class Snapshots. That class reports no traits, and the program may open
    // the same training more than once in a round.
    bool is_byte_interface = false;
    // Whether the call can load the snapshots that Python's resumable() has stored up to release 0.6.0. Their records
    // describe the model in another way, so only the load shows whether it is the same.
    bool continues_resumable = false;
    bool reads_array_index = false;
    // Whether the workers may be restarted to give the script the random seed of a stored training.
    bool may_restart_for_seed = false;
    // Returns the present digest of a file, or "" if the file cannot be read. It is called for files that a stored
    // record lists but `description` does not.
    std::function<std::string(const std::string& path)> digest_of{};
    std::function<bool(const std::string& argument)> names_a_path{};
    VariableLookup digest_of_variable{};

    // TrainingTracker derives the remaining members from the trainings that this launch has opened already.
    bool is_first_of_launch = true;
    bool may_refuse = true;  // This is false once the launch has trained, since it is then past its first steps.
    // The latest use of a training that this launch has reopened in the directory. Older ones have been given up.
    std::uint64_t latest_use = 0;
    // Whether this round has opened another training of the same command. If so, --resume=latest does not end the job
    // when it finds a training that an earlier launch has finished.
    bool has_program_begun = false;
    // How many trainings with this identity, model, arguments and directory the round has opened. Release 0.4.0 stored
    // this number in Description::call.
    std::uint64_t calls_in_same_place = 0;
};

struct UserLine {
    LogLevel level = LogLevel::kInfo;
    UserMessage message{};
};

struct TrainingChoice {
    // With kNeedsSeed, the workers must restart with the subject's seed, and then choose again.
    enum class Kind : std::uint8_t { kNew, kContinue, kFinished, kRefused, kNeedsSeed };

    Kind kind = Kind::kNew;
    // The training that is continued, or that causes the other result. It points into the list that was passed to
    // choose_training(), and is null with kNew.
    const StoredTraining* subject = nullptr;
    // With kContinue, this is the subject's profile as it was used in the comparison. With kNew, only its
    // `distinctions` are set, which say how the new training differs from stored trainings of the same program.
    Profile profile{};
    // Whether the launch goes back to the step that --resume=STEP names.
    bool goes_back = false;
    // With kNew, the keys of the finished trainings that the new one replaces.
    std::vector<wire::TrainingKey> superseded{};
    // With kNew, the key of the latest training that matches this call but has finished, or 0 if there is none.
    wire::TrainingKey predecessor{};
    // The value for TrainingHistory::given_up_before.
    std::uint64_t given_up_before = 0;
    // The messages for the user. With kRefused, the only message is the error.
    std::vector<UserLine> lines{};
};

[[nodiscard]] TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request);
// Whether the same scheduler job ran this training, with these arguments, before its requeue.
[[nodiscard]] bool is_requeue_of(const Description& earlier, const Description& now);

}  // namespace ddl::state
