// BackgroundCopy runs a thread that copies the program's memory into a draft (an unfinished snapshot) while the
// training goes on.
//
// The training thread owns the object. It calls start() and then either confirm() or cancel(), and must not touch the
// draft in between. confirm() repeats the copies that the CUDA driver has refused. Any other error is stored in the
// draft's `failure`. The ranks of a node help its first rank by copying into pages of that rank's buffer. Between two
// drafts, the thread unmaps those borrowed pages as soon as the first rank ends the loan.
#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "state/engine/draft.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {

class BackgroundCopy {
public:
    // `node_key` must be the same on all ranks of this node in this round, and differ from that of any other node or
    // round.
    BackgroundCopy(std::string node_key, int local_rank, int local_world_size);
    BackgroundCopy(const BackgroundCopy&) = delete;
    BackgroundCopy& operator=(const BackgroundCopy&) = delete;
    // Cancels a copy that is still running, and joins the thread.
    ~BackgroundCopy();

    // Hands the draft's planned copies to the thread. If this throws CheckpointError, no copy has started.
    void start(SnapshotDraft& draft);
    // Waits for the copy, repeats the failed batches in one of `ways`, and checks that samples of the program's memory
    // have not changed since start().
    void confirm(DeviceMemory::Ways ways = DeviceMemory::Ways::kOnlyFast);
    // Cancels the copy, and blocks until the thread no longer reads the program's memory.
    void cancel();
    [[nodiscard]] bool is_unconfirmed() const {
        return draft_ != nullptr;
    }

private:
    // Holds the sums of some samples of the program's memory, for the own part (index 0) and the replicated part (1).
    using Samples = std::array<std::vector<ExpectedSum>, 2>;
    struct FailedBatch {
        CopyPlan plan;
        PinnableMapping* to;
        std::string error;
    };

    void run();
    void copy_draft();
    void copy_borrowed_slice(DeviceMemory& memory, CopyPlan slice);
    void copy(DeviceMemory& memory, const CopyPlan& plan, PinnableMapping& to);
    void repeat_failed_batches(DeviceMemory::Ways ways);
    void await_thread();
    void end_draft(bool is_confirmed);
    [[nodiscard]] static Samples samples_in(const SnapshotDraft& draft);
    [[nodiscard]] std::string name_of_offers() const;

    const std::string node_key_;
    const int local_rank_;
    const int local_world_size_;
    SnapshotDraft* draft_ = nullptr;
    Samples samples_{};
    std::atomic<bool> is_awaited_ = false;
    std::atomic<bool> is_cancelled_ = false;

    // The mutex guards the members below.
    std::mutex mutex_;
    std::condition_variable changed_;
    bool is_closing_ = false;
    // While this flag is set, only the copying thread may use the draft, `failed_`, `borrower_` and `growth_time_`.
    bool is_copying_ = false;
    std::vector<FailedBatch> failed_;
    SliceBorrower borrower_;
    // The time that the thread has spent on allocating and pinning pages for the current draft.
    std::chrono::nanoseconds growth_time_{};
    std::thread thread_;
};

}  // namespace ddl::state
