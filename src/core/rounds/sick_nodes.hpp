// Keeps a node out of the rounds when its hardware is broken, or it has caused failure after failure.
//
// Part of the coordinator; the state is in its Ledger. An excluded node stays connected, and goes on coordinating if it
// did. It is used again when the job would otherwise have too few nodes, so an exclusion never ends a job.
#pragma once

#include <set>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

// There is a spare, or the job may shrink. `size`: nodes of the current round.
[[nodiscard]] bool can_do_without_a_node(const Job& job, int size);

// The ready nodes that the next round does without. `former_size`: nodes of the last round.
[[nodiscard]] std::set<PeerId> nodes_to_leave_out(const Job& job, const wire::JobRecord& record, int former_size);

// A round opens with `members`: notes and announces who is excluded from now on, and who is used again.
void update_exclusions(Job& job, Ledger& ledger, const std::set<PeerId>& left_out,
                       const std::vector<Candidate>& members);

// Sets Peer::excluded, so that the job does not grow by such a node.
void mark_excluded(Job& job, const wire::JobAccount& account);

// A round stops, and a spare's --node-check may be days old: it is not ready until it has passed another.
void repeat_checks_of_spares(Job& job);

// Tells all nodes when a restart's failure shows a pattern that the one before did not.
void announce_pattern(Job& job, const wire::FailureStreak& before, const wire::FailureStreak& streak);

}  // namespace ddl::core
