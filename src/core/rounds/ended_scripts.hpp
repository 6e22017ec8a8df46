// Keeps a job from training again when only the shutdown of ranks has failed, after their scripts had ended.
//
// This class is part of a running round. A rank that crashes after its script counts as finished, and the round goes
// on. If another rank then fails or waits for it, the round fails as usual. Otherwise the job ends when all ranks have
// finished, or when a hang would end the round while no script runs any more. This class does no I/O.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class EndedScripts {
public:
    // Returns whether the rank has died after its script, so that the round goes on.
    [[nodiscard]] bool on_death(Job& job, const wire::Death& death);
    // Records what a node has reported as wire::RoundProgress::rank_in_shutdown.
    void on_report(PeerId id, int rank_in_shutdown);

    [[nodiscard]] bool has_death() const {
        return has_death_;
    }
    // Whether the ranks that still run provably wait for each other, or for a rank that has died after its script.
    [[nodiscard]] bool is_dead_rank_awaited(const JobExamined& examined) const;
    // Whether the scripts of all ranks that still run have ended.
    [[nodiscard]] bool have_all_ended(const Job& job) const;
    // Turns a hang of the whole job into that of a rank that is shutting down. have_all_ended() must hold.
    [[nodiscard]] wire::Death hang_in_shutdown(const Job& job, wire::Death hang) const;

private:
    bool has_death_ = false;
    std::map<PeerId, int> ranks_in_shutdown_;
};

// Returns the end of a job in which only shutdowns have failed. `deaths` must not be empty.
[[nodiscard]] wire::JobOver verdict_after_scripts(std::vector<wire::Death> deaths);

}  // namespace ddl::core
