// Decides when a running round ends so that nodes that joined later can take part (--scale-up), and what those nodes
// are told while they wait.
//
// This class is part of a running round. It ends the round only if the job can then run at another allowed size, and
// workers that take snapshots take one first. Nodes that arrive in quick succession are added with a single restart. A
// job that may not grow still replaces the nodes that it has lost. No node is added once a worker has exited with 0.
// `ddlaunch resize` changes the maximum size. A larger round then ends in the same way, and its last nodes become
// spares.
#pragma once

#include <optional>

#include "core/rounds/checkpoint.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {

class Growth {
public:
    Growth(int nodes, int largest_round);

    // Schedules or cancels a change of size. Call it when a node has joined or the job's allowed sizes have changed.
    void reconsider(Job& job, Checkpoint& checkpoint);
    void tell_newcomer(Job& job, PeerId id) const;
    void on_checkpoint(const Job& job, Checkpoint::Outcome outcome);
    void freeze();

    // Returns true if the round must end now.
    [[nodiscard]] bool on_time(Job& job, Checkpoint& checkpoint);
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
    // Whether the change of size waits for a snapshot, as with --scale-up=now. `grow_at_` then limits that wait.
    bool awaits_snapshot_ = false;
    std::optional<Instant> grow_at_;
    // Each new node postpones `grow_at_` a little, but never beyond this time.
    Instant latest_{};
    // When to request a checkpoint again, after the workers have failed to write one.
    std::optional<Instant> ask_again_at_;
};

}  // namespace ddl::core
