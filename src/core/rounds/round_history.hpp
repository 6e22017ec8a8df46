// What a job's rounds have come to: the last number given, who stood where, and how large the job has been.
//
// Part of the coordinator. Nothing of it is stored: a new coordinator rebuilds it from the agents' hellos.
#pragma once

#include <cstdint>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class RoundHistory {
public:
    // `known`: the rounds that the election has named as the last ones, the oldest first.
    explicit RoundHistory(const std::vector<wire::RoundConfig>& known);

    // Learns from this agent's hello, and marks it as a survivor if it was in the last round.
    // `trusted`: its own last round may be the job's; else only its numbers are avoided.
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
    std::uint32_t last_counter_ = 0;   // of any round that was proposed
    Generation last_run_;              // the last round that an agent here has taken part in
    std::vector<FormerPlace> places_;  // of that round, by group rank
    int largest_round_ = 0;            // in nodes: a round with fewer has a hole
};

}  // namespace ddl::core
