// Combines the nodes' reports that their training steps or their output have paused (core/agent/progress_judge.hpp).
// This class is part of a running round, and does no I/O.
//
// A standstill is a period in which every node that reports steps has paused for far longer than usual. This class
// keeps standstills and hangs out of the training time, and its HangAlarm handles the warnings and --hang-timeout=auto.
// If no node prints anything for the duration of --hang-timeout, this class reports a hang.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <unordered_set>

#include "core/hangs/hang_alarm.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

class RoundStandstill {
public:
    explicit RoundStandstill(const Job& job);

    // Records that the workers of node `id` have printed nothing for `lasted`. Returns a Death that describes the hang
    // if all nodes have now been silent together for --hang-timeout.
    [[nodiscard]] std::optional<wire::Death> on_silent(const Job& job, PeerId id, Duration lasted);
    void on_pace(Job& job, Ledger& ledger, PeerId id, const wire::StepPace& pace);
    // Records that all workers of node `id` have finished, and treats that like a step and like printed output. This
    // node may have been the only one that prints, and the other nodes must get time to finish too.
    void on_finished(Job& job, Ledger& ledger, PeerId id);
    [[nodiscard]] std::optional<wire::Death> on_examined(Job& job, Ledger& ledger, const JobExamined& examined,
                                                         bool have_scripts_ended = false);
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
    void note_silence_until(PeerId id, Instant until);
    [[nodiscard]] Duration common_silence(const Job& job);

    std::unordered_set<PeerId> stepping_;
    std::unordered_set<PeerId> paused_;
    // The time of the latest step that any node has reported.
    Instant stepped_at_{};
    Duration longest_pause_{};
    // The longest pause that any of the paused nodes has reported as allowed.
    Duration allowed_{};
    HangAlarm alarm_;

    // When a node last printed or finished, as far as the reports tell. At first, this is the round's beginning.
    Instant output_at_;
    // When each node last reported that its workers print nothing.
    std::map<PeerId, Instant> silent_until_;
    // The entries of `silent_until_`, with the oldest report first.
    std::set<std::pair<Instant, PeerId>> ends_;
};

}  // namespace ddl::core
