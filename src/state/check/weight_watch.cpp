#include "state/check/weight_watch.hpp"

#include <algorithm>
#include <utility>

#include "worker/nccl/result_watch.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

// The pause between two looks is this many times the cost of one, within the two limits.
constexpr int kPausePerLookCost = 2000;
constexpr std::chrono::seconds kShortestLookPause(10);
constexpr std::chrono::seconds kLongestLookPause(30);
// The step of a look lies this far ahead, so that all ranks hear of it in time.
constexpr std::chrono::milliseconds kLookNotice(250);
// If the steps have become so slow that the look has not come by then, the next step takes it.
constexpr std::chrono::seconds kLongestLookDelay(5);
// A look may meet a GPU in the middle of an update. So only this many suspicions in a row are worth a wait for the GPU.
constexpr std::uint64_t kSuspicionsBeforeWait = 2;

}  // namespace

WeightWatch::WeightWatch(std::shared_ptr<WeightJudge> judge, const wire::SnapshotId& resumed, Exchange exchange,
                         int world_size)
    : judge_(std::move(judge)),
      was_nan_asked_for_(resumed.has(wire::SnapshotId::kNotFinite)),
      world_size_(world_size),
      exchange_(std::move(exchange)),
      step_(resumed.step),
      thread_(worker::start_quiet_thread([this] { run(); })) {
}

WeightWatch::~WeightWatch() {
    {
        const std::lock_guard lock(mutex_);
        is_closing_ = true;
    }
    changed_.notify_all();
    exchange_.interrupt();
    thread_.join();
    exchange_.retire();
}

bool WeightWatch::on_step(std::uint64_t step) {
    step_.store(step, std::memory_order_relaxed);
    if (step < look_step_.load(std::memory_order_relaxed)) {
        return false;
    }
    look_began_ = Clock::now();
    return true;
}

void WeightWatch::read(WeightOccasion occasion, std::span<const WatchedTensor> tensors, bool is_comparable) {
    using Depth = WeightReader::Depth;
    // The weights of lazy modules are first seen after the start.
    const bool has_diverged = reader_.note_initial(tensors) && !was_nan_asked_for_;
    if (has_diverged) {
        reader_.forget_nan();
    }
    if (occasion == WeightOccasion::kStart) {
        if (has_diverged) {
            judge_->distrust_resumed();
        }
        return;
    }
    has_ended_ = has_ended_ || occasion == WeightOccasion::kEnd;
    const bool is_snapshot = occasion == WeightOccasion::kSnapshot;
    const Depth between = occasion == WeightOccasion::kLook && !must_wait_ ? Depth::kWithoutWaiting : Depth::kSamples;
    WeightReading reading =
        reader_.read(is_snapshot ? snapshot_step_ : step_.load(), tensors, is_snapshot ? Depth::kSnapshot : between);
    reading.is_comparable = reading.is_comparable && is_comparable;
    // After an aborted collective, the memory holds no meaningful values.
    if (!worker::ResultWatch()->may_save()) {
        reading = {};
    }
    if (is_snapshot) {
        judge_->expect(std::move(reading));
    } else if (occasion == WeightOccasion::kEnd) {
        judge_->judge_alone(reading);
    } else {
        const std::lock_guard lock(mutex_);
        look_step_ = kNoLook;
        look_ = std::move(reading);
        look_cost_ = Clock::now() - look_began_;
        changed_.notify_all();
    }
}

// This is the watch's thread. If it loses the store, the copier does too, and warns the user.
void WeightWatch::run() try {
    worker::yield_to_training();
    for (std::uint64_t lead = 0, suspicions = 0;;) {
        if (suspicions == 0) {
            const std::uint64_t first_step = step_;
            std::unique_lock lock(mutex_);
            // A large job looks less often, because each rank sends requests to the store for a look.
            const Clock::duration pause = std::clamp<Clock::duration>(
                std::max<Clock::duration>(kPausePerLookCost * look_cost_, std::chrono::milliseconds(world_size_)),
                kShortestLookPause, kLongestLookPause);
            if (changed_.wait_for(lock, pause, [this] { return is_closing_; })) {
                return;
            }
            lead = (std::max(step_.load(), first_step) - first_step) / static_cast<std::uint64_t>(pause / kLookNotice);
        }
        const std::optional<WeightReading> look = await_look(lead);
        if (!look) {
            return;
        }
        const bool is_suspicion = judge_->judge_look(*look, exchange_);
        suspicions = exchange_.greatest({is_suspicion}).front() != 0 ? suspicions + 1 : 0;
        must_wait_ = suspicions >= kSuspicionsBeforeWait;
    }
} catch (const std::exception&) {
    exchange_.leave();
}

// Orders a look `lead` steps after the next step of the furthest rank. Returns nullopt if the watch is closed first.
std::optional<WeightReading> WeightWatch::await_look(std::uint64_t lead) {
    const Exchange::Values greatest = exchange_.greatest({step_, lead});
    const auto has_come = [this] {
        return look_ || is_closing_;
    };
    std::unique_lock lock(mutex_);
    look_step_ = greatest.front() + 1 + greatest.back();
    if (!changed_.wait_for(lock, kLongestLookDelay, has_come)) {
        look_step_ = greatest.front() + 1;
        changed_.wait(lock, has_come);
    }
    return std::exchange(look_, std::nullopt);
}

}  // namespace ddl::state
