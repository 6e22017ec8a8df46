#include "run/live/rank_reports.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "core/agent/last_words.hpp"
#include "core/stacks/threads.hpp"
#include "os/by_argument.hpp"
#include "os/clock.hpp"
#include "os/wall_clock.hpp"
#include "run/workers/last_output.hpp"
#include "run/workers/secret_filter.hpp"
#include "wire/progress.hpp"

namespace ddl::run {
namespace {

// Returns the time since the last change of the file that process `pid` has open as `fd`. A file server may hang, so
// none is contacted: the /proc link needs no path lookup on the server, and cached attributes are used.
Duration time_since_write(int pid, int fd) {
    const std::string path = "/proc/" + std::to_string(pid) + "/fd/" + std::to_string(fd);
    struct statx info {};
    if (::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_MTIME, &info) != 0) {
        return Duration::max();
    }
    const Duration written = std::chrono::seconds(info.stx_mtime.tv_sec) + Duration(info.stx_mtime.tv_nsec);
    return std::max<Duration>(os::wall_now().time_since_epoch() - written, Duration::zero());
}

}  // namespace

void RankReports::complete(Ranks ranks, const control::ReportRanks& order, std::function<void(Ranks)> done) {
    const auto& [window, stack_bytes, inspects, checks_pace] = order;
    if (inspects) {
        work_.inspect([this, ranks = std::move(ranks), done = std::move(done)] { complete(ranks, {}, done); });
        return;
    }
    if (window > Duration::zero()) {
        work_.sample(*window, stack_bytes > 0);  // Only a client's last request fetches the stacks.
    }
    std::vector<TraceTarget> targets;
    for (wire::RankStatus& rank : ranks) {
        if (rank.state == wire::RankState::kRunning) {
            look_at(rank);
            rank.activity = work_.activity(rank.local_rank, window > Duration::zero());
            if (rank.activity && progress_.is_past_first_steps()) {
                rank.activity->has_steps = true;
            }
            if (rank.activity && rank.activity->wait != wire::WaitKind::kUnknown) {
                rank.activity->error = error_before_pause(rank, rank.activity->idle_for);
            }
            if (window) {
                measure(rank);
            }
            targets.push_back({rank.local_rank, rank.rank, rank.pid});
        }
    }
    if (window > Duration::zero() && !targets.empty()) {
        sample(ranks, *window, stack_bytes);
    }
    if (stack_bytes == 0 || window > Duration::zero() || targets.empty()) {
        done(std::move(ranks));
        return;
    }
    if (!tracer_) {
        tracer_ = std::make_unique<Tracer>(
            children_, channel_, reader_, Tracer::Scope::kWorkers, [this](const core::AgentEvent& event) {
                traced(core::one_thread_per_rank(std::get<core::WorkersHung>(event).traces));
            });
    }
    waiting_.push_back({std::move(ranks), stack_bytes, std::move(done)});
    tracer_->take(targets, {});
}

void RankReports::look_at(wire::RankStatus& rank) const {
    rank.state = os::is_stopped(rank.pid) ? wire::RankState::kStopped : wire::RankState::kRunning;
    const SeenOutput seen = pump_.seen_output(rank.local_rank);
    rank.stdout_seen = seen.has_stdout;
    rank.silent_for = os::now() - seen.last;
    for (const int fd : seen.own_files) {
        rank.silent_for = std::min(*rank.silent_for, time_since_write(rank.pid, fd));
    }
    const wire::ProgressPage* const page = channel_.page(rank.local_rank);
    if (page == nullptr) {
        return;
    }
    const wire::Progress progress = wire::read_progress(*page);
    for (const wire::OpenSection& section : progress.open) {
        if (section.thread != progress.open.front().thread) {
            break;
        }
        const std::uint64_t now = page_clock();
        rank.section.append(rank.section.empty() ? "" : "/").append(section.name);
        rank.section_for = std::chrono::milliseconds(now - std::min(now, section.since));
    }
    if (const std::uint64_t asked = page->steps.asked; asked != 0) {
        rank.step = static_cast<std::int64_t>(asked - 1);
    }
    if (page->open[0] != 0) {
        rank.heartbeats = static_cast<std::int64_t>(page->sections[0].count + 1);
    }
    if (const std::uint64_t stalled = page->snapshot.stalled; stalled != 0) {
        rank.snapshot_stall = std::chrono::microseconds(std::min<std::uint64_t>(stalled, INT64_MAX / 1000));
    }
}

// Returns the error that has ended the rank's main thread, or whose traceback it has printed at the end of its work.
std::string RankReports::error_before_pause(const wire::RankStatus& rank, Duration idle_for) {
    constexpr Duration kCleanUpTime = std::chrono::seconds(30);
    constexpr std::size_t kMaxColumns = 200;
    const std::optional<Instant> printed_at = pump_.last_traceback_at(rank.local_rank);
    core::LastWords words;
    if (const std::optional<UncaughtError> error = channel_.uncaught_error(os::program_behind_tools(rank.pid))) {
        words = core::last_words(error->text, {});
    } else if (printed_at && os::now() - *printed_at < idle_for + kCleanUpTime) {
        const LastOutput last = last_output_of(pump_.look(rank.local_rank, ""), Fate::kIsStopped, os::now());
        words = core::last_words("", last.stdout_tail);
        words = words.kind == core::Words::kNoError ? core::last_words("", last.stderr_tail) : words;
    }
    return words.kind == core::Words::kNoError ? ""
                                               : cut_to_columns(without_node_secrets(plan_, words.error), kMaxColumns);
}

void RankReports::measure(wire::RankStatus& rank) {
    rank.usage = usage_.measure(rank.pid);
    if (const wire::ProgressPage* const page = channel_.page(rank.local_rank)) {
        rank.sections = wire::read_section_times(*page, page_clock());
        rank.steps_per_second = wire::read_steps_per_second(*page, page_clock());
    }
    if (!rank.steps_per_second) {
        rank.steps_per_second = progress_.steps_per_second(rank.local_rank);
    }
}

void RankReports::sample(Ranks& ranks, Duration window, std::size_t stack_bytes) {
    std::vector<pid_t> programs;
    for (wire::RankStatus& rank : ranks) {
        if (rank.is_alive()) {
            programs.push_back(os::program_behind_tools(rank.pid));
            rank.profile = sampler_.profile(programs.back(), window, stack_bytes);
        }
    }
    // Keep sampling unless this request fetches the stacks, which a client does only in its last request.
    if (stack_bytes == 0) {
        sampler_.watch(std::move(programs), false, reader_.sampler_socket());
        sampler_.sample(window);
    }
}

void RankReports::traced(const std::vector<wire::Trace>& traces) {
    for (Waiting& one : std::exchange(waiting_, {})) {
        for (wire::RankStatus& rank : one.ranks) {
            for (const wire::Trace& trace : traces) {
                if (std::binary_search(trace.ranks.begin(), trace.ranks.end(), rank.rank)) {
                    rank.stack = trace.stack;
                    drop_outer_frames(rank.stack.frames, one.stack_bytes);
                }
            }
        }
        one.done(std::move(one.ranks));
    }
}

}  // namespace ddl::run
