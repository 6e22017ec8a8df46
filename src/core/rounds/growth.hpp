// When a running round ends to take in nodes that came later (--scale-up), and what these nodes are told meanwhile.
//
// Part of a running round. It ends only for another of the sizes that the job can take, and workers that take snapshots
// take one first. Nodes that trickle in cost one change of round. A job that may not grow still fills the holes that
// lost nodes have left. Once a worker has exited 0 nobody is taken in.
// `ddlaunch resize` moves the limit: a round above it ends in the same way, and its last nodes become spares.
#pragma once

#include <optional>

#include "core/rounds/checkpoint.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {

class Growth {
public:
    Growth(int nodes, int largest_round);

    // Plans a change or calls it off, after a node has come or the job's sizes have changed.
    void reconsider(Job& job, Checkpoint& checkpoint);
    void tell_newcomer(Job& job, PeerId id) const;
    void on_checkpoint(const Job& job, Checkpoint::Outcome outcome);
    void freeze();

    [[nodiscard]] bool on_time(Job& job, Checkpoint& checkpoint);  // true: end the round now
    [[nodiscard]] bool shrinks(const Job& job) const {
        return nodes_ > job.most_nodes();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    [[nodiscard]] bool is_forbidden(const Job& job) const;
    [[nodiscard]] bool wants_change(const Job& job) const;

    int nodes_;
    bool has_holes_;
    bool is_finishing_ = false;
    bool awaits_snapshot_ = false;  // with --scale-up=now; `grow_at_` is then the limit of that wait
    std::optional<Instant> grow_at_;
    Instant latest_{};                     // however many nodes still trickle in
    std::optional<Instant> ask_again_at_;  // workers that could not write a checkpoint may be able to later
};

}  // namespace ddl::core
