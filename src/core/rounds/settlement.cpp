#include "core/rounds/settlement.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "core/agent/last_words.hpp"
#include "core/deadline.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"

namespace ddl::core {
namespace {

void send_stop(Job& job, const wire::Stop& stop) {
    for (const auto& [id, peer] : job.roster) {
        if (peer.member && (!peer.leaving || peer.finished)) {
            job.send(id, stop);
        }
    }
}

bool are_all_ranks(std::size_t count, const std::vector<FormerPlace>& places) {
    const auto add_workers = [](std::size_t sum, const FormerPlace& place) {
        return sum + static_cast<std::size_t>(place.workers);
    };
    return count >= places.size() &&
           count >= std::accumulate(places.begin(), places.end(), std::size_t{0}, add_workers);
}

// Keeps only the error line of a rank that died because it lost its connection to another rank. Such a traceback says
// nothing about the cause, and thousands of them would make judging the round slow.
void drop_survivors_traceback(wire::Death& death) {
    const LastWords words = last_words(death);
    if (words.kind == Words::kPeerLost && !words.has_own_error_too && death.kind == wire::DeathKind::kExited &&
        last_words(death.message, {words.error}).kind == words.kind) {
        death.stderr_tail = std::vector{words.error};
        death.stdout_tail.clear();
    }
}

}  // namespace

// A node may report a death twice, in a Failed and in a Ready message, with different network delays. The earlier of
// the two resulting times is kept, because it is more accurate.
void Settlement::note(wire::Death death, Instant now) {
    const Instant at = now - std::clamp<Duration>(death.age, Duration::zero(), std::chrono::hours(24));
    const auto [known, is_new] = death_of_rank_.try_emplace(death.rank, deaths_.size());
    if (is_new || death.kind == wire::DeathKind::kNodeLost) {
        constexpr std::size_t kKeptWhole = 256;
        if (deaths_.size() >= kKeptWhole) {
            drop_survivors_traceback(death);
        }
        deaths_.push_back({std::move(death), at});
    } else {
        DatedDeath& first = deaths_[known->second];
        first.at = std::min(first.at, at);
        // The first report came before the process had exited. Use the new report, which may have the exit code.
        if (first.death.lingers && death.kind != wire::DeathKind::kHung) {
            first.death = std::move(death);
        }
    }
}

void Settlement::note(const Job& job, PeerId id, const wire::Ready& ready) {
    for (wire::Death death : ready.deaths) {
        death.node = job.name_of(job.roster.at(id));
        note(std::move(death), job.now);
    }
    for (const wire::Trace& trace : ready.traces) {
        merge(traces_, trace);
    }
}

bool Settlement::awaits_cause(const wire::Death& death, const std::vector<FormerPlace>& places, Instant now) {
    // Wait this long for the real error. A failing rank's exit handlers may close its connections well before it exits.
    constexpr auto kCauseIsSaid = std::chrono::seconds(2);
    if (!has_lost_a_peer(death) || are_all_ranks(deaths_.size(), places)) {
        return false;
    }
    cause_until_ = cause_until_.value_or(now + kCauseIsSaid);
    return true;
}

void Settlement::stop(Job& job, const RestartPolicy& policy, wire::StopReason reason, const std::string& why,
                      bool trace, int signal, bool ends_processes, bool is_requested) {
    constexpr auto kEarlierDeathsAreTold = std::chrono::milliseconds(200);
    // Ranks that have lost a peer turn the stop into a failure, unless a signal has stopped a node. In that case the
    // other ranks' connection errors are expected.
    const bool has_lost_peers = std::exchange(cause_until_, std::nullopt).has_value();
    reason_ = has_lost_peers && signal == 0 ? wire::StopReason::kFailure : reason;
    const bool is_unexplained = std::exchange(is_unexplained_, false);
    stopped_at_ = job.now;
    // Only a failure with a known death can be announced as the job's last round, which gives the workers more time to
    // exit. Hung ranks have nothing more to print, so they need no extra time. If no rank has died (a lease was lost),
    // another round follows even when the restarts are used up.
    const bool may_be_last = reason_ == wire::StopReason::kFailure && !trace && !deaths_.empty();
    last_ = may_be_last && policy.is_used_up(job.now) && !policy.has_forks();
    if (may_be_last && !last_ && policy.cause_matters()) {
        first_cause_known_at_ = job.now + kEarlierDeathsAreTold;
    }
    send_stop(job,
              {job.generation, reason_, why, trace || is_unexplained, last_, signal, ends_processes, is_requested});
}

std::vector<wire::Death> Settlement::deaths(Instant now, const std::vector<NodeEvidence>& nodes) const {
    std::vector<DatedDeath> all = deaths_;
    for (DatedDeath& dated : all) {
        // Recompute each age relative to `now`, because the deaths were reported at different times.
        dated.death.age = now - dated.at;
    }
    return first_cause(std::move(all), traces_, nodes);
}

std::optional<RestartPolicy::Decision> Settlement::judge(const Job& job, RestartPolicy& policy,
                                                         const std::vector<FormerPlace>& places) {
    const std::vector<wire::Death> ordered = deaths(job.now, evidence_of_nodes(job, places));
    // The round has failed only if a worker died by itself. Deaths while a round stops for a change of membership are
    // caused by that change, and are not failures either.
    const bool failed = std::any_of(ordered.begin(), ordered.end(),
                                    [](const wire::Death& death) { return !death.told_to_end && !left_early(death); });
    if (reason_ != wire::StopReason::kFailure || !failed) {
        return std::nullopt;
    }
    RestartPolicy::Decision decision = judge_deaths(policy, ordered, stopped_at_ - opened_at_, stopped_at_);
    if (decision.over) {
        decision.over->traces = without_common_threads(traces_);
        put_odd_ones_first(decision.over->traces);
    }
    return decision;
}

// The first cause decides whether the job ends, through its exit code or because it repeats. Once that cause is known
// and would end the job, the stop is sent again and marked as the last, which gives workers the longer grace period.
bool Settlement::on_time(Job& job, const RestartPolicy& policy) {
    if (take_if_due(first_cause_known_at_, job.now)) {
        const std::vector<wire::Death> ordered = deaths(job.now);
        if (!ordered.empty() && policy.would_end(ordered, stopped_at_ - opened_at_, stopped_at_)) {
            send_stop(job, {job.generation, reason_, describe(ordered.front()), false, true});
        }
    }
    is_unexplained_ = take_if_due(cause_until_, job.now);
    return is_unexplained_;
}

std::optional<Instant> Settlement::next_deadline() const {
    return earliest({cause_until_, first_cause_known_at_});
}

std::vector<NodeEvidence> evidence_of_nodes(const Job& job, const std::vector<FormerPlace>& places) {
    std::vector<NodeEvidence> nodes;
    for (const FormerPlace& place : places) {
        nodes.push_back({place.name, nodes.empty() ? 0 : nodes.back().base_rank + nodes.back().workers, place.workers});
    }
    for (const auto& [id, peer] : job.roster) {
        if (peer.member && std::cmp_less(*peer.member, nodes.size())) {
            NodeEvidence& node = nodes[static_cast<std::size_t>(*peer.member)];
            node.name = job.name_of(peer);
            node.hardware = peer.ready ? peer.hardware : wire::HardwareFault{};
        }
    }
    return nodes;
}

wire::Death loss_of_node(std::string node, std::string why) {
    wire::Death loss;
    loss.kind = wire::DeathKind::kNodeLost;
    loss.node = std::move(node);
    loss.message = std::move(why);
    return loss;
}

RestartPolicy::Decision judge_deaths(RestartPolicy& policy, const std::vector<wire::Death>& deaths, Duration round_age,
                                     Instant at) {
    RestartPolicy::Decision decision = policy.judge(deaths, round_age, at);
    if (decision.over) {
        decision.over->deaths = deaths;
    }
    const wire::Death& first = deaths.front();
    const std::string log = first.log_file.empty() ? "" : " (" + first.node + ":" + first.log_file + ")";
    UserMessage& message = decision.message = cause_of_restart(first);
    (message.why.empty() ? message.what : message.why) += log;
    message.outcome = (first.undecided ? "the evidence blames no node; " : "") + decision.text;
    wire::Death& cause = decision.cause.emplace();
    cause.kind = first.kind;
    cause.rank = first.rank;
    cause.node = first.node;
    cause.status = first.status;
    return decision;
}

}  // namespace ddl::core
