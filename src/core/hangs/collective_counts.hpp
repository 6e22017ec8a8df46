// Tracks how many collectives a job has launched, as NCCL's built-in diagnostic service (RAS) reports them.
//
// run::WorkWatch passes each of the service's answers to this class. The service counts launches, not completions, and
// leaves out CUDA graphs and ncclSend. So rising counts prove that the job works, but unchanged counts do not prove a
// hang. This class does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "wire/rank_status.hpp"

namespace ddl::core {

// A round has made steps once it has completed this many collectives. Fewer may belong to the program's start: wrapping
// a model in DDP takes three.
inline constexpr std::uint32_t kFirstCollectives = 8;

class CollectiveCounts {
public:
    // `lines` is the service's JSON, which has one member in each line and is empty if it was cut short. An answer that
    // names none of `own_pids` is another job's, and is ignored. Returns whether the job has launched further
    // collectives.
    bool on_answer(const std::vector<std::string>& lines, const std::set<int>& own_pids, int world_size);

    [[nodiscard]] bool has_steps() const;
    // Equal counts tell nothing until they have shown that the job's steps raise them.
    [[nodiscard]] wire::Collectives state() const {
        return state_ == wire::Collectives::kInOrder && !has_steps() && !is_rank_behind_ ? wire::Collectives::kUnknown
                                                                                         : state_;
    }

private:
    // For each communicator, the highest number of collectives that any of its ranks has launched.
    std::map<std::string, std::int64_t> launches_;
    bool is_rank_behind_ = false;
    wire::Collectives state_{};
};

}  // namespace ddl::core
