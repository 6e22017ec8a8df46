// Decides which of the trainings stored in a directory a new launch continues (docs/reference/trainings.md).
//
// This code does no I/O. A launch continues the unfinished training of its name if all else is equal too. If it would
// pass over that training, it is refused. The choice is not needed after a restart, when the call reopens a training of
// its own launch.
#pragma once

#include <cstdint>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "state/training/comparison.hpp"

namespace ddl::state {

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
    // With kContinue, whether the launch differs from the training's last one, and --resume or a requeue accepts that.
    bool accepts_change = false;
    // With kNew, whether the program has earlier trainings in the directory, which it has skipped.
    bool has_siblings = false;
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

// Returns the training that this call had before its job was requeued, whatever its arguments and its folder were, or
// null. `stored` may hold the trainings of several directories.
[[nodiscard]] const StoredTraining* training_before_requeue(const std::vector<StoredTraining>& stored,
                                                            const ChoiceRequest& request);

}  // namespace ddl::state
