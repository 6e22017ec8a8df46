// The sizes that a job can take: the numbers of nodes with which a round may open. All further nodes are spares.
//
// Pure. They are the multiples of --node-multiple within --nnodes. A job with a snapshot that loads only at its own
// world size can take only that one size. Whatever changes the membership asks Job::sizes().
#pragma once

#include <string>

namespace ddl::core {

// What the snapshots of the job's unfinished trainings ask of its rounds (wire/size_note.hpp).
struct SnapshotNeeds {
    bool takes_snapshots = false;  // so a planned change of size waits for one
    int world_size = 0;            // the only one at which they load; 0: any
    int nodes = 0;                 // that have so many ranks
    std::string cause{};           // what ties them to that size

    friend bool operator==(const SnapshotNeeds&, const SnapshotNeeds&) = default;
};

struct JobSizes {
    int min = 1;  // both are multiples of `multiple`
    int max = 1;
    int multiple = 1;
    std::string why_kept{};  // a sentence for messages; empty: no snapshot makes the job keep its size

    [[nodiscard]] bool is_kept() const {
        return !why_kept.empty();
    }
    [[nodiscard]] bool contains(int nodes) const;
    [[nodiscard]] int largest_with(int nodes) const;  // 0: so many nodes are too few
};

// Needs that the flags rule out are ignored. The workers then refuse to resume.
[[nodiscard]] JobSizes job_sizes(int min_nodes, int max_nodes, int multiple, const SnapshotNeeds& needs = {});

}  // namespace ddl::core
