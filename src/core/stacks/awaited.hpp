// Names the ranks that the other ranks of a hung job wait for.
//
// The failure report (deadlock.hpp) and the judge of hangs (through stuck_ranks.hpp) both ask here. Pure.
// The first row that applies gives the answer:
//
//   the ranks that                                   certain, unless
//   are suspended
//   are behind, and are not seen to wait             their stacks could not be read
//   are elsewhere, while at least as many wait       NCCL finds nobody behind, or a rank has exited
//   have exited, while no rank is elsewhere          no rank is seen to wait, or a rank is unknown
//
// Otherwise there is at most a hint: the one rank that stands apart, all that are elsewhere while some wait, or a
// waiting rank that is behind.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace ddl::core {

enum class RankActivity : std::uint8_t {
    kUnknown,    // its stack could not be read
    kWaits,      // for other ranks, the store or its GPU
    kElsewhere,  // it runs or is stuck outside every known wait
    kSuspended,
    kExited
};

struct RankEvidence {
    int rank = 0;
    RankActivity activity = RankActivity::kUnknown;
    std::string place{};     // equal for ranks that stand in the same place; empty for one that has exited
    bool is_behind = false;  // by NCCL's count of collectives, or by the steps that it has reported
};

struct Awaited {
    std::vector<int> ranks{};  // ascending; empty: the evidence names nobody
    bool have_exited = false;
    bool is_certain = false;  // false: a hint, which must not count against a node
};

// `nobody_is_behind`: NCCL reports that all ranks have launched the same collectives.
[[nodiscard]] Awaited awaited_ranks(const std::vector<RankEvidence>& ranks, bool nobody_is_behind);

}  // namespace ddl::core
