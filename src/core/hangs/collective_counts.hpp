// Follows the numbers of collectives that NCCL's RAS service reports for a job.
//
// run::WorkWatch passes it each answer. The service counts launches, not completions, and leaves out CUDA graphs and
// ncclSend. So rising counts prove work, but frozen counts prove no hang. This class does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "wire/rank_status.hpp"

namespace ddl::core {

class CollectiveCounts {
public:
    // `lines` is the service's JSON, which has one member in each line and may be cut short. An answer that names none
    // of `own_pids` is another job's, and is ignored. Returns whether the job has launched further collectives.
    bool on_answer(const std::vector<std::string>& lines, const std::set<int>& own_pids, int world_size);

    [[nodiscard]] wire::Collectives state() const {
        return state_;
    }

private:
    std::map<std::string, std::int64_t> launches_;  // by communicator: the most that any rank has had
    wire::Collectives state_{};
};

}  // namespace ddl::core
