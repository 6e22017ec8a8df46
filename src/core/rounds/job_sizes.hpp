// The sizes that a job can take: the numbers of nodes with which a round may open. All further nodes are spares.
//
// Pure. They are the multiples of --node-multiple within --nnodes. A job with a snapshot that loads only at its own
// world size can take only that one size, unless the coordinator waives it. Whatever changes the membership asks
// Job::sizes().
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::core {

// What the snapshots of the job's unfinished trainings ask of its rounds (wire/size_note.hpp).
struct SnapshotNeeds {
    bool takes_snapshots = false;     // so a planned change of size waits for one
    int world_size = 0;               // the only one at which they load; 0: any
    int nodes = 0;                    // that have so many ranks; at any world size, the fewest that may have all parts
    std::string cause{};              // what ties them to that size
    bool has_own_checkpoint = false;  // the program has loaded one

    [[nodiscard]] bool lacks_parts() const {
        return world_size == 0 && nodes > 0;
    }
    friend bool operator==(const SnapshotNeeds&, const SnapshotNeeds&) = default;
};

// Lets a job that would end for lack of nodes open a round of a size at which its snapshot does not load. A program
// with a checkpoint of its own goes on from that, and any other program refuses the round. The coordinator has to try,
// because a program tells of its checkpoint only when it resumes. The waiver ends when the workers no longer need the
// snapshot's world size, or when a round has that size again. A new coordinator first waits for the nodes again.
struct SizeWaiver {
    wire::JobOver verdict_if_refused;
    bool has_opened_round = false;
};

struct JobSizes {
    int min = 1;  // both are multiples of `multiple`
    int max = 1;
    int multiple = 1;
    std::string why_kept{};  // a sentence for messages; empty: no snapshot limits the sizes

    [[nodiscard]] bool is_kept() const {
        return !why_kept.empty();
    }
    [[nodiscard]] bool contains(int nodes) const;
    [[nodiscard]] int largest_with(int nodes) const;  // 0: so many nodes are too few
};

// Needs that the flags rule out are ignored. The workers then refuse to resume.
[[nodiscard]] JobSizes job_sizes(int min_nodes, int max_nodes, int multiple, const SnapshotNeeds& needs = {});

}  // namespace ddl::core
