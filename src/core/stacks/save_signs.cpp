#include "core/stacks/save_signs.hpp"

#include <algorithm>
#include <utility>

#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

constexpr Duration kStillInCollective = std::chrono::milliseconds(900);
// A wait for a GPU looks the same whether an NCCL kernel blocks it or a checkpoint is being copied. But a copy ends, so
// a wait that lasts this long is taken to be a wait for a peer.
constexpr Duration kStillAtGpu = std::chrono::seconds(5);
// Writing more than this counts as a sign of saving. Warnings and progress bars write less.
constexpr std::int64_t kLogBytes = std::int64_t{64} * 1024;
constexpr std::int64_t kNoiseBytes = std::int64_t{1024} * 1024;

bool is_helper_process(const wire::Frames& main) {
    return std::ranges::any_of(main, [](const wire::Frame& frame) {
        return is_of_a_helper(frame) && (frame.function == "main" || frame.function == "_worker_loop");
    });
}

bool has_written(const ProcessSample& first, const ProcessSample& last) {
    return last.written_bytes - first.written_bytes > kLogBytes;
}

bool has_moved(const ProcessSample& first, const ProcessSample& last) {
    return has_written(first, last) || last.resident_bytes - first.resident_bytes > kNoiseBytes ||
           first.threads.empty() || last.threads.empty() || first.threads.front() != last.threads.front();
}

bool waits_for_peer(const ProcessSample& first, const ProcessSample& last, Duration still) {
    if (still < kStillInCollective || !std::all_of(last.threads.begin() + 1, last.threads.end(), is_harmless_thread)) {
        return false;
    }
    const wire::Frames& main = last.threads.front();
    const Wait wait = wait_in(main);
    const bool is_at_device = wait != Wait::kNone && bare_function(main.front()) == "synchronize";
    if (wait == Wait::kForOthers && !is_at_device) {
        return true;
    }
    // NCCL's collectives return at once. The process then spins inside CUDA, in whichever call needs their result.
    if (last.has_nccl) {
        return still >= kStillAtGpu && (wait != Wait::kNone || (first.is_running && last.is_running));
    }
    constexpr int kIdleShare = 20;
    return wait == Wait::kInBackward && !last.is_running && last.cpu_time - first.cpu_time < still / kIdleShare;
}

// Whether Python's shutdown is joining threads that wait on queues, which the main thread will never fill again.
bool is_stuck_in_exit(const ProcessSample& sample) {
    const auto joins_threads = [](const wire::Frame& frame) {
        return frame.file == "threading.py" && frame.function == "_shutdown";
    };
    const auto waits_at_queue = [](const wire::Frames& frames) {
        return frames.size() > 1 && frames[0].file == "threading.py" && frames[1].file == "queue.py";
    };
    const auto is_idle = [&waits_at_queue](const wire::Frames& frames) {
        return waits_at_queue(frames) || is_harmless_thread(frames);
    };
    return std::ranges::any_of(sample.threads, waits_at_queue) &&
           std::ranges::any_of(sample.threads.front(), joins_threads) &&
           std::all_of(sample.threads.begin() + 1, sample.threads.end(), is_idle);
}

}  // namespace

Activity SaveSigns::next(const ProcessSample& sample, Instant now) {
    const bool writes = !std::exchange(has_sample_, true) || has_written(first_, sample);
    if (has_moved(first_, sample) || is_stuck_in_exit(first_) != is_stuck_in_exit(sample)) {
        first_ = sample;
        since_ = now;
    }
    if (sample.is_suspended || (sample.was_spared && !writes)) {
        return Activity::kWaits;
    }
    if (sample.is_wrapper || (!sample.threads.empty() && is_helper_process(sample.threads.front()))) {
        return Activity::kHelps;
    }
    if (now - since_ >= kStillInCollective && is_stuck_in_exit(sample)) {
        return Activity::kWaits;
    }
    return waits_for_peer(first_, sample, now - since_) ? Activity::kWaits : Activity::kMaySave;
}

}  // namespace ddl::core
