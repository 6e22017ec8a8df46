// Names the first cause of a failed round from ranked evidence, and decides whether it counts against a node.
//
// Nothing else orders deaths or sets Death::undecided. Pure; used by the coordinator, and by agents to choose what they
// tell it. Deaths with equal evidence are ordered by time. A death dates from the error that the process had printed,
// since some take seconds to end afterwards, or are stopped by the launcher meanwhile (Death::told_to_end).
#pragma once

#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/death.hpp"

namespace ddl::core {

// The strongest comes first. A rival is a death on another node that may as well have been the cause.
enum class Evidence : std::uint8_t {
    // What is known of the rank                                                 | Its node is counted
    kHardware,    // a device of its node has broken in this round               | always
    kAwaited,     // stacks or NCCL's counters show that others waited for it    | if they are sure of one node
    kFailure,     // it was killed, lost or hung, or failed by itself            | if killed or lost, or without a rival
    kBareExit,    // it only exited with 1 or aborted, and another left an error | never
    kPeerMemory,  // it could not reach the memory of another GPU                | without a rival
    kLeftEarly,   // it exited with 0, or died after the end of its script       | never
    kOldError,    // it printed an error well before, and still ran              | never
    kBothErrors,  // it printed an error, and also lost a peer                   | never
    kSurvivor     // it lost a peer, timed out, or repeated another's error      | never
};

struct NodeEvidence {
    std::string name;
    int base_rank = 0;
    int workers = 0;
    wire::HardwareFault hardware{};
};

struct DatedDeath {
    wire::Death death;
    Instant at{};  // on the coordinator's clock
};

// A lost host is noticed later than what it does to its peers: a loss within this time after the death of another
// node's worker comes first. What the lost node itself had reported before stays before.
inline constexpr Duration kLossLag = std::chrono::seconds(1);

// A process that is killed closes its sockets before its death can be noticed, so a peer's exit may be noticed sooner.
inline constexpr Duration kSuddenDeathLag = std::chrono::milliseconds(50);

// A process may take this long to end after its last error. If it still runs later, it has most likely caught the
// error, which then ranks below the failures of others.
inline constexpr Duration kSlowestExit = std::chrono::seconds(30);

// A process may stay in its main program this long, to clean up after it has logged a fatal error.
inline constexpr Duration kSlowestTidying = std::chrono::seconds(1);

// Returns the deaths with the cause first, and adds one for an awaited rank or a broken device that has none. An exit
// with 0 is kept only as the cause. Without `nodes` the evidence is partial: `undecided` is left open, and
// survivors that exited with 0 are kept too.
[[nodiscard]] std::vector<wire::Death> first_cause(std::vector<DatedDeath> deaths,
                                                   const std::vector<wire::Trace>& traces = {},
                                                   const std::vector<NodeEvidence>& nodes = {});

// True if the status shows the rank's own failure, and not a success or the result of the launcher's signal.
[[nodiscard]] bool has_own_status(const wire::Death& death);

// True if the rank's error says that it lost a peer, or timed out waiting for one.
[[nodiscard]] bool only_survived(const wire::Death& death);

// It has lost another rank's connection or GPU memory, or repeats its error. The other may be about to say why.
[[nodiscard]] bool has_lost_a_peer(const wire::Death& death);

// It exited with 0 before the others had finished: a failure only if they needed it.
[[nodiscard]] bool left_early(const wire::Death& death);

}  // namespace ddl::core
