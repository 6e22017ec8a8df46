// BoundedNccl is libtorch's ProcessGroupNCCL with time limits on abort() and shutdown(). make_nccl_group() in
// <ddlaunch/c10d.hpp> creates it.
//
// libtorch's own abort() and shutdown() block as long as NCCL's teardown does, and use the caller's current device.
// Here each runs in a background thread, which selects the group's device and keeps the group alive.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <exception>
#include <mutex>
#include <thread>
#include <torch/csrc/distributed/c10d/nccl2/ProcessGroupNCCL.hpp>
#include <utility>
#include <vector>

namespace ddlaunch::libtorch::detail {

// The id of ddlaunch's abort hook. It spells "ddl" in ASCII, so that it is unlikely to clash with a program's own ids.
inline constexpr std::int64_t kAbortHookId = 0x64646C;

// Calls the group's private finalize(). libtorch's shutdown() would call it too, but logs its exception with a stack
// trace, although that exception is expected after an abort. FinalizeAccess gains access because C++ allows an explicit
// template instantiation to name a private member.
inline void finalize_directly(c10d::nccl2::ProcessGroupNCCL& group);
template <auto kFinalize>
struct FinalizeAccess {
    friend void finalize_directly(c10d::nccl2::ProcessGroupNCCL& group) {
        (group.*kFinalize)();
    }
};
template struct FinalizeAccess<&c10d::nccl2::ProcessGroupNCCL::finalize>;

class BoundedNccl final : public c10d::nccl2::ProcessGroupNCCL {
public:
    BoundedNccl(c10::intrusive_ptr<c10d::Store> store, int rank, int size, const c10::intrusive_ptr<Options>& settings)
        : ProcessGroupNCCL(std::move(store), rank, size, settings), timeout_(settings->timeout) {
    }

    // Aborts the group if it is still open, and finalizes it unless shutdown() has done so. libtorch warns about every
    // group that was not finalized, even an aborted group.
    ~BoundedNccl() override {
        for (std::thread& thread : threads_) {
            thread.detach();
        }
        ignoring_errors([this] {
            const c10::cuda::OptionalCUDAGuard device(getBoundDeviceId());
            if (end_ == End::kNone) {
                ProcessGroupNCCL::abort();
            }
            if (end_ != End::kShutdown) {
                finalize_directly(*this);
            }
        });
    }

    // Starts the abort in a background thread and returns at once, so that all groups of a round can abort in parallel.
    void start_abort() {
        if (begin(End::kAbort)) {
            in_background([this] {
                ProcessGroupNCCL::abort();
                return true;
            });
        }
    }

    // Aborts the group, and waits at most a second for the abort to finish.
    void abort() override {
        start_abort();
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait_for(lock, std::chrono::seconds(1), [this] { return ended_; });
        join_if_ended(lock);
    }

    // Shuts the group down, and aborts it if that takes longer than the group's timeout. Returns at once if another
    // thread requests an abort meanwhile.
    void shutdown() override {
        in_background([this] {
            // Wait for the queued kernels before begin(). An abort can still interrupt this wait, whereas it must not
            // run at the same time as libtorch's shutdown().
            cudaDeviceSynchronize();
            if (!begin(End::kShutdown)) {
                return false;
            }
            ProcessGroupNCCL::shutdown();
            return true;
        });
        std::unique_lock<std::mutex> lock(mutex_);
        if (!changed_.wait_for(lock, timeout_, [this] { return ended_ || abort_requested_; })) {
            lock.unlock();
            return abort();
        }
        join_if_ended(lock);
    }

    // This override is needed for linking: libtorch's inline version calls a function that libtorch does not export.
    [[nodiscard]] bool collectivesTimingEnabled() const override {
        return timing_;
    }
    void enableCollectivesTiming() override {
        ProcessGroupNCCL::enableCollectivesTiming();
        timing_ = true;
    }

private:
    enum class End { kNone, kShutdown, kAbort };

    // Runs `step` and ignores its exceptions. If a failed teardown leaves the worker blocked, its agent restarts it.
    template <class Step>
    static void ignoring_errors(const Step& step) {
        try {
            step();
        } catch (const std::exception&) {
        }
    }

    // Records a request to shut down or abort the group. Returns true only for the first request, whose caller then
    // does the teardown.
    bool begin(End end) {
        const std::lock_guard<std::mutex> lock(mutex_);
        abort_requested_ = abort_requested_ || end == End::kAbort;
        changed_.notify_all();
        const bool first = end_ == End::kNone;
        end_ = first ? end : end_;
        return first;
    }

    // Runs `step` in a new thread, on the group's device. `step` returns whether it has shut down or aborted the group.
    template <class Step>
    void in_background(Step step) {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (ended_) {
            return;
        }
        threads_.emplace_back([this, step, self = c10::intrusive_ptr<BoundedNccl>::reclaim_copy(this)] {
            bool ended = true;
            ignoring_errors([&] {
                c10::cuda::set_device(getBoundDeviceId().value().index());
                ended = step();
            });
            const std::lock_guard<std::mutex> own(mutex_);
            ended_ = ended_ || ended;
            --running_;
            changed_.notify_all();
        });
        ++running_;
    }

    // Joins the background threads if all have finished their work. An unjoined thread could hold the last reference to
    // the group, and would then run the destructor while the process exits.
    void join_if_ended(std::unique_lock<std::mutex>& lock) {
        if (running_ == 0) {
            auto threads = std::exchange(threads_, {});
            lock.unlock();
            for (std::thread& thread : threads) {
                thread.join();
            }
        }
    }

    const std::chrono::milliseconds timeout_;
    std::atomic<bool> timing_{c10::utils::check_env("TORCH_NCCL_ENABLE_TIMING").value_or(false)};
    std::mutex mutex_;  // guards all members below
    std::condition_variable changed_;
    End end_ = End::kNone;
    bool abort_requested_ = false;
    bool ended_ = false;
    int running_ = 0;
    std::vector<std::thread> threads_;
};

// A round holds its NCCL group through this class. When the round ends, the group is shut down, or aborted if an
// exception ends the round. A group that the program still holds stays open.
class GroupOfRound {
public:
    explicit GroupOfRound(c10::intrusive_ptr<BoundedNccl> group) : group_(std::move(group)) {
    }
    ~GroupOfRound() {
        try {
            if (group_.use_count() == 1) {
                std::uncaught_exceptions() > unwinding_ ? group_->abort() : group_->shutdown();
            }
        } catch (const std::exception&) {
            // The background thread could not be started. The group's own destructor then aborts it.
        }
    }
    GroupOfRound(const GroupOfRound&) = delete;
    GroupOfRound& operator=(const GroupOfRound&) = delete;

    void round_broke() noexcept {
        try {
            std::exchange(group_, nullptr)->start_abort();
        } catch (const std::exception&) {
            // The background thread could not be started. If the worker stays blocked, its agent restarts it.
        }
    }

private:
    c10::intrusive_ptr<BoundedNccl> group_;
    int unwinding_ = std::uncaught_exceptions();
};

}  // namespace ddlaunch::libtorch::detail
