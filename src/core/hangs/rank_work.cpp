#include "core/hangs/rank_work.hpp"

#include <algorithm>
#include <utility>

#include "core/hangs/collective_counts.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

// A rank counts as working above either of these rates. An experiment tracker in the background uses only about a fifth
// as much.
constexpr int kWorkingCpuPercent = 3;
constexpr double kWorkingBytesPerSecond = 10'000;
// Traffic between ranks counts as work above this rate. It must exceed the keep-alives of NCCL's diagnostic service
// (RAS), which take 120 bytes a second on each connection.
constexpr double kExchangingBytesPerSecond = 300;
constexpr Duration kCpuClockError = std::chrono::milliseconds(30);  // The kernel counts in steps of 10 ms.
constexpr std::size_t kMaxIntervals = 24;
// The kernel does not count reads from /proc separately, but such a read returns a page at most, and mostly far less.
constexpr std::int64_t kPageBytes = 4096;
constexpr std::uint32_t kSegmentsPerCollective = 3;  // Gloo's smallest collective takes so many in each direction.
// This is less than kHungAfter, so that the last reading before a hang's first warning has seen the silence.
constexpr Duration kSilentInAHang = std::chrono::seconds(40);

bool exceeds(std::int64_t bytes, double bytes_per_second, Duration length) {
    return static_cast<double>(bytes) > bytes_per_second * seconds(length);
}

// Returns how many reads between two readings were shorter than a page, at the least. They are taken for a monitor's.
std::int64_t short_reads(const RankCounters& before, const RankCounters& after) {
    const std::int64_t pages = std::max<std::int64_t>(after.read_bytes - before.read_bytes, 0) / kPageBytes;
    return std::max<std::int64_t>(after.read_calls - before.read_calls - pages, 0);
}

// Whether a connection has carried a collective between two readings. A heartbeat takes up to two segments each way in
// each period, and its period is at least as long as the silence that was seen. A collective is a burst of more than
// that. RAS adds bursts to its heartbeats whenever it is asked, but its connections are never silent for over a second.
bool has_carried_collective(const ConnectionCounter& before, const ConnectionCounter& after, Duration length) {
    if (after.has_outside_peer || before.silent_for < std::chrono::milliseconds(1500)) {
        return false;
    }
    const std::int64_t sent = std::int64_t{after.sent_segments} - before.sent_segments;
    const std::int64_t received = std::int64_t{after.received_segments} - before.received_segments;
    const std::int64_t heartbeats = length < before.silent_for ? 0 : length / before.silent_for + 1;
    return std::min(sent, received) > 0 && std::max(sent, received) >= kSegmentsPerCollective &&
           sent + received > 4 * heartbeats;
}

}  // namespace

void RankWork::note_work(Instant now) {
    worked_at_ = std::max(worked_at_, now);
    intervals_.clear();
    wait_ = {};
    was_busy_when_inspected_ = false;
}

void RankWork::forget_counters() {
    counters_.reset();
    was_exchanging_ = false;
}

WorkSign RankWork::on_counters(RankCounters counters, Instant now) {
    WorkSign sign = WorkSign::kNone;
    note_output(counters.output_mark, now);
    if (counters_) {
        const bool has_traffic = has_moved_connections(counters, now - read_at_);
        const Interval interval = cpu_interval(counters, now);
        if (interval.certain >= interval.needed || has_moved_files(counters, now - read_at_)) {
            sign = WorkSign::kCpuOrFiles;
        } else if (has_traffic || (counters.waits_for_files && counters_->waits_for_files)) {
            sign = WorkSign::kTransfers;
        } else if (counters.cpu_time - counters_->cpu_time >= interval.needed) {
            cpu_used_at_ = now;
            intervals_.push_back(interval);
            sign = is_work(interval) ? WorkSign::kPresumedCpu : WorkSign::kNone;
        }
    }
    if (needs_no_stack(sign)) {
        note_work(now);
    } else if (intervals_.size() > kMaxIntervals) {
        settle(intervals_.front());
        intervals_.pop_front();
    }
    counters_ = std::move(counters);
    read_at_ = now;
    return sign;
}

