// A running round in which every node that reports steps has paused for far longer than usual.
//
// Part of a running round; each agent watches its own workers (core/agent/step_watch.hpp). It keeps a standstill out
// of the training time, has the stuck ranks looked for, warns once, and with --hang-timeout=auto declares a hang. Pure.
#pragma once

#include <optional>
#include <unordered_set>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

class RoundStandstill {
public:
    explicit RoundStandstill(const Job& job);

    void on_pace(Job& job, Ledger& ledger, PeerId id, const wire::StepPace& pace);
    void on_stuck_ranks(Job& job, const std::vector<int>& ranks, bool have_exited);  // answers FindStuckRanks
    [[nodiscard]] std::optional<wire::Death> on_time(Job& job, Ledger& ledger);  // the hang, if the round has one now

    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] std::optional<wire::Standstill> status(Instant now) const;

private:
    struct Current {
        std::optional<Instant> look_at{};
        std::optional<Instant> end_at{};
        bool awaits_ranks = false;
        bool was_said = false;
        std::vector<int> ranks{};
        bool have_exited = false;
    };

    void begin(const Job& job, Ledger& ledger);
    void end(Job& job, Ledger& ledger);

    std::unordered_set<PeerId> stepping_;
    std::unordered_set<PeerId> paused_;
    Instant stepped_at_{};  // the latest that any node has told of
    Duration longest_pause_{};
    Duration allowed_{};  // by the paused nodes
    std::optional<std::int64_t> step_;
    std::optional<Current> current_;
    std::optional<Instant> steps_due_at_;  // with --hang-timeout=auto, which needs them
};

}  // namespace ddl::core
