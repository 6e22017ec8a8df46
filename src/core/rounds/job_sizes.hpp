// The sizes that a job can take: the numbers of nodes with which a round may open. All further nodes are spares.
//
// The sizes are the multiples of --node-multiple within --nnodes. If the job's snapshot loads only at the world size at
// which it was taken, the job can take only that size, unless the coordinator waives this rule (see SizeWaiver). All
// code that changes a round's membership gets the sizes from Job::sizes(). This file does no I/O.
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::core {

// The requirements that the snapshots of the job's unfinished trainings place on a round's size (wire/size_note.hpp).
struct SnapshotNeeds {
    // Whether the workers take snapshots. If so, a planned change of size waits for a snapshot.
    bool takes_snapshots = false;
    // The only world size at which the snapshots load, or 0 if they load at any size.
    int world_size = 0;
    // The number of nodes that gives `world_size` ranks. If `world_size` is 0, this is the smallest number of nodes
    // that may hold all parts of the snapshot.
    int nodes = 0;
    // The reason for the requirement, as messages show it.
    std::string cause{};
    // Whether the program has loaded a checkpoint of its own.
    bool has_own_checkpoint = false;

    [[nodiscard]] bool lacks_parts() const {
        return world_size == 0 && nodes > 0;
    }
    friend bool operator==(const SnapshotNeeds&, const SnapshotNeeds&) = default;
};

// Lets a job that would end for lack of nodes open a round at a size at which its snapshot does not load. A program
// with a checkpoint of its own continues from that checkpoint, and any other program refuses the round. The coordinator
// has to try, because a program reveals its checkpoint only when it resumes. The waiver ends when the workers no longer
// need the snapshot's world size, or when a round has that size again. A new coordinator does not inherit the waiver,
// and first waits for the missing nodes again.
struct SizeWaiver {
    wire::JobOver verdict_if_refused;
    bool has_opened_round = false;
};

struct JobSizes {
    int min = 1;  // `min` and `max` are both multiples of `multiple`.
    int max = 1;
    int multiple = 1;
    // A sentence for messages that says how a snapshot limits the sizes. It is empty if no snapshot limits them.
    std::string why_kept{};

    [[nodiscard]] bool is_kept() const {
        return !why_kept.empty();
    }
    [[nodiscard]] bool contains(int nodes) const;
    // Returns the largest allowed size of at most `nodes` nodes, or 0 if `nodes` is below the minimum.
    [[nodiscard]] int largest_with(int nodes) const;
};

// Computes the allowed sizes from the command-line flags and the snapshots' `needs`. If the flags exclude the size that
// a snapshot needs, that need is ignored, and the workers will refuse to resume.
[[nodiscard]] JobSizes job_sizes(int min_nodes, int max_nodes, int multiple, const SnapshotNeeds& needs = {});

}  // namespace ddl::core
