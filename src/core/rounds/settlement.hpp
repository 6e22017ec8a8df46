// The deaths of one round: stops the round, collects what every node has seen, and finds the first cause.
//
// Part of the coordinator, one for each round. A failure stops the round at once, but is judged only when no worker is
// left anywhere: so all nodes hear the same cause and the same exit code. What follows from the cause is
// core/rounds/restart_policy.hpp's decision.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/rounds/first_cause.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {

class Settlement {
public:
    explicit Settlement(Instant opened_at = {}) : opened_at_(opened_at) {
    }

    void note(wire::Death death, Instant now);
    void note(const Job& job, PeerId id, const wire::Ready& ready);
    // A rank that has only lost a peer does not stop the round yet: that peer may be about to say what it ends of.
    [[nodiscard]] bool awaits_cause(const wire::Death& death, const std::vector<FormerPlace>& places, Instant now);

    // Tells the members to end their workers. `trace`: the round hangs; they find out first what the workers do.
    void stop(Job& job, const RestartPolicy& policy, wire::StopReason reason, const std::string& why, bool trace,
              int signal = 0, bool ends_processes = false, bool is_requested = false);
    [[nodiscard]] bool ends_the_job() const {
        return last_;
    }
    [[nodiscard]] bool is_failure() const {  // why the round was stopped
        return reason_ == wire::StopReason::kFailure;
    }
    void turn_into_failure() {
        reason_ = wire::StopReason::kFailure;
    }

    // nullopt: nothing has failed.
    [[nodiscard]] std::optional<RestartPolicy::Decision> judge(const Job& job, RestartPolicy& policy,
                                                               const std::vector<FormerPlace>& places);
    // As first_cause() returns them.
    [[nodiscard]] std::vector<wire::Death> deaths(Instant now, const std::vector<NodeEvidence>& nodes = {}) const;

    [[nodiscard]] bool on_time(Job& job, const RestartPolicy& policy);  // true: the cause did not come; stop the round
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    Instant opened_at_;
    Instant stopped_at_{};
    std::vector<DatedDeath> deaths_;
    std::map<int, std::size_t> death_of_rank_;  // its place in deaths_
    std::vector<wire::Trace> traces_;
    wire::StopReason reason_ = wire::StopReason::kFailure;
    bool last_ = false;            // no round follows, whatever the first cause turns out to be
    bool is_unexplained_ = false;  // ranks have lost a peer, and none has said why: their stacks may show it
    std::optional<Instant> cause_until_;
    std::optional<Instant> first_cause_known_at_;
};

[[nodiscard]] std::vector<NodeEvidence> evidence_of_nodes(const Job& job, const std::vector<FormerPlace>& places);
[[nodiscard]] wire::Death loss_of_node(std::string node, std::string why);

// The policy's decision, with the deaths in its verdict and the first cause in its text.
[[nodiscard]] RestartPolicy::Decision judge_deaths(RestartPolicy& policy, const std::vector<wire::Death>& deaths,
                                                   Duration round_age, Instant at);

}  // namespace ddl::core
