// A round in which no rank writes anything any more (--hang-timeout).

#include <algorithm>
#include <csignal>

#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {

// Most jobs write on one rank only, so it counts for how long all nodes were silent at the same time. A node that has
// written since is known by its word growing old.
void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::Silent& silent) {
    const Duration limit = settings_.terms.hang_timeout;
    if (!peer.member || silent.generation != generation_ || phase_ != Phase::kRunning || limit <= Duration::zero()) {
        return;
    }
    peer.silent_since = now_ - std::clamp(silent.lasted, Duration::zero(), now_ - opened_at_);
    peer.silent_until = now_;
    Instant since = opened_at_;
    Instant until = now_;
    for (const auto& [id, member] : peers_) {
        if (!member.member || member.finished) {
            continue;
        }
        if (!member.silent_since) {
            return;
        }
        since = std::max(since, *member.silent_since);
        until = std::min(until, member.silent_until);
    }
    if (until - since < limit) {
        return;
    }
    wire::Death hang;  // of no rank: it is not known who is to blame
    hang.kind = wire::DeathKind::kHung;
    hang.status = SIGABRT;
    hang.message = "no rank wrote anything within --hang-timeout, " + decimal(seconds(limit)) + " s";
    note_death(hang);
    stop_round(wire::StopReason::kFailure, describe(hang), true);
}

}  // namespace ddl::core
