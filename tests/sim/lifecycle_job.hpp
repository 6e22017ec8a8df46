// The nodes of a simulated job: their disks, their agents, and which of them have ranks in the present round.
//
// A node is *present* while its agent follows the job's coordinator. The present nodes without a rank are spares, and
// the coordinator may be one of them. An agent that has outlived an earlier launch is absent until it joins.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "sim/lifecycle_agent.hpp"
#include "sim/lifecycle_program.hpp"
#include "state/training/tracker.hpp"

namespace ddl::sim {

using Hosts = std::vector<std::size_t>;

struct Launch {
    wire::LaunchId id{};  // counts from 1
    state::ResumeMode mode{};
    Edit edit{};
    std::uint64_t job = 0;
    std::uint64_t requeues = 0;
    // The call that this launch makes, if the batch script has a launch for each.
    std::size_t part = 0;
    std::string key_as_name{};  // The user has passed a name from a message or from `snapshots list` as --name.
    std::string time{};
    std::vector<std::string> arguments{};
};

struct SnapshotContent {
    Task task{};
    Weights weights{};
    Edit edit{};
    bool is_last = false;
    wire::LaunchId launch{};
};

// These end a round.
struct Killed {};
struct Stopped {
    Place place;
    std::uint64_t step = 0;
};
struct Refused {
    std::string error;
    bool waits_for_nodes = false;
};

struct TrainingJob {
    Dice dice;
    bool has_disk_per_node = false;
    bool is_sharded = false;
    std::map<std::size_t, Disk> disks{};
    std::map<wire::SnapshotId, SnapshotContent> contents{};
    bool has_lost_parts = false;  // an agent has died with parts in its memory
    std::uint64_t clock = 0;
    std::string transcript{};
    std::map<std::size_t, NodeAgent> agents{};  // of the nodes on which one is running

    Launch launch{};
    std::vector<std::string> warnings{};  // of this launch, and its lines about snapshots that it passes over
    std::size_t warnings_before_call = 0;
    Hosts present{};  // the first one coordinates

    std::uint64_t generation = 0;
    Hosts hosts{};  // by rank
    std::optional<std::uint64_t> points_until_kill{};

    [[nodiscard]] Disk& disk_of(std::size_t host) {
        return disks[has_disk_per_node ? host : 0];
    }
    [[nodiscard]] Hosts spares() const;
    [[nodiscard]] bool is_present(std::size_t host) const;
    void print(const std::string& line);
    void tell(const std::vector<state::UserLine>& lines);
    void pass(const char* point);  // throws Killed when the time has come

    // Starts the node's agent unless it is running. It then meets the coordinator, or becomes it.
    void join(std::size_t host);
    void spread_memory();  // from the coordinator to all present nodes
    void begin_round(Hosts ranks);
    void kill_agent(std::size_t host);
    void end_agent(std::size_t host, bool has_job_succeeded = false);
    void end_present_agents(bool has_job_succeeded);

    // A worker on that node gives these to its agent, and all present agents learn of them.
    void put_note(std::size_t host, const std::string& key, const std::string& text);
    void put_mark(std::uint64_t name, const wire::CheckpointMark& mark);
};

}  // namespace ddl::sim
