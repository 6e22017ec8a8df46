// The thread that makes snapshots count. It carries out what its Committer decides: it seals this rank's parts, copies
// them, votes through the store, and speaks to the agent. In between it drops the parts that are no longer wanted.
//
// It works on one draft at a time. All ranks submit the same drafts in the same order. What fails costs that snapshot
// and a warning.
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
        bool is_over = false;              // the store or the agent is lost, so no further draft is taken
        bool counts = false;               // the last draft has become a snapshot
        int failures = 0;                  // how many drafts have failed since one counted
        std::chrono::nanoseconds stall{};  // the next interval has to make up for this time
        std::uint64_t folder_bytes = 0;    // the size of the last draft's files
        bool is_pinned = false;            // the agent still needs the memory that the next snapshot would reuse
    };

    // Begins by giving the resumed snapshot its second holder.
    Copier(SnapshotSession& session, const ResumeTask& task, Exchange exchange);
    Copier(const Copier&) = delete;
    Copier& operator=(const Copier&) = delete;
    ~Copier();

    void submit(SnapshotDraft draft);         // when it is not busy
    void give_up(const std::string& reason);  // for the pacer, whose store is lost
    // After it has ceased to be busy, or after `limit`.
    Progress await(std::chrono::milliseconds limit = {});
    void protect_resumed(bool is_on) {  // while it is on, later snapshots do not displace the resumed one
        protects_resumed_ = is_on;
    }
    [[nodiscard]] bool protects_resumed() const {
        return protects_resumed_;
    }

private:
    void run();
    [[nodiscard]] bool is_unwanted(const wire::PartName& name) const;
    void process(SnapshotDraft& draft, Progress& progress);
    void warn_of_differing(const ReplicaDigests& replicas);
    void carry_out(Committer::Action action, SnapshotDraft* draft = nullptr);
    [[nodiscard]] std::string seal(const Committer::Seal& order, SnapshotDraft& draft);
    [[nodiscard]] Committer::Action copy(const Committer::Copy& order);
    [[nodiscard]] Committer::DiskState ask_about_disk() const;
    void commit(const Committer::Commit& order, std::uint64_t taken_at) const;

    SnapshotSession& session_;
    Exchange exchange_;
    const wire::SnapshotId resumed_;
    std::atomic<bool> protects_resumed_ = false;
    // Only the thread uses these.
    Committer committer_;
    RecurringCost recurring_cost_;
    StallAccount stall_account_;

    std::mutex mutex_;  // for what follows
    std::condition_variable changed_;
    std::optional<SnapshotDraft> draft_;
    Progress progress_;
    std::string reason_to_give_up_;
    std::thread thread_;
};

}  // namespace ddl::state
