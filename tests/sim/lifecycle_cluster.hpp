// What happens to the nodes of one history: in which order they arrive, and which are replaced, drained or killed.
//
// Owned by TrainingHistory. It draws each of these events with the job's dice, and applies it to the job.
#pragma once

#include "sim/lifecycle_job.hpp"

namespace ddl::sim {

class Cluster {
public:
    explicit Cluster(TrainingJob& job);
    [[nodiscard]] std::string text() const;

    void begin_launch();
    void begin_round(bool may_miss_nodes);
    // Agents that have outlived the last launch find the new coordinator at any time.
    void admit_some_survivors();
    void on_failure(bool does_launch_go_on);
    void give_notice();
    // Call it after the last snapshot of a planned stop. Returns true if only one node has been drained.
    [[nodiscard]] bool stop_or_drain(const Place& place);
    void end_launch(bool has_succeeded);
    // The next launch gets only the nodes that have seen the end of the last one.
    void keep_last_nodes();

    [[nodiscard]] bool are_nodes_missing() const {
        return job_.present.size() < node_count_;
    }

private:
    void stop_workers();
    void kill_working_nodes();
    [[nodiscard]] std::size_t any_working_node();

    TrainingJob& job_;
    Dice& dice_ = job_.dice;
    const std::size_t world_size_ = 1 + dice_.below(3);
    const std::size_t node_count_ = world_size_ + dice_.one_of<std::size_t>({0, 0, 1, 2});
    const bool is_elastic_ = world_size_ > 1 && dice_.one_in(2);
    const bool has_fixed_order_ = dice_.one_in(3);
    Hosts queue_;      // the nodes of this launch, in the order in which they get ranks
    Hosts survivors_;  // those that have not joined this launch yet
    Hosts last_nodes_;
    bool keeps_last_nodes_ = false;
};

}  // namespace ddl::sim
