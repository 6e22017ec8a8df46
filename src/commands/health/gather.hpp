// Gathers the facts for `ddlaunch test` that a node can find out by itself, from the kernel, the GPU driver, files and
// the name resolver.
//
// survey.hpp calls these functions, which judge nothing. Each query that may hang runs in a thread, which is abandoned
// if it times out. Since such a thread may still be running, the process must end with _exit() or exec.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "commands/health/facts.hpp"

namespace ddl::commands::health {

// The settings of a test worker: its NAME=VALUE arguments (see plan/node_test.hpp), followed by its environment. An
// argument therefore overrides an environment variable of the same name.
struct Settings {
    std::vector<std::string> variables;  // Each entry has the form NAME=VALUE.

    // Returns the value of the setting `name`, or an empty string if there is no such setting.
    [[nodiscard]] std::string operator[](std::string_view name) const;
};

// Gathers the facts about shared memory, resource limits and GPUs. Blocks for at most 30 s.
void gather_machine(const Settings& settings, NodeFacts& facts);
// Gathers the versions of ddlaunch, the program, Python and its packages. Blocks for at most 40 s.
void gather_versions(const Settings& settings, NodeFacts& facts);

// Finds the libnccl that the program would load, if the node has NVIDIA GPUs. Call gather_machine() first. Blocks for
// at most 30 s.
void gather_nccl(const Settings& settings, NodeFacts& facts);

// Records broken GPUs and InfiniBand ports in `facts`. Call gather_machine() first. The returned function repeats the
// check, to find devices that have broken in the meantime.
[[nodiscard]] std::function<void(NodeFacts&)> watch_hardware(const Settings& settings, NodeFacts& facts);

// Gathers the host name, the addresses and the facts about network interfaces. `source` is the local address from which
// this node reaches the other nodes.
void gather_interfaces(const Settings& settings, const std::string& source, NodeFacts& facts);

// Resolves the host names in parallel, and blocks for at most 5 s. The result for each name is its space-separated
// addresses, kNothing if it has no address, or an empty string if the resolver failed or timed out.
[[nodiscard]] std::vector<std::string> resolve_all(const std::vector<std::string>& names);

}  // namespace ddl::commands::health
