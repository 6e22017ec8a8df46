// AgentMemory is the worker's client for the mark that records how far the job has got with one directory
// (wire/checkpoint_mark.hpp). The agents keep that mark across restarts, as a job note.
//
// Checkpoints and SnapshotSession each create one before they use the agent or the disk in any other way. So its
// constructor is also where the state layer refuses an agent of another release. Every call opens a new connection, and
// all calls except put_mark() block until the agent has answered.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "state/io/io.hpp"
#include "wire/agent_facts.hpp"
#include "wire/checkpoint_mark.hpp"

namespace ddl::state {

class AgentMemory {
public:
    // `name` begins with the directory as the program has given it. If the agent is of another release than this
    // library, the constructor ends the job, and throws CheckpointError if this process is not stopped soon.
    explicit AgentMemory(std::string name);

    void set_name(std::string name);
    // Returns false if there is no agent.
    [[nodiscard]] bool available() const {
        return agent_.has_value();
    }
    [[nodiscard]] wire::CheckpointMark get_mark(const WaitLimit& limit) const;
    void put_mark(const wire::CheckpointMark& mark) const;

private:
    [[nodiscard]] std::uint64_t name_within_job() const;

    std::string name_;
    std::optional<wire::AgentFacts> agent_;
};

}  // namespace ddl::state
