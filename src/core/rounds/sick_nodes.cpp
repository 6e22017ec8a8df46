#include "core/rounds/sick_nodes.hpp"

#include <algorithm>
#include <string>

#include "core/notice.hpp"

namespace ddl::core {
namespace {

// If an equivalent spare is ready, a node is replaced after only this many failures in a row, because trying the spare
// costs no more than trying the same node again.
constexpr int kFailureLimitWithEqualSpare = 2;

// Returns the ready agents whose Job::name_of() is `name`. Several agents on one machine have the same name, and are
// treated as healthy or faulty together.
std::vector<PeerId> ready_agents_of(const Job& job, const std::string& name) {
    std::vector<PeerId> agents;
    for (const PeerId id : job.roster.named(name.substr(0, name.rfind(" (")))) {
        if (job.roster.at(id).ready && job.name_of(job.roster.at(id)) == name) {
            agents.push_back(id);
        }
    }
    return agents;
}

// Whether a healthy spare is ready that can replace `sick`. The spare must have the same command, role and number of
// workers, because it would otherwise change what the job computes.
bool has_equal_spare(const Job& job, const Peer& sick, const std::set<PeerId>& left_out) {
    return std::any_of(job.roster.begin(), job.roster.end(), [&sick, &left_out](const auto& entry) {
        const Peer& spare = entry.second;
        return spare.ready && spare.survivor_of < 0 && &spare != &sick && !left_out.contains(entry.first) &&
               spare.hardware.text.empty() && spare.node().workers == sick.node().workers &&
               spare.node().role == sick.node().role &&
               spare.hello->terms.command_digest == sick.hello->terms.command_digest;
    });
}

void announce_exclusion(Job& job, const wire::NodeFailures& node, const std::vector<PeerId>& agents) {
    const std::string failures = node.in_a_row == 1 ? "failure" : std::to_string(node.in_a_row) + " failures";
    const std::string& fault = job.roster.at(agents.front()).hardware.text;
    const std::string why = fault.empty() ? "it caused the last " + failures + " (--node-failure-limit)" : fault;
    wire::Notice notice = as_notice({"node " + node.name + " is excluded", why}, true);
    notice.excluded = node.name;
    for (const auto& [id, peer] : job.roster) {
        if (peer.hello) {
            notice.is_recipient = id == agents.front();
            job.send(id, notice);
        }
    }
}

}  // namespace

bool can_do_without_a_node(const Job& job, int size) {
    const int needed = job.settings.terms.shrink_on_sick_node ? job.sizes().min : size;
    return job.roster.counts().present > needed;
}

std::set<PeerId> nodes_to_leave_out(const Job& job, const wire::JobRecord& record, int former_size) {
    const JobSettings& rules = job.settings.terms;
    const int fewest = job.sizes().min;
    std::set<PeerId> left_out;
    const auto leave_out = [&job, &left_out](const std::vector<PeerId>& agents, int needed) {
        // The static backend needs rank 0 at the endpoint, so the coordinator's node can never be left out.
        const bool is_fixed = job.settings.terms.backend == "static" && std::ranges::count(agents, PeerId::kLocal) > 0;
        if (!is_fixed && job.roster.counts().ready - std::ssize(left_out) - std::ssize(agents) >= needed) {
            left_out.insert(agents.begin(), agents.end());
        }
    };
    for (const wire::NodeFailures& node : record.account.nodes) {
        if (node.excluded) {
            leave_out(ready_agents_of(job, node.name), fewest);
        }
    }
    const auto replace = [&](const std::vector<PeerId>& sick, bool may_shrink) {
        if (sick.empty() || left_out.contains(sick.front()) || rules.node_failure_limit == 0) {
            return;
        }
        if (may_shrink) {
            leave_out(sick, fewest);
        } else if (has_equal_spare(job, job.roster.at(sick.front()), left_out)) {
            leave_out(sick, std::max(fewest, std::min(former_size, job.most_nodes())));
        }
    };
    for (const auto& [id, peer] : job.roster) {
        if (peer.is_ready_survivor() && !peer.hardware.text.empty()) {
            replace({id}, rules.shrink_on_sick_node);
        }
    }
    const std::vector<PeerId> suspects = ready_agents_of(job, record.streak.node);
    if (!suspects.empty() && record.failed_round == record.account.rounds) {
        if (record.streak.on_this_node >= rules.node_failure_limit) {
            replace(suspects, rules.shrink_on_sick_node);
        } else if (rules.auto_failure_limit && record.streak.on_this_node >= kFailureLimitWithEqualSpare) {
            replace(suspects, false);
        }
    }
    // Leave out spares with broken hardware too, unless the round would then be smaller.
    for (const auto& [id, peer] : job.roster) {
        if (peer.ready && peer.survivor_of < 0 && !peer.hardware.text.empty() && !left_out.contains(id) &&
            rules.node_failure_limit > 0) {
            leave_out({id}, job.size_with(job.roster.counts().ready - static_cast<int>(left_out.size())));
        }
    }
    return left_out;
}

void update_exclusions(Job& job, Ledger& ledger, const std::set<PeerId>& left_out,
                       const std::vector<Candidate>& members) {
    // Give each left-out node an entry in the ledger. A node with broken hardware may have no failure recorded yet.
    for (const PeerId id : left_out) {
        if (job.roster.contains(id)) {
            ledger.add_node(job.name_of(job.roster.at(id)));
        }
    }
    const wire::JobAccount account = ledger.record(job.now).account;
    for (const wire::NodeFailures& node : account.nodes) {
        const std::vector<PeerId> agents = ready_agents_of(job, node.name);
        if (agents.empty()) {
            continue;
        }
        if (left_out.contains(agents.front()) && ledger.set_excluded(node.name, true)) {
            announce_exclusion(job, node, agents);
        } else if (node.excluded && std::ranges::count(members, agents.front(), &Candidate::peer) > 0) {
            ledger.set_excluded(node.name, false);
            job.notify_all("the excluded node " + node.name + " rejoins: the job has too few nodes without it", true);
        }
    }
    mark_excluded(job, ledger.record(job.now).account);
}

void mark_excluded(Job& job, const wire::JobAccount& account) {
    for (const wire::NodeFailures& node : account.nodes) {
        for (const PeerId id : ready_agents_of(job, node.name)) {
            job.roster.update(id, [&node](PeerState& peer) { peer.excluded = node.excluded; });
        }
    }
}

void repeat_checks_of_spares(Job& job) {
    for (const auto& [id, peer] : job.roster) {
        if (peer.ready && !peer.member && peer.node().has_check) {
            job.roster.update(id, [](PeerState& state) { state.ready = false; });
            job.send(id, wire::Stop{job.generation, wire::StopReason::kMembership, ""});
        }
    }
}

void announce_pattern(Job& job, const wire::FailureStreak& before, const wire::FailureStreak& streak) {
    constexpr int kRoundsWorthANote = 3;
    if (!streak.followed_from.empty() && before.followed_from.empty()) {
        job.notify_all("rank " + std::to_string(streak.rank) + " failed on " + streak.node + " as it did on " +
                           streak.followed_from + ": the cause is in the program or its data, not in a node",
                       true);
    }
    if (streak.same_error == kRoundsWorthANote && job.settings.terms.same_error_limit == 0) {
        job.notify_all(
            as_notice({.what = std::to_string(streak.same_error) + " rounds in a row have failed with the same error",
                       .remedy = "to give up sooner next time, pass --same-error-limit=N"},
                      true));
    }
}

}  // namespace ddl::core
