// The sub-commands that start no job: `config`, `env`, and what the workers of `test` and `ray` do.
//
// Called by main; each returns the process's exit code and says on stdout what it has done, on stderr why not.
#pragma once

#include <string>

#include "base/result.hpp"
#include "plan/chores.hpp"
#include "plan/host_facts.hpp"

namespace ddl::run {

[[nodiscard]] int do_chore(const plan::Chore& chore, const plan::HostFacts& host);

[[nodiscard]] int write_config(const plan::WriteConfig& wish, const plan::HostFacts& host);
[[nodiscard]] int describe_machine(const plan::DescribeMachine& wish, const plan::HostFacts& host);
[[nodiscard]] int work_for_test(const plan::HostFacts& host);
[[nodiscard]] int run_ray_node(const plan::RayNode& wish, const plan::HostFacts& host);

// Also for main: a text for stdout, and the one line for stderr that goes with exit code 2.
[[nodiscard]] int print(const std::string& text);
[[nodiscard]] int complain(const Error& error);

}  // namespace ddl::run
