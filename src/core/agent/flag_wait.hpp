// Warns the user when a flag that needs the program's cooperation, such as --snapshots, has had no effect.
//
// run::Driver owns this class, which does no I/O. The agent has to give the warning, because ddlaunch's library may
// never have been loaded into the program. A program that is still preparing its data looks like one that ignores the
// flag. So a warning during the job says "no effect yet", and a later message withdraws it if the program does use the
// flag. Only the node of rank 0 warns.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/say.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::core {

// The key of the job note that ddlaunch's Python hook publishes when rank 0 starts a trainer. The agent then gives no
// warning for --snapshots, because the hook itself explains why if the trainer is unsupported.
inline constexpr std::string_view kTrainerNote = "trainer";

// Which features the program has used so far, as far as this node knows.
struct ProgramSigns {
    // Whether the program has started a trainer, or takes snapshots by itself.
    bool has_trainer = false;
    bool uses_snapshots = false;
    bool asks_for_checkpoints = false;
};

class FlagWait {
public:
    explicit FlagWait(const plan::LaunchPlan& plan);

    // The first round starts the timer for the warnings. Later rounds do not reset it.
    void begin_round(bool has_rank_0, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return flags_.empty() ? std::nullopt : look_at_;
    }
    [[nodiscard]] std::vector<Say> on_deadline(const ProgramSigns& signs, Instant now);
    // Returns the warnings for flags that had no effect during the whole job. The caller skips this if a worker has
    // failed, because the program may not have reached its training.
    [[nodiscard]] std::vector<Say> on_job_end(const ProgramSigns& signs, bool was_cut_short = false);
    // After on_job_end(), returns why the job does not count as a success, or "". Only a --resume=STEP that the
    // program never used fails the job, because the job has then computed something other than what was asked for.
    [[nodiscard]] std::string refusal() const;

private:
    struct WaitingFlag {
        std::string name;
        bool ProgramSigns::*sign = nullptr;
        std::string_view explanation;
        std::string_view remedy{};
        // Whether to warn even if the job was stopped early. This is set if the user would otherwise be wrong about the
        // state from which the next launch starts.
        bool warns_after_stop = false;
        bool has_warned = false;
        bool is_required = false;
    };

    // Checks each flag, and returns the messages that are due. `elapsed` is the time since the first round began, or
    // nullopt for the final check at the end of the job.
    [[nodiscard]] std::vector<Say> look(const ProgramSigns& signs, std::optional<Duration> elapsed);

    std::vector<WaitingFlag> flags_;
    bool has_rank_0_ = false;
    Instant began_{};
    // When to check the flags next. It is unset before the first round and after the end of the job.
    std::optional<Instant> look_at_;
};

}  // namespace ddl::core
