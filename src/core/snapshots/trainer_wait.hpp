// --snapshots: decides when the user is told that no trainer has turned up.
//
// Owned by run::Driver. Pure. The agent decides this, because the import hook may not have reached the program. A
// program that prepares its data looks like one without a trainer, so the line during the job only says "yet". Only
// the node of rank 0 speaks. Each function that returns a line returns an empty one if there is nothing to say.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/time.hpp"

namespace ddl::core {

// The key of the job note that the hook puts when rank 0 calls a trainer. An unsupported one then gives its own reason.
inline constexpr std::string_view kTrainerNote = "trainer";

class TrainerWait {
public:
    explicit TrainerWait(bool has_flag) : state_(has_flag ? State::kBeforeFirstRound : State::kOver) {
    }

    // A restart does not move the deadline.
    void begin_round(bool has_rank_0, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] std::string on_deadline(bool has_trainer_note);
    // A program that has failed may not have got as far as its trainer.
    [[nodiscard]] std::string on_job_end(bool has_trainer_note, bool has_worker_failed);
    // A worker uses snapshots, through the hook or by itself. The line takes back an earlier warning.
    [[nodiscard]] std::string on_snapshots_used();

private:
    enum class State : std::uint8_t { kBeforeFirstRound, kWaiting, kWarned, kOver };

    [[nodiscard]] std::string end_wait(bool is_missing, const std::string& finding);

    State state_;
    bool has_rank_0_ = false;
    Instant deadline_{};
};

}  // namespace ddl::core
