// How each platform of plan/schedulers/platform_table says who takes part in a job.
//
// A reader gives no group where the job has one node, or where it cannot tell. The table fills in the name.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/schedulers/mpi_environment.hpp"
#include "plan/schedulers/platform.hpp"

namespace ddl::plan {

struct PlatformFacts {
    const HostFacts& host;
    std::optional<MpiProcess> mpi;

    [[nodiscard]] std::string text(std::string_view variable) const {
        return std::string(lookup(host.environment, variable).value);
    }
    [[nodiscard]] bool has(std::string_view variable) const {
        return !lookup(host.environment, variable).value.empty();
    }
    // -1: it is not set, or no number.
    [[nodiscard]] int number(std::string_view variable) const {
        return parse_count(text(variable), 0, kMaxNodes * kMaxWorkersPerNode).value_or(-1);
    }
    // Empty: it cannot be read.
    [[nodiscard]] std::string file(const std::string& path) const {
        return host.read_file && !path.empty() ? host.read_file(path).value_or("") : "";
    }
};

inline constexpr const char* kTypeNodesAndEndpoint =
    "start ddlaunch on each node with --nnodes and --rdzv-endpoint HOST:29400";

// batch_systems.cpp: they list hosts, and something else starts the launchers.
[[nodiscard]] std::optional<TaskGroup> read_flux(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_pbs(const PlatformFacts& facts);  // also with Cray's PALS
[[nodiscard]] std::optional<TaskGroup> read_lsf(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_grid_engine(const PlatformFacts& facts);

// container_services.cpp: they start the command once on each node, and number the nodes.
[[nodiscard]] std::optional<TaskGroup> read_sagemaker(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_aws_batch(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_azure_ml(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_vertex(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_skypilot(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_kubernetes(const PlatformFacts& facts);  // Volcano, PAI
[[nodiscard]] std::optional<TaskGroup> read_unknown_platform(const PlatformFacts& facts);

}  // namespace ddl::plan
