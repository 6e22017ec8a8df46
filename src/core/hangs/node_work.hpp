// Keeps the signs of work of one node's ranks, and decides how much the node must read to know them.
//
// run::WorkMeter feeds this class. While one rank visibly works, only that rank's counters are read, and while there
// are steps or the GPUs work, none are. Native stacks are allowed only after a minute without such signs, and then at
// doubling intervals. This class does no I/O.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/hangs/rank_work.hpp"

namespace ddl::core {

// A job in which nothing has worked for this long is hung.
inline constexpr Duration kHungAfter = std::chrono::seconds(60);

class NodeWork {
public:
    // The rank that has shown work in the last reading.
    struct Lead {
        int local_rank = 0;
        WorkSign sign{};
    };

    explicit NodeWork(Instant now) : firm_work_at_(now) {
    }

    // The time before `now` must not count against any rank.
    void excuse(Instant now);
    // The rank has made a step, or its GPU has worked.
    void note_progress(int local_rank, Instant now);
    // The job's collectives have advanced. Unlike note_progress(), this does not make the counters needless.
    void note_collectives(int local_rank, Instant now);
    WorkSign on_counters(int local_rank, RankCounters counters, Instant now);
    // Call this when some ranks' counters were not read. `kept` is the rank whose counters were.
    void forget_counters(std::optional<int> kept);
    void on_inspection(int local_rank, RankWait wait);
    void note_native_stacks(Instant now);

    [[nodiscard]] std::optional<Lead> lead() const {
        return lead_;
    }
    [[nodiscard]] std::set<int> busy_threads(int local_rank) const;
    // Returns nothing for a rank that has not been read lately, because another one works.
    [[nodiscard]] std::optional<wire::Activity> activity(int local_rank, Instant now) const;
    [[nodiscard]] Duration idle_for(Instant now) const;  // as in wire::Activity, of the most active rank
    [[nodiscard]] Instant native_stacks_allowed_from() const {
        return firm_work_at_ + kHungAfter;
    }
    // Whether a witness must look at the stacks to know that its node's CPU time is still work.
    [[nodiscard]] bool needs_inspection(Instant now) const;

private:
    [[nodiscard]] RankWork& rank(int local_rank);
    void note_firm_work(Instant now);

    std::map<int, RankWork> ranks_;  // by local rank
    std::optional<Lead> lead_;
    Instant firm_work_at_;  // Work is firm if its sign needs no native stack.
    Instant next_native_stacks_at_{};
    Duration native_stacks_interval_ = kHungAfter;
};

}  // namespace ddl::core
