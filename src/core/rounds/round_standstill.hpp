// Combines the nodes' reports of paused steps and output (core/agent/progress_judge.hpp). Part of a running round.
// Pure.
//
// In a standstill, every node that reports steps has paused for far longer than usual. This class keeps it out of the
// training time, has the stuck ranks looked for, warns once, and with --hang-timeout=auto declares a hang. An unusual
// silence gets a warning only if no node reports steps. Silence on all nodes for --hang-timeout is a hang.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <unordered_set>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

class RoundStandstill {
public:
    explicit RoundStandstill(const Job& job);

    // Returns the hang, if the round has one now.
    [[nodiscard]] std::optional<wire::Death> on_silent(const Job& job, PeerId id, Duration lasted);
    void on_quiet(Job& job, PeerId id, const wire::Quiet& quiet);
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

    struct Span {
        Instant since{};
        Instant until{};
    };

    void note_span(PeerId id, Span span);
    [[nodiscard]] Span common_span(const Job& job);
    void warn_of_silence(Job& job);
    void begin(const Job& job, Ledger& ledger);
    void end(Job& job, Ledger& ledger);

    std::unordered_set<PeerId> stepping_;
    std::unordered_set<PeerId> paused_;
    Instant stepped_at_{};  // the latest that any node has told of
    Duration longest_pause_{};
    Duration allowed_{};  // by the paused nodes
    std::optional<std::int64_t> step_;
    std::optional<Current> current_;

    Instant opened_at_;
    std::map<PeerId, Span> silent_;
    std::set<std::pair<Instant, PeerId>> beginnings_;  // of those spans
    std::set<std::pair<Instant, PeerId>> ends_;
    std::set<PeerId> quiet_;
    Instant quiet_since_{};
    Duration usual_pause_{};
    std::optional<Instant> warn_of_silence_at_;  // unset while nodes are quiet: the warning was given
};

}  // namespace ddl::core
