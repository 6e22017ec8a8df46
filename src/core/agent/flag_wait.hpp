// Decides when the user is told that a flag which needs the program's help has had no effect.
//
// Owned by run::Driver. Pure. The agent decides this, because the library may not have reached the program. A program
// that prepares its data looks like one that will never help, so a line during the job only says "yet", and a later
// line takes it back. Only the node of rank 0 speaks.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/say.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::core {

// The key of the job note that the hook puts when rank 0 calls a trainer. An unsupported one then gives its own reason.
inline constexpr std::string_view kTrainerNote = "trainer";

// What the program has done so far, as this node knows it.
struct ProgramSigns {
    bool has_trainer = false;  // a program that takes its own snapshots counts too
    bool uses_snapshots = false;
    bool asks_for_checkpoints = false;
};

class FlagWait {
public:
    explicit FlagWait(const plan::LaunchPlan& plan);

    void begin_round(bool has_rank_0, Instant now);  // a restart does not move the deadlines
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return flags_.empty() ? std::nullopt : look_at_;
    }
    [[nodiscard]] std::vector<Say> on_deadline(const ProgramSigns& signs, Instant now);
    // The caller skips this if a worker has failed, because the program may not have got as far as its training.
    [[nodiscard]] std::vector<Say> on_job_end(const ProgramSigns& signs, bool was_cut_short = false);
    // After on_job_end(), returns why --strict fails the job, or "" if it does not. Only an unread --resume=STEP does,
    // because the job has then computed something else than it was asked to.
    [[nodiscard]] std::string strict_error() const;

private:
    struct WaitingFlag {
        std::string name;
        bool ProgramSigns::*sign = nullptr;
        std::string_view explanation;
        std::string_view remedy{};
        bool warns_after_stop = false;  // the user would otherwise misjudge what the next launch starts from
        bool has_warned = false;
        bool is_required = false;
    };

    // `elapsed` is the time since the first round began. It is empty for the last look, at the end of the job.
    [[nodiscard]] std::vector<Say> look(const ProgramSigns& signs, std::optional<Duration> elapsed);

    std::vector<WaitingFlag> flags_;
    bool has_rank_0_ = false;
    Instant began_{};
    std::optional<Instant> look_at_;  // unset before the first round and after the end
};

}  // namespace ddl::core
