// What a test knows of one node, and how that travels through the workers' store.
//
// Plain values, filled by commands/health/survey and judged by commands/health/judge. Their size does not depend on the
// number of nodes. What could not be found out is empty or kUnknown, and is never held against a node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::commands::health {

inline constexpr std::int64_t kUnknown = -1;
inline constexpr std::int64_t kUnlimited = std::int64_t{1} << 60;
inline constexpr std::int64_t kBlockBytes = 1 << 20;     // what is timed on a link
inline constexpr std::string_view kNothing = "nothing";  // what a name without addresses resolves to

struct Version {
    std::string of;  // "the NVIDIA driver"
    std::string value;
};

// The interface that NCCL or Gloo would take.
struct InterfaceChoice {
    std::string setting;  // of its variable; empty: not set
    std::string name;     // empty: none fits
};

enum class Outcome : std::uint8_t { kNotTried, kRight, kBusy, kFailed, kHung, kWrong };

// With NCCL: on one GPU, within a node, or with the GPUs of two nodes.
struct AllReduce {
    Outcome outcome = Outcome::kNotTried;
    std::string detail{};  // the call that failed or hung, and its error
    std::string gpu{};     // "GPU 2 (0000:65:00.0)"; of several GPUs only those that are to blame
    std::string model{};
    std::int64_t best_us = kUnknown;
    std::int64_t megabytes = kUnknown;  // per second

    [[nodiscard]] bool is_fault() const {
        return outcome >= Outcome::kFailed;
    }
    // A very short run tells more of the processor that has launched it.
    [[nodiscard]] bool lags_behind(std::int64_t usual_megabytes) const {
        return megabytes < usual_megabytes / 2 && best_us > 200;
    }
    [[nodiscard]] std::string text() const;  // "gives a wrong sum"
};

// From this node to one of its partners.
struct Link {
    std::int64_t peer = 0;
    std::string resolved{};           // the peer's host name as addresses, with blanks between
    std::string refusal{};            // why no connection came about
    bool stalled = false;             // connected, but packets of full size do not arrive
    std::int64_t best_us = kUnknown;  // of the fastest block
    std::int64_t wire_us = kUnknown;  // of the median block, less the time that either end waited for a processor
    bool has_nccl = false;            // TCP works, and both ends try the same NCCL in the same role
    AllReduce all_reduce{};
};

struct NodeFacts {
    std::string name;  // for people
    std::string role;
    std::string unanswered;  // what was asked and did not answer in time

    std::int64_t shm_bytes = kUnknown;
    std::int64_t shm_free = kUnknown;
    bool shm_read_only = false;
    std::int64_t open_files = kUnknown;
    std::int64_t processes = kUnknown;
    std::int64_t address_space = kUnknown;
    std::int64_t locked_memory = kUnknown;  // known only where RDMA depends on it
    bool has_gpus = false;
    std::string gpu_users;       // "process 7 holds 3 GiB of GPU 0"
    std::string hardware_fault;  // see core/agent/hardware_judge.hpp
    std::string ports_down;      // InfiniBand ports that are down, and were up before
    std::vector<Version> versions;

    bool has_nvidia_gpus = false;
    bool has_mig = false;      // NCCL does not support all-reduces between MIG instances
    std::string nccl_library;  // empty: NCCL is not tried
    std::string nccl_version;
    std::vector<AllReduce> gpus;  // each alone
    AllReduce within;
    // A snapshot's round trip on each GPU. These are not encoded, so that older releases can read the rest.
    std::vector<AllReduce> round_trips;

    // By this node's clock, in ms since 1970: one instant, the same for all nodes, lies between the two.
    std::int64_t clock_before = kUnknown;
    std::int64_t clock_after = kUnknown;

    // All below is empty where the nodes meet on loopback.
    std::string host_name;
    std::string addresses;  // of all interfaces, with blanks between
    std::string own_resolved;
    std::string master_resolved;
    std::string route;  // the interface towards the other nodes
    InterfaceChoice nccl;
    InterfaceChoice gloo;
    std::string interface;  // on which the links are tested
    std::string address;
    std::int64_t port = 0;
    std::int64_t mtu = kUnknown;
    std::int64_t megabits = kUnknown;  // per second, as the interface has negotiated
    std::vector<Link> links;
};

[[nodiscard]] std::string encode(NodeFacts facts);
// nullopt for what encode() has not written. Texts come out printable, numbers between kUnknown and kUnlimited.
[[nodiscard]] std::optional<NodeFacts> decode(std::string_view text);
[[nodiscard]] std::string encode(AllReduce run);
[[nodiscard]] std::optional<AllReduce> decode_all_reduce(std::string_view text);

[[nodiscard]] std::string size_text(std::int64_t bytes);  // "64 MiB"

}  // namespace ddl::commands::health
