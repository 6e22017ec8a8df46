// Keeps the signs of work of one node's ranks, and decides how much the node must read to know them.
//
// run::WorkMeter passes its readings to this class. While one rank visibly works, only that rank's counters are read.
// While the ranks make steps or the GPUs work, no counters are read. Native stack traces may be taken only after a
// minute without such signs of work, and then at doubling intervals. This class does no I/O.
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

    // Treats all ranks as having worked until `now`, so that the time before does not count as idle.
    void excuse(Instant now);
    // Records that the rank has made a step, or that its GPU has worked.
    void note_progress(int local_rank, Instant now);
    // Records that the job has launched more collectives. Unlike after note_progress(), the counters must still be
    // read.
    void note_collectives(int local_rank, Instant now);
    WorkSign on_counters(int local_rank, RankCounters counters, Instant now);
    // Call this when some ranks' counters were not read. It discards the last reading of every rank except `kept`, the
    // rank that was read.
    void forget_counters(std::optional<int> kept);
    void on_inspection(int local_rank, RankWait wait);
    void note_native_stacks(Instant now);

    [[nodiscard]] std::optional<Lead> lead() const {
        return lead_;
    }
    [[nodiscard]] std::set<int> busy_threads(int local_rank) const;
    // Returns what the rank has been doing. Returns nullopt if its counters have not been read lately, because another
    // rank was seen to work.
    [[nodiscard]] std::optional<wire::Activity> activity(int local_rank, Instant now) const;
    // Returns the time since any rank of this node last did something that may be work.
    [[nodiscard]] Duration idle_for(Instant now) const;
    [[nodiscard]] Instant native_stacks_allowed_from() const {
        return firm_work_at_ + kHungAfter;
    }
    // Whether it is time to read the ranks' stacks, to find out if their CPU time is real work or only spinning. The
    // node that watches the job for hangs (the witness) asks this.
    [[nodiscard]] bool needs_inspection(Instant now) const;

private:
    [[nodiscard]] RankWork& rank(int local_rank);
    void note_firm_work(Instant now);

    std::map<int, RankWork> ranks_;  // The key is the local rank.
    std::optional<Lead> lead_;
    // When a rank last showed work that was certain without a native stack trace.
    Instant firm_work_at_;
    Instant next_native_stacks_at_{};
    Duration native_stacks_interval_ = kHungAfter;
};

}  // namespace ddl::core
