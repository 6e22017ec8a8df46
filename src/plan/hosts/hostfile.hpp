// DeepSpeed's hostfile ("worker-0 slots=4") and its --include/--exclude filters ("worker-0@worker-1:0,2").
//
// Pure: text in, hosts with the ids of their slots out, in the hostfile's order, which is the order of ranks. Called by
// plan/launchers. An error says where it is and what was expected there. Never opens a file, never looks up a name.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

struct HostSlots {
    std::string host;
    std::vector<int> slots;  // ascending, each once

    friend bool operator==(const HostSlots&, const HostSlots&) = default;
};

struct Hostfile {
    std::vector<HostSlots> hosts;
    std::vector<std::string> warnings;  // text after the number of slots that is no comment
};

// What ssh can be told to reach: a name or address (IPv6 without brackets), maybe with USER@ in front; never what it
// would take for an option.
[[nodiscard]] Result<void> check_host_name(std::string_view text);
[[nodiscard]] std::string without_user(const std::string& host);

// `name` is what messages call the file.
[[nodiscard]] Result<Hostfile> parse_hostfile(std::string_view text, const std::string& name);

// A batch system's list: a line with a bare host for each slot (PBS, LSF), or HOST SLOTS QUEUE@HOST ... (Grid Engine).
// None: some line is of another kind.
[[nodiscard]] std::optional<std::vector<HostSlots>> parse_node_file(std::string_view text);

// The names in a hostfile of Open MPI ("h1 slots=4"), Intel MPI or MPICH ("h1:4"), in its order, each once.
[[nodiscard]] Result<std::vector<std::string>> hosts_of_mpi(std::string_view text, const std::string& file);

// Only what the filter names, or all but that. A bare host means all its slots; hosts left without a slot are dropped.
[[nodiscard]] Result<std::vector<HostSlots>> include_hosts(const std::vector<HostSlots>& pool, std::string_view filter);
[[nodiscard]] Result<std::vector<HostSlots>> exclude_hosts(const std::vector<HostSlots>& pool, std::string_view filter);

}  // namespace ddl::plan
