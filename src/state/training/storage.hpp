// The interface through which the code that chooses and records a training reaches the disk and the node's agent.
//
// NodeStorage (node_storage.hpp) is the real implementation, and the simulation of trainings has one that works in
// memory. An implementation makes no decisions. Its calls may block. The thread that copies snapshots also reads and
// writes records through it.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/training/directory.hpp"
#include "state/training/ownership.hpp"
#include "state/training/tracker.hpp"

namespace ddl::state {

struct LaunchNotes {
    // This lock excludes the node's other threads and processes, so that trainings which open at the same moment learn
    // of each other.
    os::Fd lock{};
    // The notes of all trainings of the launch, as they were when the lock was taken.
    std::vector<TrainingNote> all{};
};

class TrainingStorage {
public:
    virtual ~TrainingStorage() = default;

    // The following methods talk to the node's agent, which keeps the launch's notes (wire/job_note.hpp).
    [[nodiscard]] virtual wire::LaunchId launch_id() = 0;
    [[nodiscard]] virtual LaunchNotes lock_notes() = 0;
    // Call it only while the result of lock_notes() lives.
    virtual void put_note(const TrainingNote& note) = 0;
    // The agents keep a record's remarks too, since a restart may come before the record is written.
    virtual void put_remarks(wire::SeriesId series, const std::string& remarks) = 0;
    [[nodiscard]] virtual std::optional<std::string> remarks(wire::SeriesId series) = 0;
    [[nodiscard]] virtual bool has_exited(wire::SeriesId series) = 0;
    virtual void tell(const UserLine& line) = 0;

    // The following methods use this node's disk. They behave like the functions in directory.hpp and ownership.hpp.
    [[nodiscard]] virtual Result<TrainingsByKey> list(const std::string& directory) = 0;
    [[nodiscard]] virtual std::set<std::string> directories_beside(const std::string& directory) = 0;
    [[nodiscard]] virtual Result<TrainingRecord> read_record(const std::string& path) = 0;
    virtual bool write_record(const std::string& directory, const TrainingRecord& record) = 0;
    virtual void remove_finished_record(const std::string& directory, wire::TrainingKey key) = 0;
    [[nodiscard]] virtual bool is_running(const std::string& directory, wire::TrainingKey key,
                                          wire::LaunchId launch) = 0;
    [[nodiscard]] virtual std::optional<OwnerClaim> claim(const std::string& directory, wire::TrainingKey key,
                                                          wire::LaunchId launch) = 0;

    [[nodiscard]] virtual wire::TrainingKey random_key() = 0;
};

}  // namespace ddl::state
