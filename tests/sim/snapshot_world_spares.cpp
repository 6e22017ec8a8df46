// The spares of SnapshotWorld, and its further launches.
#include <algorithm>

#include "sim/snapshot_world.hpp"

namespace ddl::sim {

std::vector<SnapshotWorld::Host*> SnapshotWorld::present_hosts() const {
    std::vector<Host*> hosts = nodes_;
    hosts.insert(hosts.end(), spares_.begin(), spares_.end());
    return hosts;
}

state::ResumeOffer SnapshotWorld::offer_of(Host& host, std::uint64_t node) {
    std::set<wire::PartName> in_memory;
    std::set<wire::PartName> on_disk;
    std::set<wire::SnapshotId> unfinished;
    for (const auto& [name, content] : host.memory) {
        in_memory.insert(name);
    }
    for (const auto& [name, file] : disk_of(host)) {
        if (name.snapshot.key == series_.training && file.content) {
            on_disk.insert(name);
        } else if (name.snapshot.key == series_.training) {
            unfinished.insert(name.snapshot);
        }
    }
    return {.node = node,
            .contact = {},
            .in_memory = state::ranges_of(in_memory),
            .on_disk = state::ranges_of(on_disk),
            .unfinished = {unfinished.begin(), unfinished.end()}};
}

// Stands in for state::SpareSearch.
std::vector<state::ResumeOffer> SnapshotWorld::more_spares(state::SpareNeed need, Instant deadline,
                                                           std::set<const Host*>& asked) {
    if (need == state::SpareNeed::kAbsentNodes) {
        run_until(seconds(deadline - now_), [this, &asked] { return spares_.size() > asked.size(); });
    }
    std::vector<state::ResumeOffer> offers;
    for (std::uint64_t index = 0; index < hosts_.size(); ++index) {
        Host& host = hosts_[index];
        if (std::ranges::count(spares_, &host) > 0 && asked.insert(&host).second) {
            offers.push_back(offer_of(host, index));
        }
    }
    return offers;
}

SnapshotWorld::Host& SnapshotWorld::take_replacement() {
    if (spares_.empty()) {
        return new_host();
    }
    const auto place = spares_.begin() + static_cast<std::ptrdiff_t>(below(spares_.size()));
    Host& host = **place;
    spares_.erase(place);
    return host;
}

// The spare is a host that has left earlier and still has its disk, or else a new one.
void SnapshotWorld::add_spare() {
    const auto absent = std::ranges::find_if(hosts_, [](const Host& host) { return !host.table; });
    Host& host = absent != hosts_.end() ? *absent : new_host();
    start_agent(host);
    spares_.push_back(&host);
    print(host.name + " arrives as a spare");
}

// The coordinator asks a node that has become a spare to write its parts.
void SnapshotWorld::exclude(Host*& node) {
    Host& excluded = *std::exchange(node, &take_replacement());
    spares_.push_back(&excluded);
    perform(excluded, excluded.table->on_notice(std::chrono::seconds(static_cast<int>(notice_seconds_)), now_));
    start_round();
}

// The hosts that come first get the ranks. Most others follow within seconds, and some only after minutes.
void SnapshotWorld::launch_in_any_order(std::vector<Host*> hosts) {
    for (std::size_t left = hosts.size(); left > 1; --left) {
        std::swap(hosts[left - 1], hosts[below(left)]);
    }
    ++launches_;
    mark_ = {};
    notes_ = {};
    spares_.clear();
    for (std::size_t place = 0; place < hosts.size(); ++place) {
        Host& host = *hosts[place];
        kill_agent(host);
        if (place < nodes_.size()) {
            nodes_[place] = &host;
            start_agent(host);
            continue;
        }
        after(between(0, below(8) == 0 ? 300 : 5), [this, &host, launch = launches_] {
            if (launch == launches_ && !host.table) {
                print(host.name + " arrives as a spare");
                start_agent(host);
                spares_.push_back(&host);
            }
        });
    }
    start_round();
}

// All working nodes are killed and begin a new launch, which the spares then join with all that they hold.
void SnapshotWorld::let_spares_outlive_workers() {
    for (Host* const host : nodes_) {
        kill_agent(*host);
        start_agent(*host);
    }
    for (Host* const spare : spares_) {
        perform(*spare, spare->table->on_other_launch());
    }
    mark_ = {};
    notes_ = {};
    start_round();
}

// The training that follows a finished one has another key. The simulation of trainings tests that rule.
void SnapshotWorld::succeed() {
    const wire::SnapshotId finished{.run = mark_.run,
                                    .world_size = ranks_.size(),
                                    .layout = layout_,
                                    .key = series_.training,
                                    .lineage = wire::LineageId{1}};
    end_round();
    ++launches_;
    for (Host* const host : nodes_) {
        ask(*host, core::request::Finish{finished});
    }
    for (Host* const host : present_hosts()) {
        host->table->on_job_succeeded(notes_.with_prefix(core::kSeriesNotePrefix), now_);
        perform(*host, host->table->end(true, now_));
    }
    run_until(5000, [this] { return !is_any_disk_busy(); });
    run_until(notice_seconds_);  // nodes that were leaving have gone by then
    ++counts_.successes;
    for (const Host* const host : present_hosts()) {
        for (const auto& [name, file] : host->own_disk) {
            if (name.snapshot.key == series_.training) {
                throw Violation(Invariant::kSuccessLeavesNothing, host->name + " keeps " + wire::to_text(name));
            }
        }
    }
    series_.training = wire::TrainingKey{series_.training + 1};
}

}  // namespace ddl::sim
