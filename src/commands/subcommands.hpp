// The sub-commands that start no job: `store`, `config`, `env`, and what the workers of `test` and `ray` do.
//
// Called by main; each returns the process's exit code and says on stdout what it has done, on stderr why not.
#pragma once

#include <optional>
#include <string>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/subcommands.hpp"

namespace ddl::commands {

[[nodiscard]] int perform(const plan::ServeStore& wish, const plan::HostFacts& host);  // until SIGINT or SIGTERM
[[nodiscard]] int perform(const plan::AskJob& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::WriteConfig& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::WriteTimeline& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::ManageSnapshots& request, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::MakeToken& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::DescribeMachine& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::ReplaceTorchrun& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::HandOn& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::TestTraining& request, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::SelfTestWorker& wish, const plan::HostFacts& host);
[[nodiscard]] int perform(const plan::RayNode& wish, const plan::HostFacts& host);

// `ddlaunch --hostfile …`: starts an agent on each host and stays until all have ended; returns the process's exit
// code. With `dry_run`, prints what would be done.
[[nodiscard]] int start_hosts(const plan::Requested& requested, const plan::HostFacts& host, bool dry_run);

// ddlaunch in place of srun: runs the step and returns srun's exit code. With `dry_run`, prints srun's command line.
[[nodiscard]] int run_own_step(const plan::OwnStep& step, const plan::HostFacts& host, bool dry_run);

// Runs a job with --requeue, and returns its exit code.
[[nodiscard]] int launch_with_requeue(const plan::LaunchPlan& plan, const plan::HostFacts& host);

// Also for main: a text for stdout, and the one line for stderr that goes with exit code 2.
[[nodiscard]] int print(const std::string& text);
[[nodiscard]] int complain(const Error& error);

// Prints the question, and returns the next line of stdin unless that ends first.
[[nodiscard]] std::optional<std::string> ask_on_terminal(const std::string& question);

}  // namespace ddl::commands
