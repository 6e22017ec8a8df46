#include "sim/lifecycle_cluster.hpp"

#include <algorithm>
#include <numeric>

#include "base/concat.hpp"

namespace ddl::sim {

Cluster::Cluster(TrainingJob& job) : job_(job) {
    job_.has_disk_per_node = dice_.one_in(2);
    job_.is_sharded = dice_.one_in(2);
}

std::string Cluster::text() const {
    return concat({std::to_string(node_count_), " nodes", job_.has_disk_per_node ? " with a disk each" : " on one disk",
                   job_.is_sharded ? ", sharded" : ""});
}

void Cluster::begin_launch() {
    queue_.resize(node_count_);
    std::iota(queue_.begin(), queue_.end(), 0);
    if (std::exchange(keeps_last_nodes_, false)) {
        queue_ = last_nodes_;
    }
    for (std::size_t left = queue_.size(); left > 1 && !has_fixed_order_; --left) {
        std::swap(queue_[left - 1], queue_[dice_.below(left)]);
    }
    survivors_.clear();
    for (const auto& [host, agent] : job_.agents) {
        survivors_.push_back(host);
        std::erase(queue_, host);
    }
    // Any node may coordinate, also one that gets no rank.
    job_.join(queue_[dice_.one_in(2) ? 0 : dice_.below(queue_.size())]);
}

void Cluster::begin_round(bool may_miss_nodes) {
    Hosts ranks = queue_;
    std::optional<std::size_t> missing;
    if (is_elastic_ && may_miss_nodes && dice_.one_in(2)) {
        missing = ranks[dice_.below(ranks.size())];
        std::erase(ranks, *missing);
    }
    for (const std::size_t host : ranks) {
        job_.join(host);
    }
    if (missing) {
        dice_.one_in(2) ? job_.kill_agent(*missing) : job_.end_agent(*missing);
    }
    ranks.resize(std::min(ranks.size(), world_size_));
    job_.begin_round(ranks);
    do {
        admit_some_survivors();
    } while (!may_miss_nodes && !survivors_.empty());
}

void Cluster::admit_some_survivors() {
    while (!survivors_.empty() && dice_.one_in(2)) {
        job_.join(survivors_.back());
        queue_.push_back(survivors_.back());
        survivors_.pop_back();
    }
}

std::size_t Cluster::any_working_node() {
    return job_.hosts[dice_.below(job_.hosts.size())];
}

void Cluster::stop_workers() {
    for (const std::size_t host : job_.hosts) {
        job_.agents.at(host).on_worker_stopped();
    }
}

void Cluster::kill_working_nodes() {
    for (const std::size_t host : job_.hosts) {
        job_.kill_agent(host);
    }
}

void Cluster::on_failure(bool does_launch_go_on) {
    stop_workers();
    const bool has_spares = !job_.spares().empty();
    if (!does_launch_go_on) {
        if (dice_.one_in(has_spares ? 2 : 5)) {
            kill_working_nodes();
            job_.present.clear();  // The spares live on, and look for a coordinator.
        }
    } else if (has_spares && dice_.one_in(2)) {
        const std::size_t replaced = any_working_node();
        std::erase(queue_, replaced);
        dice_.one_in(2) ? job_.kill_agent(replaced) : queue_.push_back(replaced);
    } else if (has_spares && dice_.one_in(4)) {
        // The nodes are started again, and the spares find them before their first round. So the launch goes on.
        const Hosts spares = job_.spares();
        kill_working_nodes();
        job_.present.clear();
        job_.join(job_.hosts.front());
        for (const std::size_t spare : spares) {
            job_.join(spare);
        }
    }
}

void Cluster::give_notice() {
    for (const std::size_t host : job_.hosts) {
        job_.agents.at(host).on_notice();
    }
}

bool Cluster::stop_or_drain(const Place& place) {
    stop_workers();
    const bool can_hand_over = job_.hosts.size() > 1 || !job_.has_disk_per_node;
    if (job_.spares().empty() || !can_hand_over || dice_.one_in(2)) {
        job_.print("    stopped");
        job_.end_present_agents(false);
        return false;
    }
    const std::size_t drained = any_working_node();
    job_.print("    host " + std::to_string(drained) + " is drained");
    if (job_.hosts.size() > 1) {
        NodeAgent& heir = job_.agents.at(job_.hosts[job_.hosts.front() == drained ? 1 : 0]);
        for (const wire::PartName& part : job_.agents.at(drained).held[place]) {
            heir.ask(place, core::request::Hold{part, 1});
        }
    }
    job_.end_agent(drained);
    std::erase(queue_, drained);
    return true;
}

void Cluster::end_launch(bool has_succeeded) {
    last_nodes_ = job_.present;
    job_.end_present_agents(has_succeeded);
    for (const std::size_t host : survivors_) {
        job_.end_agent(host);
    }
}

void Cluster::keep_last_nodes() {
    keeps_last_nodes_ = true;
}

}  // namespace ddl::sim
