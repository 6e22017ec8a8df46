// A failing round of a training, made from a seed: what goes wrong, and what each rank does about it.
//
// It describes programs, and knows nothing of how ddlaunch judges them. blame_job.hpp plays it.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace ddl::sim::blame {

enum class Fault {
    kException,
    kLoggedException,
    kErrorFile,
    kReasonInWords,
    kExitCode,
    kEarlySuccess,
    kSignal,
    kTerminate,
    kCudaError,
    kOutOfMemory,
    kHang,
    kLostNode,
    kBrokenGpu,
    kStalledNetwork,  // this and the following have no culprit
    kResetNetwork,
    kBugOnAllRanks,
    kCount
};
inline constexpr auto kFaultNames = std::to_array<std::string_view>(
    {"exception", "logged exception", "error file", "reason in words", "exit code", "early exit 0", "signal",
     "C++ terminate", "CUDA error", "OOM kill", "hang", "lost node", "broken GPU", "stalled network", "reset network",
     "bug on all ranks"});
static_assert(kFaultNames.size() == static_cast<std::size_t>(Fault::kCount));

// Where a rank's main thread is. In kLossItem and kCopyToGpu it waits for its GPU, in a line of the script.
enum class Place { kCollective, kBackward, kLossItem, kCopyToGpu, kLoading, kSaving, kCleanUp, kAfterMain };

// What a text would tell a person who reads it.
enum class Meaning { kNothing, kOwnError, kReason, kLostPeer, kTimeout };

struct Action {
    enum class Kind { kStderr, kStdout, kErrorFile, kMove, kDisconnect, kExit, kDie };
    Duration after{};  // the script's start
    Kind kind = Kind::kStderr;
    std::string text{};
    Meaning meaning = Meaning::kNothing;
    Place place = Place::kCleanUp;  // of kMove
    int status = 0;                 // the code of kExit, or the signal of kDie
};
using Script = std::vector<Action>;

// A rank follows at most one of on_fault, on_lost_peer and on_timeout. An empty script means that it does not react.
struct Rank {
    Script training;  // starts with the round
    Script on_fault;
    Script on_lost_peer;
    Script on_timeout;
    Script on_sigterm;
    Duration notices_after{};    // a peer has closed its connections
    Duration times_out_after{};  // the fault
    Duration teardown{};         // in the kernel, after its connections have closed
    bool has_readable_stack = true;
    bool is_behind = false;  // it has launched the fewest collectives
};

struct NodeDelays {
    Duration messages{};  // to and from the coordinator, which is on node 0
    Duration stacks{};    // until they are all read
};

enum class Stdout { kWithStderr, kCaptured, kUnseen, kCount };

inline constexpr Duration kFaultTime = std::chrono::minutes(15);

struct Round {
    Fault fault = Fault::kException;
    std::optional<int> culprit;
    std::string reason;  // what the culprit says, if it says anything
    int ranks_per_node = 1;
    std::vector<Rank> ranks;
    std::vector<NodeDelays> nodes;
    Stdout standard_out = Stdout::kWithStderr;
    Duration hang_timeout{};  // zero: none
    Duration loss_noticed_after{};
    bool has_nccl_counters = false;

    [[nodiscard]] int node_of(int rank) const {
        return rank / ranks_per_node;
    }
};

[[nodiscard]] Round make_round(std::uint64_t seed);

}  // namespace ddl::sim::blame
