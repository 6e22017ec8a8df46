// Remembers the job's past rounds: the last round number used, which node had which rank, and the largest size so far.
//
// This class is part of the coordinator. It stores nothing on disk, so a new coordinator rebuilds the history from the
// agents' hellos.
#pragma once

#include <cstdint>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class RoundHistory {
public:
    // `known` lists the job's most recent rounds as the election has reported them, the oldest first.
    explicit RoundHistory(const std::vector<wire::RoundConfig>& known);

    // Updates the history from the hello of agent `id`, and marks the agent as a survivor if it was in the last round.
    // If `trusted` is true, the agent's last round may be taken as the job's last round. Otherwise the hello only
    // ensures that the agent's round numbers are not used again.
    void adopt(Job& job, PeerId id, bool trusted);
    [[nodiscard]] Generation next_generation(Term term) {
        return {term, ++last_counter_};
    }
    void note_opened(const wire::RoundConfig& round, const std::vector<Candidate>& order);

    [[nodiscard]] bool has_begun() const {
        return last_counter_ > 0;
    }
    [[nodiscard]] Generation last_run() const {
        return last_run_;
    }
    [[nodiscard]] const std::vector<FormerPlace>& places() const {
        return places_;
    }
    [[nodiscard]] int largest_round() const {
        return largest_round_;
    }

private:
    // The highest number of any round that was proposed, even if it never opened.
    std::uint32_t last_counter_ = 0;
    // The last round in which an agent known to this coordinator has taken part.
    Generation last_run_;
    // The nodes of the round `last_run_`, indexed by group rank.
    std::vector<FormerPlace> places_;
    // The number of nodes in the job's largest round. A smaller round has lost nodes that may be replaced.
    int largest_round_ = 0;
};

}  // namespace ddl::core