void RankWork::note_output(const std::string& mark, Instant now) {
    constexpr std::size_t kMaxMarks = 64;
    if (recent_output_marks_.size() > kMaxMarks) {
        recent_output_marks_.clear();
    }
    output_changed_at_ = recent_output_marks_.insert(mark).second ? now : output_changed_at_;
}

// Whether the rank has completed more collectives than a program's start needs. The totals of its connections tell
// that afterwards, so a job that works need not be watched for it. Heartbeats go on during a hang, so only a
// connection that has fallen silent counts.
bool RankWork::has_made_steps() const {
    const auto has_carried_steps = [](const auto& socket) {
        const ConnectionCounter& one = socket.second;
        return one.is_to_a_rank && !one.has_outside_peer && one.silent_for >= kSilentInAHang &&
               std::min(one.sent_segments, one.received_segments) >= kSegmentsPerCollective * kFirstCollectives;
    };
    return has_ever_moved_ ||
           (counters_ && counters_->connections && std::ranges::any_of(*counters_->connections, has_carried_steps));
}

// Whether the rank has read or written enough file data to count as working. Printed output must not count, but output
// to a terminal or to another program's pipe cannot be measured. So 256 bytes of each write call are assumed to be
// output. Likewise, a page of each read may come from /proc, and a monitor such as `ps` writes out what it has read.
bool RankWork::has_moved_files(const RankCounters& counters, Duration length) const {
    constexpr std::int64_t kLineBytes = 256;
    constexpr std::int64_t kReportBytesPerRead = 100;
    const auto added = [&](std::int64_t RankCounters::*counter) {
        return std::max<std::int64_t>(counters.*counter - (*counters_).*counter, 0);
    };
    const std::int64_t printed =
        std::max(added(&RankCounters::printed_bytes), kLineBytes * added(&RankCounters::write_calls)) +
        kReportBytesPerRead * short_reads(*counters_, counters);
    const std::int64_t written = std::max<std::int64_t>(added(&RankCounters::written_bytes) - printed, 0);
    const std::int64_t read = std::max(added(&RankCounters::read_bytes) - kPageBytes * added(&RankCounters::read_calls),
                                       added(&RankCounters::fetched_bytes));
    return exceeds(read + written, kWorkingBytesPerSecond, length);
}

// Whether the rank's network traffic counts as work. Traffic between ranks must be a collective or last for two
// intervals, because ddlaunch's own query to NCCL's diagnostic service (RAS) causes a short burst between the ranks
// too.
bool RankWork::has_moved_connections(const RankCounters& counters, Duration length) {
    if (!counters.connections || !counters_->connections) {
        was_exchanging_ = false;
        return false;
    }
    std::int64_t with_servers = 0;
    bool is_exchanging = false;
    bool has_collective = false;
    for (const auto& [socket, connection] : *counters.connections) {
        const ConnectionCounter& before = (*counters_->connections)[socket];
        const std::int64_t bytes = connection.bytes - before.bytes;
        if (connection.is_to_a_rank) {
            has_collective = has_collective || has_carried_collective(before, connection, length);
            is_exchanging = is_exchanging || exceeds(bytes, kExchangingBytesPerSecond, length);
        } else {
            with_servers += bytes;
        }
    }
    const bool keeps_exchanging = std::exchange(was_exchanging_, is_exchanging) && is_exchanging;
    return has_collective || keeps_exchanging || exceeds(with_servers, kWorkingBytesPerSecond, length);
}

