// Decides which node hosts the rendezvous when comparing addresses cannot tell. The node connects to the endpoint, and
// judge() looks at which agent process has answered.
//
// Node owns the probe, and uses it before a job's first round in two cases: the node was told to host, but the
// endpoint's name does not seem to resolve to it; or the endpoint's port on this machine is already in use, perhaps by
// another agent of the same job.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/time.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct EndpointProbe {
    enum class Finding : std::uint8_t { kNothingYet, kThisNodeHosts, kAnotherHosts, kStranger };

    std::string call;
    // The deadline for an answer. It is set only if the endpoint's port on this machine is in use, so that this node
    // cannot host. If an agent holds the port, it answers at once.
    std::optional<Instant> answer_by{};

    // Decides from the endpoint's `answer` who hosts. A coordinator whose job already runs with all its nodes is taken
    // to be left over from an earlier job. The exception is a job of pods, where this node may replace a lost pod.
    [[nodiscard]] Finding judge(const wire::Redirect& answer, const wire::JobConfig& terms,
                                const wire::Contact& self) const {
        const bool has_room =
            !answer.opened || answer.terms.min_nodes < answer.terms.max_nodes || answer.terms.nodes_are_replaced;
        if (answer_by) {
            return has_room && terms.names_the_job_of(answer.terms) ? Finding::kAnotherHosts : Finding::kStranger;
        }
        if (answer.leader.incarnation == self.incarnation) {
            return Finding::kThisNodeHosts;
        }
        const bool other_job =
            terms.nodes_are_replaced && (terms.has_another_endpoint_than(answer.terms) ||
                                         (terms.job_id_typed && terms.job_id != answer.terms.job_id));
        return has_room && !other_job ? Finding::kAnotherHosts : Finding::kNothingYet;
    }
};

}  // namespace ddl::core
