#include "core/snapshots/trainer_wait.hpp"

#include <utility>

namespace ddl::core {
namespace {

constexpr std::chrono::minutes kTrainerTimeout(10);  // most programs have loaded their model and data by then

}  // namespace

void TrainerWait::begin_round(bool has_rank_0, Instant now) {
    has_rank_0_ = has_rank_0;
    if (state_ == State::kBeforeFirstRound) {
        state_ = State::kWaiting;
        deadline_ = now + kTrainerTimeout;
    }
}

std::optional<Instant> TrainerWait::next_deadline() const {
    return state_ == State::kWaiting ? std::optional(deadline_) : std::nullopt;
}

std::string TrainerWait::on_deadline(bool has_trainer_note) {
    return end_wait(!has_trainer_note,
                    "has had no effect yet after " + std::to_string(kTrainerTimeout.count()) + " min");
}

std::string TrainerWait::on_job_end(bool has_trainer_note, bool has_worker_failed) {
    return end_wait(!has_trainer_note && !has_worker_failed, "had no effect");
}

std::string TrainerWait::on_snapshots_used() {
    const bool has_warned = std::exchange(state_, State::kOver) == State::kWarned;
    return has_warned ? "--snapshots: the program has begun to use snapshots" : "";
}

std::string TrainerWait::end_wait(bool is_missing, const std::string& finding) {
    const bool warns = state_ == State::kWaiting && has_rank_0_ && is_missing;
    state_ = warns ? State::kWarned : State::kOver;
    if (!warns) {
        return "";
    }
    return "--snapshots " + finding +
           ": no call of Hugging Face's Trainer.train or Lightning's Trainer.fit was seen on rank 0. Other loops need "
           "ddlaunch.Training; python -I, -E or -S, or a wrapper that resets variables, hides the call";
}

}  // namespace ddl::core
