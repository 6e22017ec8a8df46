// What an agent remembers for the job's workers: their notes and marks, and the launch to which those belong.
//
// Pure. run::SnapshotService owns it. An agent may outlive its launch and join the next one, whose generations begin at
// 1 again, so that old notes would pass for present ones. Agents therefore send the launch's id with their notes and
// marks, and the coordinator's launch prevails. The workers never see this id.
#pragma once

#include <cstdint>

#include "core/live/checkpoint_marks.hpp"
#include "core/live/job_notes.hpp"

namespace ddl::core {

class JobMemory {
public:
    enum class Sender : std::uint8_t { kNode, kCoordinator };
    enum class Verdict : std::uint8_t {
        kSameLaunch,   // merge the message
        kOtherLaunch,  // ignore it
        kReplaced,     // this agent has just forgotten its own launch for the sender's; merge the message
    };

    // Call it before merging another agent's notes or marks. `launch` is 0 if the sender knows of none, or runs 0.5.0.
    [[nodiscard]] Verdict admit(std::uint64_t launch, Sender sender);

    // The coordinator calls it before a round's workers start, and may repeat that. `fresh_launch` becomes the id if a
    // launch begins here, and should grow with the time. Returns whether an earlier launch was forgotten.
    [[nodiscard]] bool on_round_opened(std::uint64_t generation, std::uint64_t fresh_launch);

    [[nodiscard]] std::uint64_t launch() const {
        return launch_;
    }
    // If true, a node may remember another launch, and must hear this one's id even if there is no note to send.
    [[nodiscard]] bool has_met_other_launch() const {
        return has_met_other_launch_;
    }
    [[nodiscard]] JobNotes& notes() {
        return notes_;
    }
    [[nodiscard]] CheckpointMarks& marks() {
        return marks_;
    }

private:
    void replace_launch(std::uint64_t launch);

    JobNotes notes_;
    CheckpointMarks marks_;
    std::uint64_t launch_ = 0;
    std::uint64_t opened_generation_ = 0;
    // A round has opened here, or a coordinator has named the launch. No node can change it then.
    bool is_settled_ = false;
    bool has_met_other_launch_ = false;
};

}  // namespace ddl::core
