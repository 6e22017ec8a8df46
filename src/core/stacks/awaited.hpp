// Names the ranks that the other ranks of a hung job wait for.
//
// The failure report (deadlock.hpp) and the hang detection (through stuck_ranks.hpp) both use this. It does no I/O. In
// the table, a rank is "behind" if it has launched fewer collectives or steps than others, and "elsewhere" if it is
// outside every known wait. The first row that applies gives the answer:
//
//   the ranks that                                   certain, unless
//   are suspended
//   are behind, and are not seen to wait             their stacks could not be read
//   are elsewhere, while at least as many wait       NCCL finds nobody behind, or a rank has exited
//   have exited, while no rank is elsewhere          no rank is seen to wait, or a rank is unknown
//
// If no row applies, the result is at most a hint. It names the one rank whose stack differs from all others, or else
// all ranks that are elsewhere while some wait, or else the waiting ranks that are behind.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace ddl::core {

enum class RankActivity : std::uint8_t {
    kUnknown,    // the rank's stack could not be read
    kWaits,      // the rank waits for other ranks, for the store or for its GPU
    kElsewhere,  // the rank runs, or is stuck, outside every known wait
    kSuspended,
    kExited
};

struct RankEvidence {
    int rank = 0;
    RankActivity activity = RankActivity::kUnknown;
    // Identifies the rank's stack, and is equal for ranks at the same place in the code. Empty if the rank has exited.
    std::string place{};
    bool is_behind = false;  // whether it trails others in NCCL's count of collectives, or in its reported steps
};

struct Awaited {
    std::vector<int> ranks{};  // in ascending order; empty if the evidence points to no rank
    bool have_exited = false;
    bool is_certain = false;  // if false, the result is only a hint, which must not count against a node
};

// Returns the ranks that the others wait for. Pass true for `nobody_is_behind` if NCCL reports that all ranks have
// launched the same collectives.
[[nodiscard]] Awaited awaited_ranks(const std::vector<RankEvidence>& ranks, bool nobody_is_behind);

}  // namespace ddl::core
