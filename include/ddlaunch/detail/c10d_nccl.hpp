// libtorch's ProcessGroupNCCL with an end that has a deadline. Made by make_nccl_group in <ddlaunch/c10d.hpp>.
//
// libtorch's abort() and shutdown() block as long as NCCL's teardown does, and use the caller's device. Here each runs
// in a thread of its own, which has the group's device selected and keeps the group alive.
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

inline constexpr std::int64_t kAbortHookId = 0x64646C;  // "ddl"; programs choose their own

// libtorch's shutdown() calls the private finalize(), and logs its exception with a stack trace. After an abort that
// exception is expected. An explicit instantiation may name a private member.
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

    // libtorch warns about every group that was not finalized, also an aborted one.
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

    // Does not block, so that the groups of a round are aborted together.
    void start_abort() {
        if (begin(End::kAbort)) {
            in_background([this] {
                ProcessGroupNCCL::abort();
                return true;
            });
        }
    }

    // Blocks at most a second.
    void abort() override {
        start_abort();
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait_for(lock, std::chrono::seconds(1), [this] { return ended_; });
        join_if_ended(lock);
    }

    // Blocks at most the timeout, and aborts then. An abort ends it at once.
    void shutdown() override {
        in_background([this] {
            cudaDeviceSynchronize();  // an abort can still end this wait, but must not overlap with libtorch's shutdown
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

    // libtorch's inline version calls a function that it does not export, so a derived class would not link.
    [[nodiscard]] bool collectivesTimingEnabled() const override {
        return timing_;
    }
    void enableCollectivesTiming() override {
        ProcessGroupNCCL::enableCollectivesTiming();
        timing_ = true;
    }

private:
    enum class End { kNone, kShutdown, kAbort };

    // A worker that stays blocked is replaced by its agent.
    template <class Step>
    static void ignoring_errors(const Step& step) {
        try {
            step();
        } catch (const std::exception&) {
        }
    }

    // Whether `end` is the first.
    bool begin(End end) {
        const std::lock_guard<std::mutex> lock(mutex_);
        abort_requested_ = abort_requested_ || end == End::kAbort;
        changed_.notify_all();
        const bool first = end_ == End::kNone;
        end_ = first ? end : end_;
        return first;
    }

    // `step` returns whether it has ended the group.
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

    // Otherwise a thread could hold the last reference, and run the destructor while the process exits.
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
    std::mutex mutex_;  // for all below
    std::condition_variable changed_;
    End end_ = End::kNone;
    bool abort_requested_ = false;
    bool ended_ = false;
    int running_ = 0;
    std::vector<std::thread> threads_;
};

// Held by the round. Ends the group with the round, unless the program still uses it.
class GroupOfRound {
public:
    explicit GroupOfRound(c10::intrusive_ptr<BoundedNccl> group) : group_(std::move(group)) {
    }
    ~GroupOfRound() {
        try {
            if (group_.use_count() == 1) {
                std::uncaught_exceptions() > unwinding_ ? group_->abort() : group_->shutdown();
            }
        } catch (const std::exception&) {  // no thread could start; the group's destructor aborts it
        }
    }
    GroupOfRound(const GroupOfRound&) = delete;
    GroupOfRound& operator=(const GroupOfRound&) = delete;

    void round_broke() noexcept {
        try {
            std::exchange(group_, nullptr)->start_abort();
        } catch (const std::exception&) {  // no thread could start; the agent replaces a worker that stays blocked
        }
    }

private:
    c10::intrusive_ptr<BoundedNccl> group_;
    int unwinding_ = std::uncaught_exceptions();
};

}  // namespace ddlaunch::libtorch::detail
