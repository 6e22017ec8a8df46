// Says how long a job had run when the current round started, and how many faults it had met by then.
//
// Workers use these numbers to choose how often they take snapshots. A worker gets them from its agent by listing the
// notes with the key kFaultHistoryKey (wire/job_note.hpp). Each agent learns them when it is assigned to the round, so
// this note is never sent between agents.
#pragma once

#include <cstdint>
#include <string_view>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kFaultHistoryKey = "fault-history";

struct FaultHistory {
    std::uint64_t age_seconds = 0;
    std::uint64_t faults = 0;  // rounds that failed, whether or not they used a restart
};
DDL_FIELDS(FaultHistory, age_seconds, faults)

}  // namespace ddl::wire
