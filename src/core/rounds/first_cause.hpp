// Which of several deaths of a round was the first cause: the order of time, as far as the times can be compared.
//
// A death is dated by the error that the process had said, where it had said one: some take seconds to end afterwards,
// and their peers, whose connections broke, are gone before. For the same reason workers count that the launcher itself
// had told to end, if they had said their error before (Death::told_to_end). What only a survivor can say
// (core/agent/last_words.hpp) comes after all else, also after a rank that was gone too early, with code 0. Pure; used
// by the coordinator, and by agents for what they tell it.
#pragma once

#include <vector>

#include "base/time.hpp"
#include "wire/death.hpp"

namespace ddl::core {

struct DatedDeath {
    wire::Death death;
    Instant at{};  // on the coordinator's clock
};

// A lost host is noticed later than what it does to its peers: a loss within this time after the death of another
// node's worker comes first. What the lost node itself had reported before stays before.
inline constexpr Duration kLossLag = std::chrono::seconds(1);

// A process that is killed closes its sockets before its death can be noticed, so a peer's exit may be noticed sooner.
inline constexpr Duration kSuddenDeathLag = std::chrono::milliseconds(50);

// So long a process may take to end after its last error. A traceback that is older, of a process that still ran, was
// most likely caught: it comes after what others died of.
inline constexpr Duration kSlowestExit = std::chrono::seconds(30);

// The same, where it was still in its main program: tidying up after an error that it has logged takes less.
inline constexpr Duration kSlowestTidying = std::chrono::seconds(1);

// First cause first. Of those that left early only one is kept, and none where another cause is known.
[[nodiscard]] std::vector<wire::Death> in_causal_order(std::vector<DatedDeath> deaths);

// Whether its exit status says anything: whoever was ended by the launcher before it could exit has none of its own.
[[nodiscard]] bool has_own_status(const wire::Death& death);

// Another rank had gone before, or never came.
[[nodiscard]] bool only_survived(const wire::Death& death);

// It has lost its connection to another rank, or that one's GPU memory. The other may be about to say why.
[[nodiscard]] bool has_lost_a_peer(const wire::Death& death);

// It exited with 0 before the others had finished: a failure only if they needed it.
[[nodiscard]] bool left_early(const wire::Death& death);

}  // namespace ddl::core
