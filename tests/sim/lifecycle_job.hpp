// The disks and agents of a simulated job, and the ranks of its present round.
//
// A snapshot that counts is on disk at once; snapshot_world.hpp simulates how it gets there.
#pragma once

#include <optional>
#include <set>

#include "sim/lifecycle_program.hpp"
#include "state/training/lifecycle.hpp"

namespace ddl::sim {

using Hosts = std::vector<std::size_t>;                   // by rank
using Place = std::pair<std::string, wire::TrainingKey>;  // a training's directory and key

struct Launch {
    wire::LaunchId id{};  // counts from 1
    state::ResumeMode mode{};
    Edit edit{};
    std::uint64_t job = 0;
    std::uint64_t requeues = 0;
    std::string time{};
    std::vector<std::string> arguments{};
};

struct SnapshotContent {
    Task task{};
    Weights weights{};
    Edit edit{};
    bool is_last = false;
};

// These end a round.
struct Killed {};
struct Stopped {};
struct Refused {
    std::string error;
    bool waits_for_nodes = false;
};

// One training's files on one disk.
struct Files {
    std::string record{};
    std::string finished_record{};
    std::set<wire::PartName> parts{};

    [[nodiscard]] bool has_record() const {
        return !record.empty() || !finished_record.empty();
    }
};

struct TrainingJob {
    using Disk = std::map<Place, Files>;
    // What the agents remember until the launch ends.
    struct Agents {
        std::map<wire::SeriesId, std::string> notes{};
        std::map<Place, wire::CheckpointMark> marks{};
        std::set<Place> finished{};
        Place last_resumed{};
    };

    Dice dice;
    bool has_disk_per_node = false;
    bool is_sharded = false;
    std::map<std::size_t, Disk> disks{};
    std::map<wire::SnapshotId, SnapshotContent> contents{};
    std::uint64_t clock = 0;
    std::string transcript{};

    Launch launch{};
    Agents agents{};
    std::vector<std::string> warnings{};  // of this launch

    std::uint64_t generation = 0;
    Hosts hosts{};
    std::optional<std::uint64_t> points_until_kill{};

    [[nodiscard]] Disk& disk_of(std::size_t host) {
        return disks[has_disk_per_node ? host : 0];
    }
    void print(const std::string& line);
    void tell(const std::vector<state::UserLine>& lines);
    void pass(const char* point);  // throws Killed when the time has come
    void on_success();             // the agents remove the snapshots of a program that has finished
};

}  // namespace ddl::sim
