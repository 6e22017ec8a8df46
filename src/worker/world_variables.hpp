// Reading a World out of environment variables: what all of its sources share.
//
// For world*.cpp and run_elastic. Everything that is wrong is thrown as EnvironmentError, whose text names the
// variables.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ddlaunch/worker.hpp"

namespace ddl::worker {

using Names = std::vector<const char*>;

// An empty variable is as good as none.
[[nodiscard]] std::optional<std::string> variable(const char* name);
[[nodiscard]] std::string text_of(const char* name);  // empty if there is none
[[nodiscard]] bool any_of(const Names& names);

// Like setenv, but safe beside threads that call getenv: the process gets a new environment, and the old one stays.
void set_variables(const std::vector<std::pair<std::string, std::string>>& variables);

[[nodiscard]] std::int64_t number(const char* name, std::int64_t least, std::int64_t most);
[[nodiscard]] std::int64_t number_or(const char* name, std::int64_t otherwise, std::int64_t least, std::int64_t most);
// A number of `rank` that is smaller than `limit`, which `size` says.
[[nodiscard]] int below(const char* rank, const char* size, int limit);

// Throws, with what is there and what is missing, unless all are there.
void need_all(const Names& names, const char* advice);

struct RankNames {
    const char* rank;
    const char* size;
    const char* local_rank;
    const char* local_size;
};
void take_ranks(const RankNames& names, ddlaunch::World& world);

// MASTER_ADDR and MASTER_PORT into the world. False if neither is there; one alone is refused with the advice.
[[nodiscard]] bool take_master(ddlaunch::World& world, const char* advice);

}  // namespace ddl::worker
