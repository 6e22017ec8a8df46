// Handles the failure of one round. It stops the round, collects the worker deaths that the nodes report, and finds the
// death that caused the others (the first cause).
//
// The coordinator has one Settlement for each round. A failure stops the round at once, but is judged only when no
// worker is left on any node, so that all nodes get the same cause and the same exit code.
// core/rounds/restart_policy.hpp then decides whether the job restarts.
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
    // Returns true if the round should not be stopped yet, because the dead rank has only lost its connection to
    // another rank. That other rank may be about to report the real error.
    [[nodiscard]] bool awaits_cause(const wire::Death& death, const std::vector<FormerPlace>& places, Instant now);

    // Tells the round's nodes to end their workers. Pass true for `trace` if the round hangs, so that the nodes first
    // take the workers' stack traces.
    void stop(Job& job, const RestartPolicy& policy, wire::StopReason reason, const std::string& why, bool trace,
              int signal = 0, bool ends_processes = false, bool is_requested = false);
    [[nodiscard]] bool ends_the_job() const {
        return last_;
    }
    // Whether the round was stopped because of a failure, and not for a planned change.
    [[nodiscard]] bool is_failure() const {
        return reason_ == wire::StopReason::kFailure;
    }
    void turn_into_failure() {
        reason_ = wire::StopReason::kFailure;
    }

    // Finds the first cause, and returns the restart policy's decision on it. Returns nullopt if nothing has failed.
    [[nodiscard]] std::optional<RestartPolicy::Decision> judge(const Job& job, RestartPolicy& policy,
                                                               const std::vector<FormerPlace>& places);
    // Returns the round's deaths in causal order, with the first cause at the front.
    [[nodiscard]] std::vector<wire::Death> deaths(Instant now, const std::vector<NodeEvidence>& nodes = {}) const;

    // Returns true if the wait that awaits_cause() began has timed out. The caller must then stop the round.
    [[nodiscard]] bool on_time(Job& job, const RestartPolicy& policy);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    Instant opened_at_;
    Instant stopped_at_{};
    std::vector<DatedDeath> deaths_;
    // Maps each dead rank to its index in `deaths_`.
    std::map<int, std::size_t> death_of_rank_;
    std::vector<wire::Trace> traces_;
    wire::StopReason reason_ = wire::StopReason::kFailure;
    // Whether this is the job's last round, whatever the first cause turns out to be.
    bool last_ = false;
    // Whether ranks have lost a peer, but no rank has reported why. The stop then asks for stack traces.
    bool is_unexplained_ = false;
    std::optional<Instant> cause_until_;
    std::optional<Instant> first_cause_known_at_;
};

[[nodiscard]] std::vector<NodeEvidence> evidence_of_nodes(const Job& job, const std::vector<FormerPlace>& places);
[[nodiscard]] wire::Death loss_of_node(std::string node, std::string why);

// Asks the policy whether to restart. The decision that is returned also lists `deaths` in the job's final verdict, if
// there is one, and describes the first cause in its message.
[[nodiscard]] RestartPolicy::Decision judge_deaths(RestartPolicy& policy, const std::vector<wire::Death>& deaths,
                                                   Duration round_age, Instant at);

}  // namespace ddl::core
