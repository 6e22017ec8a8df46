// Plays a generated round through a real coordinator and one real agent for each node, in virtual time.
//
// The job has no restart, so its end tells whom the round has blamed. What agents send goes through its bytes.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/blame_round.hpp"
#include "wire/agent_message.hpp"

namespace ddl::sim::blame {

// What a launcher could see of a rank before it told that rank to end.
struct Evidence {
    std::map<Meaning, Instant> said;  // when it first did
    std::size_t lines_after_reason = 0;
    std::optional<Instant> ended_at;  // when it began to end by itself, or its node was found lost
    int status = 0;
    bool has_left_main = false;
    bool has_error_file = false;
    std::optional<Place> stack;  // as it was read
    bool is_behind = false;      // by NCCL's counters
};

struct Outcome {
    std::optional<wire::JobOver> over;
    bool was_silent = false;  // for the hang timeout, before the round was stopped
    std::vector<Evidence> ranks;
    std::string history;  // for people
};

[[nodiscard]] Outcome play(const Round& round);
[[nodiscard]] std::string node_name(int node);

}  // namespace ddl::sim::blame
