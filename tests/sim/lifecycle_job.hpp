// The disks, agents and ranks around the Lifecycle.
//
// The decisions are the product's: Lifecycle, TrainingTracker, choose_training() and plan_resume(). OpenCall drives
// them as TrainingLead, TrainingStart and OpenTraining do. Records and notes are kept in their real encodings. Each
// node has one rank, and a snapshot that counts is on disk at once; snapshot_world.hpp simulates how it gets there.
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

struct TrainingJob {
    struct Files {
        std::string record{};
        bool is_finished = false;
        std::set<wire::PartName> parts{};
    };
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

// One call of the program, from its opening. Each function may throw Killed or Refused.
class OpenCall {
public:
    OpenCall(TrainingJob& job, state::ChoiceRequest request) : job_(job), request_(std::move(request)) {
    }

    [[nodiscard]] bool choose();  // false: the training has finished, so the process exits with 0
    [[nodiscard]] wire::SnapshotId resume(std::uint64_t checkpoint_step);
    void begin_snapshot();
    void commit_snapshot(const SnapshotContent& content);
    void finish();
    void leave();
    void apply_effects();

    [[nodiscard]] state::Lifecycle& lifecycle() {
        return lifecycle_;
    }
    [[nodiscard]] const Place& place() const {
        return place_;
    }

private:
    [[nodiscard]] state::TrainingTracker& tracker() {
        return *lifecycle_.tracker();
    }
    [[nodiscard]] std::vector<state::TrainingNote> notes() const;
    [[nodiscard]] std::optional<state::TrainingRecord> record_on(std::size_t host, const Place& place) const;
    [[nodiscard]] std::vector<state::StoredTraining> stored_on(std::size_t host, const std::string& directory);
    [[nodiscard]] std::string directory_before_requeue();
    [[nodiscard]] bool choose_among_records();
    void write(std::size_t host, const Place& place, const state::TrainingRecord& record);
    void put_mark(std::uint64_t step);

    TrainingJob& job_;
    state::ChoiceRequest request_;
    state::Lifecycle lifecycle_;
    Place place_;
    wire::SnapshotId next_;
    state::TrainingRecord record_copy_;
    Hosts hosts_with_copy_;
};

}  // namespace ddl::sim
