// The worker's side of the parts that its agent holds (wire/part_request.hpp).
//
// A value that any thread may use. Each call has a connection of its own, and ends when the agent has acted. Calls
// throw RoundBroken if the round is over, and CheckpointError if the agent does not answer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "os/fd.hpp"
#include "wire/disk_order.hpp"
#include "wire/memory_advice.hpp"
#include "wire/part_request.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

class AgentParts {
public:
    struct Answer : wire::PartAnswer {
        os::Fd passed{};
    };

    explicit AgentParts(std::uint64_t generation, std::string directory = {}, wire::TrainingKey key = {});

    [[nodiscard]] bool is_served() const;                    // by an agent that knows snapshots
    [[nodiscard]] std::uint64_t memory_room() const;         // without such an agent there is no limit
    [[nodiscard]] wire::MemoryAdvice memory_advice() const;  // its room also allows for the program's peak

    Answer ask(wire::PartAction action, const std::string& name = {}, int passed = -1, std::uint64_t number = 0) const;
    // During probation, ask() withholds the requests of a resume that could mark, move or remove the training's files.
    // Only the training thread makes those before its first snapshot.
    void set_probation(bool is_on) {
        is_on_probation_ = is_on;
    }
    [[nodiscard]] bool is_on_probation() const {
        return is_on_probation_;
    }
    void hold(const wire::PartName& name, int file) const;
    [[nodiscard]] os::Fd get(const wire::PartName& name) const;                     // none: it is not held
    [[nodiscard]] std::optional<Answer> open_series(wire::SeriesId series) const;   // nullopt: the agent is of 0.3.0
    bool commit(const wire::SnapshotId& id, const wire::CommitTerms& terms) const;  // false: the agent is of 0.3.0
    [[nodiscard]] wire::StopOutlook outlook() const;

    // The index of `part` is the rank. Adding a line does not wait for the agent, and is lost on one of 0.3.0.
    void observe(const wire::PartName& part, const std::string& note) const;
    [[nodiscard]] std::string observed(const wire::PartName& part) const;

    [[nodiscard]] const std::string& directory() const {
        return request_.directory;
    }
    [[nodiscard]] wire::TrainingKey key() const {
        return request_.key;
    }
    [[nodiscard]] const std::string& socket() const {
        return socket_;
    }

    // Returns the snapshot that the agent preserves, or nullopt if it can preserve none. An empty `id` only asks.
    std::optional<wire::SnapshotId> preserve(const wire::SnapshotId& id) const;

private:
    [[nodiscard]] wire::PartRequest request_for(wire::PartAction action, std::string name, std::uint64_t number) const;
    [[nodiscard]] std::optional<Answer> exchange(const wire::PartRequest& request, int passed) const;

    std::string socket_;
    wire::PartRequest request_;
    bool is_on_probation_ = false;
};

}  // namespace ddl::state
