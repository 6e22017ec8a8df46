// A running round whose workers write nothing: for longer than usual, which is said; or for --hang-timeout on all
// nodes at once, which is a failure. Part of a running round. Each agent watches its own workers and reports.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "core/rounds/job.hpp"

namespace ddl::core {

class RoundSilence {
public:
    explicit RoundSilence(Instant opened_at) : opened_at_(opened_at) {
    }

    // The hang, if the round has one now.
    [[nodiscard]] std::optional<wire::Death> on_silent(const Job& job, PeerId id, Duration lasted);

    void on_quiet(Job& job, PeerId id, const wire::Quiet& quiet);
    void on_time(Job& job);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return say_at_;
    }

private:
    struct Span {
        Instant since{};
        Instant until{};
    };

    void note_span(PeerId id, Span span);
    [[nodiscard]] Span common_span(const Job& job);

    Instant opened_at_;
    std::map<PeerId, Span> silent_;
    std::set<std::pair<Instant, PeerId>> beginnings_;  // of those spans
    std::set<std::pair<Instant, PeerId>> ends_;
    std::set<PeerId> quiet_;
    Instant quiet_since_{};
    Duration usual_pause_{};
    std::optional<Instant> say_at_;
};

}  // namespace ddl::core
