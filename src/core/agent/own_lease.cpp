#include "core/agent/own_lease.hpp"

#include <algorithm>

namespace ddl::core {
namespace {

// What a node may count on is up to three beats old: its own last lease, and what the coordinator knows of the voters.
// With so many a link may be out for half of the lease timeout, and TCP's own pause after that.
constexpr int kMostBeatsPerLease = 25;
constexpr int kFewestBeatsPerLease = 5;
constexpr int kBeatsOfAllNodes = 2500;  // per lease: what the coordinator of very many answers

// The leases of all nodes rest on the voters' beats, so these never slow down.
int beats_per_lease(int nodes, bool votes) {
    if (votes) {
        return kMostBeatsPerLease;
    }
    return std::clamp(kBeatsOfAllNodes / std::max(1, nodes), kFewestBeatsPerLease, kMostBeatsPerLease);
}

}  // namespace

void OwnLease::expect_answer(const AgentContext& context) {
    silent_at_ = context.now + context.settings.terms.lease;
}

void OwnLease::start_beats(AgentContext& context) {
    if (context.leased()) {
        last_.number = 0;
        granted_until_ = {};
        send_beat(context);
    }
}

void OwnLease::stop_beats() {
    beat_at_.reset();
    silent_at_.reset();
}

void OwnLease::beat_if_due(AgentContext& context, bool saving, bool tearing_down) {
    if (context.due(beat_at_)) {
        send_beat(context, saving, tearing_down);
    }
}

void OwnLease::send_beat(AgentContext& context, bool saving, bool tearing_down) {
    previous_sent_at_ = last_.at;
    last_ = {last_.number + 1, context.now};
    expect_answer(context);
    context.send(wire::Beat{last_.number, saving, tearing_down});
}

// The second beat follows at once: it tells the coordinator that the first lease has arrived.
void OwnLease::on_lease(AgentContext& context, const wire::Lease& lease, bool revocable) {
    if (lease.number != last_.number || last_.answered) {
        return;
    }
    last_.answered = true;
    silent_at_.reset();
    take(context, lease.number, lease.limit, revocable);
    if (lease.number == 1) {
        send_beat(context);
    } else {
        const wire::JobConfig& terms = context.settings.terms;
        beat_at_ = std::max(context.now, last_.at + terms.lease / beats_per_lease(terms.max_nodes, votes_));
    }
}

void OwnLease::take(const AgentContext& context, std::uint64_t beat, Duration limit, bool revocable) {
    if (beat != last_.number && beat + 1 != last_.number) {
        return;
    }
    const Instant until = (beat == last_.number ? last_.at : previous_sent_at_) + limit;
    granted_until_ = revocable ? until : std::max(granted_until_, until);
    if (fence_at_ || (in_round_ && is_valid(context))) {
        fence_at_ = granted_until_;
    }
}

bool OwnLease::begin_round(const AgentContext& context, const wire::Assignment& assignment, bool revocable) {
    if (!context.leased()) {
        return true;
    }
    const std::vector<wire::Contact>& voters = assignment.config.voters;
    votes_ = std::any_of(voters.begin(), voters.end(), [&context](const wire::Contact& voter) {
        return voter.incarnation == context.settings.node.incarnation;
    });
    take(context, assignment.lease_beat, assignment.lease_limit, revocable);
    if (!is_valid(context)) {
        return false;
    }
    in_round_ = true;
    fence_at_ = granted_until_;
    return true;
}

}  // namespace ddl::core
