// The disk and the agent of one simulated node, as the library's code sees them.
//
// Owned by OpenCall. Records and notes are kept in their real encodings.
#pragma once

#include "sim/lifecycle_job.hpp"
#include "state/training/storage.hpp"

namespace ddl::sim {

// The key of the note that a process leaves when it exits after it has left that training.
[[nodiscard]] std::string exit_note_key(wire::SeriesId series);

class SimulatedStorage final : public state::TrainingStorage {
public:
    SimulatedStorage(TrainingJob& job, std::size_t host) : job_(job), host_(host) {
    }

    wire::LaunchId launch_id() override;
    state::LaunchNotes lock_notes() override;
    void put_note(const state::TrainingNote& note) override;
    void put_remarks(wire::SeriesId /*series*/, const std::string& /*remarks*/) override {
    }
    std::optional<std::string> remarks(wire::SeriesId /*series*/) override {
        return std::nullopt;
    }
    bool has_exited(wire::SeriesId series) override;
    void tell(const state::UserLine& line) override;

    Result<state::TrainingsByKey> list(const std::string& directory) override;
    std::set<std::string> directories_beside(const std::string& directory) override;
    Result<state::TrainingRecord> read_record(const std::string& path) override;
    bool write_record(const std::string& directory, const state::TrainingRecord& record) override;
    void remove_finished_record(const std::string& directory, wire::TrainingKey key) override;
    std::optional<state::OwnerClaim> claim(const std::string& directory, wire::TrainingKey key,
                                           wire::LaunchId launch) override;

    bool is_running(const std::string& /*directory*/, wire::TrainingKey /*key*/, wire::LaunchId /*launch*/) override {
        return false;
    }
    wire::TrainingKey random_key() override {
        return wire::TrainingKey{job_.dice.word()};
    }

private:
    TrainingJob& job_;
    const std::size_t host_;
    bool has_unnoted_record_ = false;
};

}  // namespace ddl::sim
