// Holds what an agent remembers for the job's workers across rounds: their job notes, and the id of the launch to
// which those belong.
//
// run::SnapshotService owns this class, which does no I/O. An agent may outlive its launch and join the next one.
// Generations then start at 1 again, so old notes could be mistaken for current ones. Agents therefore send the
// launch's id with their notes, and in a conflict the coordinator's id wins. The workers never see this id.
#pragma once

#include <cstdint>

#include "core/live/job_notes.hpp"

namespace ddl::core {

class JobMemory {
public:
    enum class Sender : std::uint8_t { kNode, kCoordinator };
    enum class Verdict : std::uint8_t {
        kSameLaunch,   // The sender belongs to this launch, so merge its message.
        kOtherLaunch,  // The sender belongs to another launch, so ignore its message.
        kReplaced,     // This agent has just forgotten its own launch and joined the sender's, so merge the message.
    };

    // Decides whether to accept another agent's notes, so call it before merging them. `launch` is the sender's launch
    // id, which is 0 if the sender knows none.
    [[nodiscard]] Verdict admit(std::uint64_t launch, Sender sender);

    // The coordinator calls this before a round's workers start, and may call it repeatedly. If a new launch begins
    // with this round, `fresh_launch` becomes its id, so later calls should pass larger values. Returns whether the
    // notes of an earlier launch were discarded.
    [[nodiscard]] bool on_round_opened(std::uint64_t generation, std::uint64_t fresh_launch);

    [[nodiscard]] std::uint64_t launch() const {
        return launch_;
    }
    [[nodiscard]] JobNotes& notes() {
        return notes_;
    }

private:
    void replace_launch(std::uint64_t launch);

    JobNotes notes_;
    std::uint64_t launch_ = 0;
    std::uint64_t opened_generation_ = 0;
    // Whether the launch id is final, because a round has opened here or a coordinator has named the id. Messages from
    // ordinary nodes can then no longer change it.
    bool is_settled_ = false;
};

}  // namespace ddl::core
