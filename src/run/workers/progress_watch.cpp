#include "run/workers/progress_watch.hpp"

#include <algorithm>
#include <ctime>
#include <utility>

#include "core/deadline.hpp"
#include "os/clock.hpp"
#include "os/process.hpp"

namespace ddl::run {

std::uint64_t page_clock() {
    timespec time{};
    ::clock_gettime(CLOCK_MONOTONIC, &time);
    return static_cast<std::uint64_t>(time.tv_sec) * 1000 + static_cast<std::uint64_t>(time.tv_nsec) / 1'000'000;
}

ProgressWatch::ProgressWatch(WorkerChannel& channel, Sink sink) : channel_(channel), sink_(std::move(sink)) {
}

void ProgressWatch::begin_round() {
    counts_from_ = page_clock();
    named_.clear();
}

void ProgressWatch::set_paused(bool paused) {
    paused_ = paused;
    counts_from_ = page_clock();
    look_at_ = paused ? std::nullopt : std::optional(os::now());
}

void ProgressWatch::tick() {
    if (paused_) {
        return;
    }
    const std::uint64_t now = page_clock();
    if (look_at_ && os::now() - *look_at_ > core::kSuspension) {
        counts_from_ = now;
    }
    std::optional<Duration> again;
    std::vector<core::Hung> hung;
    for (const SharedPage& shared : channel_.pages()) {
        const bool stopped = os::is_stopped(shared.pid);
        core::Look look = core::look_at(wire::read_progress(*shared.page), stopped, now, counts_from_);
        if (look.again) {
            again = again ? std::min(*again, *look.again) : *look.again;
        }
        if (look.overdue && named_.insert(shared.local_rank).second) {
            if (look.overdue->thread != 0) {
                shared.page->thread = look.overdue->thread;
            }
            hung.push_back(
                {shared.local_rank, std::move(look.overdue->what), look.overdue->ago, stopped, look.overdue->limit});
        }
    }
    look_at_ = again ? std::optional(os::now() + *again) : std::nullopt;
    if (!hung.empty()) {
        sink_(std::move(hung));
    }
}

}  // namespace ddl::run
