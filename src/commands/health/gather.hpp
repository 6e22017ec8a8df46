// The facts that a node finds out by itself: from the kernel, the GPU driver, files and the resolver.
//
// Called by commands/health/survey; decides nothing. What may hang is asked in a thread, which is left behind when its
// time is over. The process must therefore end by _exit() or exec.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "commands/health/facts.hpp"

namespace ddl::commands::health {

// What a worker of the test is told (plan/node_test.hpp), in front of its environment.
struct Settings {
    std::vector<std::string> variables;  // NAME=VALUE

    [[nodiscard]] std::string operator[](std::string_view name) const;  // empty where there is none
};

void gather_machine(const Settings& settings, NodeFacts& facts);   // shared memory, limits, GPUs; 30 s at most
void gather_versions(const Settings& settings, NodeFacts& facts);  // 40 s at most

// After gather_machine(): the libnccl that the program would load, where there are GPUs; 30 s at most.
void gather_nccl(const Settings& settings, NodeFacts& facts);

// After gather_machine(). Finds broken GPUs and ports; the function that it returns adds what has broken since.
[[nodiscard]] std::function<void(NodeFacts&)> watch_hardware(const Settings& settings, NodeFacts& facts);

// `source`: this node's address on the way to the others.
void gather_interfaces(const Settings& settings, const std::string& source, NodeFacts& facts);

// For each name its addresses, kNothing, or an empty text where the resolver cannot say; 5 s at most.
[[nodiscard]] std::vector<std::string> resolve_all(const std::vector<std::string>& names);

}  // namespace ddl::commands::health