// Splits the CPU time since the last reading into certain work and each thread's doubtful time. Python's main thread is
// judged at once: it has computed if its stack has changed, and has only waited if both stacks show a known wait. The
// time that a monitor may have spent on its short reads raises the threshold, by 7 % of a core at most.
RankWork::Interval RankWork::cpu_interval(const RankCounters& counters, Instant now) {
    const Duration length = now - read_at_;
    const Duration monitoring =
        std::min<Duration>(short_reads(*counters_, counters) * std::chrono::microseconds(200), length * 7 / 100);
    Interval interval{now, std::max(length * kWorkingCpuPercent / 100, kCpuClockError) + monitoring,
                      counters.cpu_time - counters_->cpu_time};
    for (const auto& [thread, time] : counters.thread_times) {
        const auto before = counters_->thread_times.find(thread);
        if (before != counters_->thread_times.end() && time > before->second) {
            interval.thread_times[thread] = time - before->second;
            interval.certain -= time - before->second;
        }
    }
    for (const auto& [thread, stack] : counters.python_main_stacks) {
        const auto before = counters_->python_main_stacks.find(thread);
        if (before == counters_->python_main_stacks.end() || !interval.thread_times.contains(thread)) {
            continue;
        }
        const bool waits = wait_in(stack) == Wait::kForOthers;
        if (waits && wait_in(before->second) == Wait::kForOthers) {
            interval.thread_times.erase(thread);
        } else if (stack != before->second) {
            interval.certain += interval.thread_times.extract(thread).mapped();
        }
    }
    return interval;
}

bool RankWork::is_work(const Interval& interval) const {
    Duration time = interval.certain;
    for (const auto& [thread, used] : interval.thread_times) {
        time += wait_.computing_threads.contains(thread) ? used : Duration::zero();
    }
    return time >= interval.needed;
}

bool RankWork::may_be_work(const Interval& interval) const {
    Duration time = interval.certain;
    for (const auto& [thread, used] : interval.thread_times) {
        time += wait_.waiting_threads.contains(thread) ? Duration::zero() : used;
    }
    return time >= interval.needed;
}

void RankWork::settle(const Interval& interval) {
    if (is_work(interval)) {
        worked_at_ = std::max(worked_at_, interval.end);
    } else if (may_be_work(interval)) {
        busy_at_ = std::max(busy_at_, interval.end);
    }
}

// Records a new classification of the rank's threads. Intervals that counted as work under the old one remain work,
// because a thread that waits now may have computed until a moment ago.
void RankWork::on_inspection(RankWait wait) {
    for (const Interval& interval : intervals_) {
        worked_at_ = is_work(interval) ? std::max(worked_at_, interval.end) : worked_at_;
    }
    worked_at_ = wait_.has_moved ? std::max(worked_at_, read_at_) : worked_at_;
    wait_ = std::move(wait);
    has_ever_moved_ = has_ever_moved_ || wait_.has_moved;
    was_busy_when_inspected_ = cpu_used_at_ == read_at_;
}

std::set<int> RankWork::busy_threads() const {
    std::set<int> threads;
    for (const Interval& interval : intervals_) {
        for (const auto& [thread, used] : interval.thread_times) {
            threads.insert(thread);
        }
    }
    return threads;
}

bool RankWork::has_gone_idle(Instant since) const {
    return was_busy_when_inspected_ && cpu_used_at_ <= since;
}

wire::Activity RankWork::activity(Instant now) const {
    // A rank that was seen to complete a collective counts as working until the next inspection.
    Instant worked_at = wait_.has_moved ? now : worked_at_;
    Instant busy_at = busy_at_;
    for (const Interval& interval : intervals_) {
        worked_at = is_work(interval) ? std::max(worked_at, interval.end) : worked_at;
        busy_at = may_be_work(interval) ? std::max(busy_at, interval.end) : busy_at;
    }
    return {.since_work = now - worked_at,
            .idle_for = now - std::max(worked_at, busy_at),
            .wait = wait_.kind,
            .only_ranks_can_end = wait_.only_ranks_can_end,
            .spins = counters_ && cpu_used_at_ == read_at_,
            .place = wait_.place,
            .has_steps = has_made_steps(),
            .same_output_for = now - output_changed_at_,
            .threads = wait_.threads,
            .open_wait = wait_.open_wait,
            .peers_hash = wait_.peers_hash};
}

}  // namespace ddl::core
