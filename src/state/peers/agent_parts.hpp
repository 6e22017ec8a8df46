// AgentParts is the worker's client for the snapshot parts that its agent holds (wire/part_request.hpp).
//
// The object can be copied, and any thread may use it. Every call opens a new connection, and blocks until the agent
// has answered. ask(), hold(), get(), open_series(), commit() and outlook() throw RoundBroken if the round is over,
// and CheckpointError if the agent does not answer.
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

    // Returns whether this worker has an agent.
    [[nodiscard]] bool is_served() const;
    // Returns how many bytes of memory are available. Without an agent, the number is huge.
    [[nodiscard]] std::uint64_t memory_room() const;
    // Returns the agent's advice on memory. Unlike memory_room(), its `room` leaves space for the program's peak usage.
    [[nodiscard]] wire::MemoryAdvice memory_advice() const;

    Answer ask(wire::PartAction action, const std::string& name = {}, int passed = -1, std::uint64_t number = 0) const;
    void hold(const wire::PartName& name, int file) const;
    // Returns the part's file, or an invalid descriptor if the agent does not hold the part.
    [[nodiscard]] os::Fd get(const wire::PartName& name) const;
    // Opens a training's series of snapshots at the agent.
    Answer open_series(wire::SeriesId series) const;
    // Tells the agent that the snapshot is committed.
    void commit(const wire::SnapshotId& id, const wire::CommitTerms& terms) const;
    [[nodiscard]] wire::StopOutlook outlook() const;

    // observe() adds a note for the check of resumes, and observed() returns the notes so far. `part` names the
    // snapshot and the rank that the notes belong to. observe() does not wait for the agent.
    void observe(const wire::PartName& part, const std::string& note) const;
    [[nodiscard]] std::string observed(const wire::PartName& part) const;

    [[nodiscard]] const std::string& directory() const {
        return request_.directory;
    }
    [[nodiscard]] wire::TrainingKey key() const {
        return request_.key;
    }
    // Returns the socket of the agent that holds the parts. For a Slurm task, that may be the agent of a neighbour.
    [[nodiscard]] const std::string& socket() const {
        return socket_;
    }
    // Returns the folder in memory for files of snapshots, which the worker's own agent removes at the end.
    [[nodiscard]] const std::string& staging_directory() const {
        return staging_directory_;
    }

    // Asks the agent to keep the snapshot `id` on disk. Returns the snapshot that the agent now preserves, or nullopt
    // if it cannot preserve any. An empty `id` only queries, and changes nothing. `number` may be wire::kLastFinite.
    std::optional<wire::SnapshotId> preserve(const wire::SnapshotId& id, std::uint64_t number = 0) const;

private:
    [[nodiscard]] wire::PartRequest request_for(wire::PartAction action, std::string name, std::uint64_t number) const;
    [[nodiscard]] std::optional<Answer> exchange(const wire::PartRequest& request, int passed) const;

    std::string socket_;
    std::string staging_directory_;
    wire::PartRequest request_;
};

}  // namespace ddl::state
