// Watches a training's weights: they must stay finite, and replicas must stay equal. README.md explains the checks.
//
// OpenTraining owns the WeightWatch, and calls it from the training thread. The watch's own thread agrees with the
// other ranks on the step of the next *look*, which is a reading between snapshots, and has the WeightJudge judge it.
// So the training thread never waits for another rank, and a step without a look costs it two atomic operations.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <thread>

#include "state/check/weight_judge.hpp"

namespace ddl::state {

// The occasions on which the weights are read. They correspond to ddl_weights_occasion in the C interface.
enum class WeightOccasion : std::uint8_t { kStart, kLook, kSnapshot, kEnd };

class WeightWatch {
public:
    WeightWatch(std::shared_ptr<WeightJudge> judge, const wire::SnapshotId& resumed, Exchange exchange, int world_size);
    WeightWatch(const WeightWatch&) = delete;
    WeightWatch& operator=(const WeightWatch&) = delete;
    ~WeightWatch();

    // Reports that `step` steps are done. If it returns true, the caller must call read() with kLook.
    [[nodiscard]] bool on_step(std::uint64_t step);
    void on_snapshot_begun(std::uint64_t step) {
        snapshot_step_ = step;
    }
    // `is_comparable` is false if the caller could not list or sum all its replicas.
    void read(WeightOccasion occasion, std::span<const WatchedTensor> tensors, bool is_comparable = true);
    [[nodiscard]] bool are_apart() const {
        return judge_->are_apart();
    }
    // Whether the training has made its last step.
    [[nodiscard]] bool has_ended() const {
        return has_ended_;
    }

private:
    using Clock = worker::Deadline::Clock;
    static constexpr std::uint64_t kNoLook = UINT64_MAX;

    void run();
    [[nodiscard]] std::optional<WeightReading> await_look(std::uint64_t lead);

    const std::shared_ptr<WeightJudge> judge_;
    const bool was_nan_asked_for_;  // Whether the user has resumed from a snapshot that is not finite.
    const int world_size_;
    Exchange exchange_;
    std::atomic<std::uint64_t> step_ = 0;
    std::atomic<std::uint64_t> look_step_ = kNoLook;
    // Whether the next look waits for the GPU, to confirm a suspicion.
    std::atomic<bool> must_wait_ = false;

    // Only the training thread uses these four members.
    WeightReader reader_;
    std::uint64_t snapshot_step_ = 0;
    Clock::time_point look_began_;
    bool has_ended_ = false;

    // The mutex guards the members below.
    std::mutex mutex_;
    std::condition_variable changed_;
    std::optional<WeightReading> look_;
    Clock::duration look_cost_{};
    bool is_closing_ = false;
    std::thread thread_;
};

}  // namespace ddl::state
