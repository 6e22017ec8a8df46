// Implements TrainingStorage (storage.hpp) with the real disk and the real agent of this process's node.
//
// TrainingStart owns one on every rank. The object has no mutable state, so the background thread that copies snapshots
// may use it too.
#pragma once

#include "state/training/storage.hpp"

namespace ddl::state {

class NodeStorage final : public TrainingStorage {
public:
    NodeStorage(std::string agent_socket, std::uint64_t generation)
        : agent_socket_(std::move(agent_socket)), generation_(generation) {
    }

    wire::LaunchId launch_id() override;
    LaunchNotes lock_notes() override;
    void put_note(const TrainingNote& note) override;
    void put_remarks(wire::SeriesId series, const std::string& remarks) override;
    std::optional<std::string> remarks(wire::SeriesId series) override;
    bool has_exited(wire::SeriesId series) override;
    void tell(const UserLine& line) override;

    Result<TrainingsByKey> list(const std::string& directory) override;
    std::set<std::string> directories_beside(const std::string& directory) override;
    Result<TrainingRecord> read_record(const std::string& path) override;
    bool write_record(const std::string& directory, const TrainingRecord& record) override;
    void remove_finished_record(const std::string& directory, wire::TrainingKey key) override;
    bool is_running(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) override;
    std::optional<OwnerClaim> claim(const std::string& directory, wire::TrainingKey key,
                                    wire::LaunchId launch) override;

    wire::TrainingKey random_key() override;

private:
    const std::string agent_socket_;
    const std::uint64_t generation_;
};

// Arranges that a note is left with the agent when this process exits normally, but not if it is killed. Any rank calls
// this function when the program leaves a training unfinished.
void note_exit_later(std::uint64_t generation, wire::SeriesId series);

}  // namespace ddl::state
