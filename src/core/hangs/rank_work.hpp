// Knows when one rank has last worked, from readings of its processes' counters.
//
// NodeWork has one of these for each worker. A rank works if it uses 3 % of a core, moves 10 kB/s through files or to
// servers, or keeps exchanging data with other ranks. Printing is no work, and neither is the CPU time of a thread that
// spins in a wait. Only a stack tells such a thread from one that computes, so this class keeps the threads' CPU times
// until an inspection explains them. It does no I/O.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "core/hangs/rank_wait.hpp"

namespace ddl::core {

struct ConnectionCounter {
    std::int64_t bytes = 0;
    bool is_to_a_rank = false;
};

// The counters cover the worker and its descendants, since their start.
struct RankCounters {
    Duration cpu_time{};
    std::int64_t read_bytes = 0;
    std::int64_t fetched_bytes = 0;  // from storage, also for mapped files
    std::int64_t written_bytes = 0;
    std::int64_t write_calls = 0;
    std::int64_t printed_bytes = 0;                                         // as far as they can be counted
    std::optional<std::map<std::string, ConnectionCounter>> connections{};  // by socket; unset if they were not read
    // The next two cover only the processes that might spin in a wait. A main thread has its process's id.
    std::map<int, Duration> thread_times{};
    std::map<int, wire::Frames> python_main_stacks{};
};

// kPresumedCpu is the CPU time of threads that were computing at the last inspection, however long ago that was.
enum class WorkSign : std::uint8_t { kNone, kPresumedCpu, kCpuOrFiles, kConnections };

[[nodiscard]] constexpr bool needs_no_stack(WorkSign sign) {
    return sign == WorkSign::kCpuOrFiles || sign == WorkSign::kConnections;
}

class RankWork {
public:
    explicit RankWork(Instant worked_at) : worked_at_(worked_at) {
    }

    void note_work(Instant now);  // for signs that need no counters, such as steps
    // Returns the best sign of work since the previous reading.
    WorkSign on_counters(RankCounters counters, Instant now);
    void forget_counters();  // The next reading will not follow soon.
    void on_inspection(RankWait wait);

    [[nodiscard]] bool has_counters() const {
        return counters_.has_value();
    }
    [[nodiscard]] std::set<int> busy_threads() const;  // since the last certain work
    // The rank was busy at its last inspection, and has used no CPU since `since`.
    [[nodiscard]] bool has_gone_idle(Instant since) const;
    [[nodiscard]] wire::Activity activity(Instant now) const;

private:
    // The time between two readings in which the rank has used a CPU, but perhaps only to spin.
    struct Interval {
        Instant end{};
        Duration needed{};   // for the interval to count as work
        Duration certain{};  // that cannot be a spin
        std::map<int, Duration> thread_times{};
    };

    [[nodiscard]] bool has_moved_files(const RankCounters& counters, Duration length) const;
    [[nodiscard]] bool has_moved_connections(const RankCounters& counters, Duration length);
    [[nodiscard]] Interval cpu_interval(const RankCounters& counters, Instant now);
    [[nodiscard]] bool is_work(const Interval& interval) const;
    [[nodiscard]] bool may_be_work(const Interval& interval) const;
    void settle(const Interval& interval);

    Instant worked_at_;
    Instant busy_at_{};  // the end of the last interval that was dropped without an explanation
    std::optional<RankCounters> counters_;
    Instant read_at_{};
    bool was_exchanging_ = false;     // with other ranks, in the previous interval
    std::deque<Interval> intervals_;  // since worked_at_
    RankWait wait_;
    bool was_busy_when_inspected_ = false;
    Instant cpu_used_at_{};  // for whatever purpose
};

}  // namespace ddl::core
