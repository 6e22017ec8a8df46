// Combines the ranks' readings of their weights, reports what is wrong, and has the last finite snapshot preserved.
//
// The copier's thread passes it each draft, and the WeightWatch's thread each look between snapshots. Both may do so at
// the same time, each with an exchange of its own. It never ends or holds up the training. The lowest rank that has
// a fault reports it.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <string>

#include "state/check/weight_reading.hpp"
#include "state/engine/committer.hpp"
#include "state/engine/session.hpp"
#include "state/peers/exchange.hpp"
#include "wire/finding.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

class WeightJudge {
public:
    // `resumed` is the snapshot that this round has found, if any.
    WeightJudge(const SnapshotSession& session, const wire::SnapshotId& resumed)
        : session_(session), last_finite_(resumed.has(wire::SnapshotId::kNotFinite) ? wire::SnapshotId() : resumed) {
    }

    // Stores the reading that belongs to the draft which is being written. judge() adds a scan of the whole copy.
    void expect(WeightReading reading);
    [[nodiscard]] DraftVerdict judge(SnapshotDraft& draft, Exchange& exchange);
    void on_commit(const wire::SnapshotId& id);
    // Judges a reading between snapshots. Returns true on all ranks if it gives a suspicion that only a synchronised
    // reading can confirm.
    [[nodiscard]] bool judge_look(const WeightReading& reading, Exchange& exchange);
    // Judges whether a reading is finite, without the other ranks.
    void judge_alone(const WeightReading& reading);
    // Records that the resumed snapshot must not be offered as the last finite one, because its state had diverged.
    void distrust_resumed();

    // Whether snapshots must store each rank's replica. It changes only while the copier is busy.
    [[nodiscard]] bool are_apart() const {
        return are_apart_;
    }

private:
    using Clock = worker::Deadline::Clock;
    struct Outcome {
        DraftVerdict verdict{};
        bool is_suspicion = false;
    };

    [[nodiscard]] Outcome agree(const WeightReading& reading, Exchange& exchange);
    [[nodiscard]] Outcome compare(const WeightReading& reading, Exchange& exchange, bool is_unsynchronized);
    [[nodiscard]] bool is_unreported(const TensorRole& tensor) const;
    [[nodiscard]] std::uint64_t vote_for_lowest(bool is_candidate) const;
    [[nodiscard]] std::string place() const;
    void on_not_finite(const std::string& text, std::uint64_t step);
    void keep_last_finite();
    void report(wire::FindingKind kind, const UserMessage& message, std::string subject = {}) const;

    const SnapshotSession& session_;
    std::atomic<bool> are_apart_ = false;
    std::atomic<bool> has_named_drift_ = false;
    std::atomic<bool> has_named_value_ = false;  // This concerns replicated state other than weights.
    std::atomic<Clock::time_point> healthy_at_ = Clock::now();

    // The mutex guards the members below.
    std::mutex mutex_;
    WeightReading of_draft_;
    wire::SnapshotId last_finite_;
    std::string not_finite_;  // The text of the finding while it holds, on the rank that has reported it.
    // The last step at which the weights were not finite. It is unset while they are finite.
    std::optional<std::uint64_t> not_finite_step_;
};

}  // namespace ddl::state
