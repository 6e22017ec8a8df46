// Determines when one rank last did work, from readings of its processes' counters.
//
// NodeWork has one instance for each worker. A rank works if it uses 3 % of a core, moves 10 kB/s through files or to
// servers, keeps getting answers from a file system, or completes collectives. Printing and reading /proc do not count
// as work, and neither does the CPU time of a thread that spins in a wait. Only a stack trace can tell spinning from
// computing, so this class keeps each thread's CPU time until an inspection has classified the thread. It does no I/O.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/hangs/rank_wait.hpp"

namespace ddl::core {

struct ConnectionCounter {
    std::int64_t bytes = 0;
    bool is_to_a_rank = false;
    // The TCP segments with data that the connection has carried, and the time since the last of them.
    std::uint32_t sent_segments = 0;
    std::uint32_t received_segments = 0;
    Duration silent_for{};
    // Whether the peer is known to be no rank of the job, although its port looks like a rank's.
    bool has_outside_peer = false;
};

// The counters cover the worker and its descendants, since their start.
struct RankCounters {
    Duration cpu_time{};
    std::int64_t read_bytes = 0;
    std::int64_t read_calls = 0;
    // The bytes read from storage devices, including those of memory-mapped files.
    std::int64_t fetched_bytes = 0;
    std::int64_t written_bytes = 0;
    std::int64_t write_calls = 0;
    // The bytes written to stdout and stderr, as far as they can be counted.
    std::int64_t printed_bytes = 0;
    // A text that changes when the rank prints another line than before.
    std::string output_mark{};
    // Whether a thread that has run since the previous reading now waits for a file system.
    bool waits_for_files = false;
    // The traffic of each socket. It is unset if the sockets were not read.
    std::optional<std::map<std::string, ConnectionCounter>> connections{};
    // The CPU time of each thread and the Python stack of each main thread, by thread id. A main thread's id is its
    // process's pid. Both maps cover only the processes that might spin in a wait.
    std::map<int, Duration> thread_times{};
    std::map<int, wire::Frames> python_main_stacks{};
};

// The kinds of evidence that a rank works. kPresumedCpu is CPU time of threads that were computing at the last
// inspection of their stacks, however long ago that was. kTransfers is traffic on connections or with a file server.
enum class WorkSign : std::uint8_t { kNone, kPresumedCpu, kCpuOrFiles, kTransfers };

[[nodiscard]] constexpr bool needs_no_stack(WorkSign sign) {
    return sign == WorkSign::kCpuOrFiles || sign == WorkSign::kTransfers;
}

class RankWork {
public:
    explicit RankWork(Instant worked_at) : worked_at_(worked_at), output_changed_at_(worked_at) {
    }

    // Records work that is known without the counters, such as a training step.
    void note_work(Instant now);
    // Returns the best sign of work since the previous reading.
    WorkSign on_counters(RankCounters counters, Instant now);
    // Discards the last reading. Call it when the next reading will not follow soon.
    void forget_counters();
    void on_inspection(RankWait wait);

    [[nodiscard]] bool has_counters() const {
        return counters_.has_value();
    }
    // Returns the threads that have used CPU time since the rank last certainly worked.
    [[nodiscard]] std::set<int> busy_threads() const;
    // Whether the rank was using a CPU at its last inspection, but has used none since `since`.
    [[nodiscard]] bool has_gone_idle(Instant since) const;
    [[nodiscard]] wire::Activity activity(Instant now) const;

private:
    // An interval between two readings in which the rank has used CPU time, but perhaps only by spinning in a wait.
    struct Interval {
        Instant end{};
        Duration needed{};   // The CPU time from which the interval counts as work.
        Duration certain{};  // The part of the used CPU time that cannot have been spinning.
        std::map<int, Duration> thread_times{};
    };

    void note_output(const std::string& mark, Instant now);
    [[nodiscard]] bool has_made_steps() const;
    [[nodiscard]] bool has_moved_files(const RankCounters& counters, Duration length) const;
    [[nodiscard]] bool has_moved_connections(const RankCounters& counters, Duration length);
    [[nodiscard]] Interval cpu_interval(const RankCounters& counters, Instant now);
    [[nodiscard]] bool is_work(const Interval& interval) const;
    [[nodiscard]] bool may_be_work(const Interval& interval) const;
    void settle(const Interval& interval);

    Instant worked_at_;
    Instant output_changed_at_;
    std::set<std::string> recent_output_marks_;
    // Whether an inspection has seen the rank complete a collective.
    bool has_ever_moved_ = false;
    // The end of the last interval that was discarded before it was known whether its CPU time was work.
    Instant busy_at_{};
    std::optional<RankCounters> counters_;
    Instant read_at_{};
    // Whether the rank exchanged data with other ranks in the previous interval.
    bool was_exchanging_ = false;
    // The intervals with doubtful CPU time since `worked_at_`, the oldest first.
    std::deque<Interval> intervals_;
    RankWait wait_;
    bool was_busy_when_inspected_ = false;
    // When the rank last used doubtful CPU time, which may have been either work or spinning.
    Instant cpu_used_at_{};
};

}  // namespace ddl::core
