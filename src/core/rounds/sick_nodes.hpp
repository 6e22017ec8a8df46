// Keeps a node out of the rounds when its hardware is broken, or it has caused failure after failure.
//
// These functions are part of the coordinator, and keep their state in its Ledger. An excluded node stays connected,
// and remains the coordinator if it was. It is used again when the job would otherwise have too few nodes, so an
// exclusion never ends a job.
#pragma once

#include <set>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

// Whether the job could go on without one of its nodes, because it has a spare or may shrink. `size` is the number of
// nodes in the current round.
[[nodiscard]] bool can_do_without_a_node(const Job& job, int size);

// Returns the ready nodes that the next round should leave out because they seem faulty. `former_size` is the number of
// nodes in the last round.
[[nodiscard]] std::set<PeerId> nodes_to_leave_out(const Job& job, const wire::JobRecord& record, int former_size);

// Call this when a round opens with `members`. It records and announces which nodes are newly excluded, and which
// excluded nodes are used again.
void update_exclusions(Job& job, Ledger& ledger, const std::set<PeerId>& left_out,
                       const std::vector<Candidate>& members);

// Copies the account's exclusions to Peer::excluded, so that the job does not restart to add an excluded node.
void mark_excluded(Job& job, const wire::JobAccount& account);

// Makes the spare nodes run their --node-check again when a round stops, because their last check may be days old. A
// spare does not count as ready until it has passed the new check.
void repeat_checks_of_spares(Job& job);

// Warns all nodes when the latest failure reveals a new pattern: the failure has followed a rank to another node, or
// the same error has ended three rounds in a row.
void announce_pattern(Job& job, const wire::FailureStreak& before, const wire::FailureStreak& streak);

}  // namespace ddl::core
