// Declares a reader function for each platform in platform_table.hpp. A reader finds out from the platform's variables
// and files which nodes take part in the job.
//
// A reader returns nullopt if the job has only one node, or if it cannot tell. read_group_of_table() fills in the name
// of the returned group.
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
    // Returns the value of an environment variable as a count, or -1 if the variable is not set or is no valid count.
    [[nodiscard]] int number(std::string_view variable) const {
        return parse_count(text(variable), 0, kMaxNodes * kMaxWorkersPerNode).value_or(-1);
    }
    // Returns the contents of a file, or an empty string if the file cannot be read.
    [[nodiscard]] std::string file(const std::string& path) const {
        return host.read_file && !path.empty() ? host.read_file(path).value_or("") : "";
    }
};

inline constexpr const char* kTypeNodesAndEndpoint =
    "start ddlaunch on each node with --nnodes and --rdzv-endpoint HOST:29400";

// These readers are in batch_systems.cpp. A batch system lists the job's hosts, and a separate tool such as mpirun
// starts the launchers on them.
[[nodiscard]] std::optional<TaskGroup> read_flux(const PlatformFacts& facts);
// This reader also handles PBS jobs that use Cray's PALS launcher.
[[nodiscard]] std::optional<TaskGroup> read_pbs(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_lsf(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_grid_engine(const PlatformFacts& facts);

// These readers are in container_services.cpp. Their platforms start the command once on each node, and number the
// nodes.
[[nodiscard]] std::optional<TaskGroup> read_sagemaker(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_aws_batch(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_azure_ml(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_vertex(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_skypilot(const PlatformFacts& facts);
// This reader handles the Kubernetes operators Volcano and PAI.
[[nodiscard]] std::optional<TaskGroup> read_kubernetes(const PlatformFacts& facts);
[[nodiscard]] std::optional<TaskGroup> read_unknown_platform(const PlatformFacts& facts);

}  // namespace ddl::plan
