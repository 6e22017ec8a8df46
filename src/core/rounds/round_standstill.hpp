// Combines the nodes' reports of paused steps and output (core/agent/progress_judge.hpp). Part of a running round.
// Pure.
//
// In a standstill, every node that reports steps has paused for far longer than usual. This class keeps it out of the
// training time, and leaves warnings and --hang-timeout=auto to its HangAlarm. Silence on all nodes for the duration of
// --hang-timeout is a hang.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <unordered_set>

#include "core/rounds/hang_alarm.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

class RoundStandstill {
public:
    explicit RoundStandstill(const Job& job);

    // Returns the hang, if the round has one now.
    [[nodiscard]] std::optional<wire::Death> on_silent(const Job& job, PeerId id, Duration lasted);
    void on_pace(Job& job, Ledger& ledger, PeerId id, const wire::StepPace& pace);
    [[nodiscard]] std::optional<wire::Death> on_examined(Job& job, Ledger& ledger, const JobExamined& examined);
    void on_time(Job& job) {
        alarm_.on_time(job);
    }

    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return alarm_.next_deadline();
    }
    [[nodiscard]] std::optional<wire::Standstill> status(Instant now) const {
        return alarm_.standstill(now);
    }

private:
    struct Span {
        Instant since{};
        Instant until{};
    };

    void note_span(PeerId id, Span span);
    [[nodiscard]] Span common_span(const Job& job);

    std::unordered_set<PeerId> stepping_;
    std::unordered_set<PeerId> paused_;
    Instant stepped_at_{};  // the latest that any node has told of
    Duration longest_pause_{};
    Duration allowed_{};  // by the paused nodes
    std::optional<std::int64_t> step_;
    HangAlarm alarm_;

    Instant opened_at_;
    std::map<PeerId, Span> silent_;
    std::set<std::pair<Instant, PeerId>> beginnings_;  // of those spans
    std::set<std::pair<Instant, PeerId>> ends_;
};

}  // namespace ddl::core
