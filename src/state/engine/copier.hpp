// Copier runs the thread that commits a rank's snapshots. The thread carries out the actions that its Committer
// returns: it seals this rank's parts, copies them to another node, votes through the store, and talks to the agent.
// Between two snapshots it drops the parts that are no longer needed.
//
// It works on one draft (an unfinished snapshot) at a time. All ranks must submit the same drafts in the same order.
// After an error, only that snapshot is lost, and the user gets a warning.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "state/engine/committer.hpp"
#include "state/engine/draft.hpp"
#include "state/engine/pacing.hpp"
#include "state/engine/session.hpp"
#include "state/peers/exchange.hpp"

namespace ddl::state {

class Copier {
public:
    struct Progress {
        bool is_busy = true;
        // Whether the thread has ended because the store or the agent is lost. It then accepts no further draft.
        bool is_over = false;
        // Whether the last draft was committed as a snapshot.
        bool counts = false;
        // Whether the last draft was discarded because it stored only one of several replicas that differ.
        bool loses_replica = false;
        // The number of drafts that have failed since the last one that was committed.
        int failures = 0;
        // The time for which a snapshot blocks the training. The Pacer derives the next interval from it.
        std::chrono::nanoseconds stall{};
        // The total size of the files in the last draft's staging folders.
        std::uint64_t folder_bytes = 0;
        // Whether the agent is still writing an old part to disk, so that the next snapshot cannot reuse its buffer.
        bool is_pinned = false;
    };

    // Starts the thread, which first copies this rank's part of the resumed snapshot to its second holder.
    Copier(SnapshotSession& session, const ResumeTask& task, Exchange exchange);
    Copier(const Copier&) = delete;
    Copier& operator=(const Copier&) = delete;
    ~Copier();

    // Hands a draft to the thread. Call it only when await() has reported that the copier is not busy.
    void submit(SnapshotDraft draft);
    // Ends the thread with this reason. The Pacer calls it when it has lost its connection to the store.
    void give_up(const std::string& reason);
    // Waits until the copier is no longer busy, but at most for `limit`, and returns the current progress.
    Progress await(std::chrono::milliseconds limit = {});
    // While protection is on, the parts of the resumed snapshot stay in memory even if later snapshots are committed.
    void protect_resumed(bool is_on) {
        protects_resumed_ = is_on;
    }
    [[nodiscard]] bool protects_resumed() const {
        return protects_resumed_;
    }

private:
    void run();
    [[nodiscard]] bool is_unwanted(const wire::PartName& name) const;
    void process(SnapshotDraft& draft, Progress& progress);
    void carry_out(Committer::Action action, SnapshotDraft* draft = nullptr);
    [[nodiscard]] std::string seal(const Committer::Seal& order, SnapshotDraft& draft);
    [[nodiscard]] Committer::Action copy(const Committer::Copy& order);
    [[nodiscard]] Committer::DiskState ask_about_disk() const;
    void commit(const Committer::Commit& order, std::uint64_t taken_at) const;

    SnapshotSession& session_;
    Exchange exchange_;
    const wire::SnapshotId resumed_;
    std::atomic<bool> protects_resumed_ = false;
    // Only the copier's thread uses these three members.
    Committer committer_;
    RecurringCost recurring_cost_;
    StallAccount stall_account_;

    // The mutex guards the members below.
    std::mutex mutex_;
    std::condition_variable changed_;
    std::optional<SnapshotDraft> draft_;
    Progress progress_;
    std::string reason_to_give_up_;
    std::thread thread_;
};

}  // namespace ddl::state
