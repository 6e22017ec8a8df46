// When a running round ends to take in nodes that came later (--scale-up), and what these nodes are told meanwhile.
//
// Part of a running round. Nodes that trickle in cost one change of round. A job that may not grow still fills the
// holes that lost nodes have left. Once a worker has exited 0 nobody is taken in.
// `ddlaunch resize` moves the limit: a round above it ends in the same way, and its last nodes become spares.
#pragma once

#include <optional>

#include "core/rounds/checkpoint.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {

class Growth {
public:
    Growth(const Job& job, int nodes, int largest_round);

    void on_newcomer(Job& job, Checkpoint& checkpoint);
    void on_resized(Job& job, Checkpoint& checkpoint);
    void tell_newcomer(Job& job, PeerId id) const;
    void on_checkpoint(const Job& job, Checkpoint::Outcome outcome);
    void freeze();

    [[nodiscard]] bool on_time(Job& job, Checkpoint& checkpoint);  // true: end the round now
    [[nodiscard]] bool shrinks(const Job& job) const {
        return nodes_ > job.most_nodes();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    enum class Vacancy : std::uint8_t { kFree, kFull, kForbidden, kFinishing };

    void plan_change(Job& job, Checkpoint& checkpoint);

    int nodes_;
    Vacancy vacancy_ = Vacancy::kFree;
    std::optional<Instant> grow_at_;
    Instant latest_{};                     // however many nodes still trickle in
    std::optional<Instant> ask_again_at_;  // workers that could not write a checkpoint may be able to later
};

}  // namespace ddl::core
