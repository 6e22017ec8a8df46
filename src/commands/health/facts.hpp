// Defines the facts that `ddlaunch test` collects about one node, and their encoding for the workers' key-value store.
//
// survey.hpp fills in these plain values, and judge.hpp evaluates them. Their size does not depend on the number of
// nodes. A fact that could not be determined is empty or kUnknown, and never counts as a fault of the node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::commands::health {

inline constexpr std::int64_t kUnknown = -1;
inline constexpr std::int64_t kUnlimited = std::int64_t{1} << 60;
// The speed of a link is measured by timing the transfer of blocks of this size.
inline constexpr std::int64_t kBlockBytes = 1 << 20;
// This text stands in place of the addresses of a host name that resolves to no address.
inline constexpr std::string_view kNothing = "nothing";

struct Version {
    std::string of;  // The software that has this version, such as "the NVIDIA driver".
    std::string value;
};

// The network interface that NCCL or Gloo would use on a node.
struct InterfaceChoice {
    // The value of NCCL_SOCKET_IFNAME or GLOO_SOCKET_IFNAME. It is empty if the variable is not set.
    std::string setting;
    std::string name;  // The name of the selected interface. It is empty if no interface matches.
};

enum class Outcome : std::uint8_t { kNotTried, kRight, kBusy, kFailed, kHung, kWrong };

// The result of one NCCL all-reduce, which ran on a single GPU, on all GPUs of a node, or on the GPUs of two nodes.
struct AllReduce {
    Outcome outcome = Outcome::kNotTried;
    std::string detail{};  // the call that failed or hung, and its error
    // Names the GPU, as in "GPU 2 (0000:65:00.0)". For an all-reduce on several GPUs, it names only the faulty ones.
    std::string gpu{};
    std::string model{};
    std::int64_t best_us = kUnknown;
    std::int64_t megabytes = kUnknown;  // The measured bandwidth, in megabytes per second.

    [[nodiscard]] bool is_fault() const {
        return outcome >= Outcome::kFailed;
    }
    // Whether this all-reduce reached less than half of the usual bandwidth. A run of at most 200 microseconds never
    // counts as slow, because its time depends more on the CPU that launched it than on the GPU.
    [[nodiscard]] bool lags_behind(std::int64_t usual_megabytes) const {
        return megabytes < usual_megabytes / 2 && best_us > 200;
    }
    [[nodiscard]] std::string text() const;  // Describes the failure for a message, as in "gives a wrong sum".
};

// The test results for the network link from this node to one of its partners (a node that it is paired with).
struct Link {
    std::int64_t peer = 0;
    // The addresses to which this node resolves the peer's host name, separated by spaces.
    std::string resolved{};
    // The reason why connecting to the peer failed. It is empty if the connection was made.
    std::string refusal{};
    bool stalled = false;  // Whether the connection was made, but full-size packets do not arrive.
    // The shortest time that sending a block of kBlockBytes took, in microseconds.
    std::int64_t best_us = kUnknown;
    // The median time for a block in microseconds, not counting the time that either end waited for a CPU.
    std::int64_t wire_us = kUnknown;
    // Whether NCCL is to be tested on this link. That requires working TCP, and the same role and NCCL version on both
    // ends.
    bool has_nccl = false;
    AllReduce all_reduce{};
};

struct NodeFacts {
    std::string name;  // The node's name as it appears in messages.
    std::string role;
    // Names the first query that timed out, as in "the GPU driver within 30 s". It is empty if none did.
    std::string unanswered;

    std::int64_t shm_bytes = kUnknown;
    std::int64_t shm_free = kUnknown;
    bool shm_read_only = false;
    std::int64_t open_files = kUnknown;
    std::int64_t processes = kUnknown;
    std::int64_t address_space = kUnknown;
    // The limit on locked memory. It is read only if the node has InfiniBand and the limit applies to the process.
    std::int64_t locked_memory = kUnknown;
    bool has_gpus = false;
    std::string gpu_users;  // Lists the processes that hold GPU memory, as in "process 7 holds 3 GiB of GPU 0".
    // Describes the device fault that core::HardwareJudge has found. It is empty if there is none.
    std::string hardware_fault;
    std::string ports_down;  // InfiniBand ports that are down, and were up before
    std::vector<Version> versions;

    bool has_nvidia_gpus = false;
    // Whether a visible device is a MIG instance. NCCL does not support all-reduces between MIG instances.
    bool has_mig = false;
    // The path of the NCCL library to test. If it is empty, NCCL is not tested on this node.
    std::string nccl_library;
    std::string nccl_version;
    std::vector<AllReduce> gpus;  // The result of an all-reduce on each GPU by itself.
    AllReduce within;
    // For each GPU, the result of copying GPU memory to the host and back, as a snapshot does.
    std::vector<AllReduce> round_trips;

    // This node's wall clock just before and just after a barrier of all nodes, in ms since 1970. The moment at which
    // the barrier opened is the same for all nodes, and lies between the two readings.
    std::int64_t clock_before = kUnknown;
    std::int64_t clock_after = kUnknown;

    // All of the following members keep their defaults if the nodes reach each other over the loopback interface.
    std::string host_name;
    std::string addresses;  // The addresses of all network interfaces, separated by spaces.
    std::string own_resolved;
    std::string master_resolved;
    std::string route;  // The interface through which the other nodes are reached.
    InterfaceChoice nccl;
    InterfaceChoice gloo;
    std::string interface;  // The interface on which the links are tested.
    std::string address;
    std::int64_t port = 0;
    std::int64_t mtu = kUnknown;
    std::int64_t megabits = kUnknown;  // The speed that `interface` has negotiated, in megabits per second.
    std::vector<Link> links;
};

[[nodiscard]] std::string encode(NodeFacts facts);
// Parses the output of encode(), and returns nullopt for malformed text. In the result, all strings are printable and
// all numbers are clamped to the range from kUnknown to kUnlimited.
[[nodiscard]] std::optional<NodeFacts> decode(std::string_view text);
[[nodiscard]] std::string encode(AllReduce run);
[[nodiscard]] std::optional<AllReduce> decode_all_reduce(std::string_view text);

[[nodiscard]] std::string size_text(std::int64_t bytes);  // Formats a size, as in "64 MiB".

}  // namespace ddl::commands::health
