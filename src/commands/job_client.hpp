// Implements the client side of `ddlaunch status`, `stop` and similar subcommands: it finds running jobs, sends a
// request to one of a job's agents, and returns the reply.
//
// Every function blocks for a bounded time. On this machine, the client connects only to the Unix sockets of this
// user's agents, except when root lists the jobs of all users.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"
#include "plan/subcommands.hpp"
#include "wire/control/message.hpp"

namespace ddl::commands {

struct NoAnswer {
    std::string message;
    bool may_be_there = false;  // Whether the agent may still exist, and is only frozen, busy or unreachable.
};
using JobAnswer = std::expected<control::Body, NoAnswer>;

struct JobAddress {
    std::string socket{};  // a local agent's socket; if it is empty, the relay or the endpoints are used
    std::vector<plan::Endpoint> endpoints{};
    std::string name{};  // The job's name as it appears in messages.
    // The job's owner, as in "user 1001". It is empty if the job belongs to the calling user.
    std::string other_user{};
    std::string token{};                                        // The user's token, for the endpoints. It may be empty.
    std::function<JobAnswer(const control::Request&)> relay{};  // sends a request to an agent through srun
};

struct FoundAgent {
    JobAddress address{};
    std::string job_id{};
    // The agent's Slurm step, such as "8.0". It is empty outside Slurm.
    std::string slurm_step{};
    std::string endpoint{};
    bool answers = true;  // If this is false, the agent is frozen or busy, and only `address` is known.
};

[[nodiscard]] std::vector<FoundAgent> local_agents(bool of_all_users);

// Finds the jobs that match `wish.job`, which is a job id, a Slurm job id, an endpoint, or empty for any local job. A
// match on this machine takes precedence over remote jobs. Returns an error rather than an empty list.
[[nodiscard]] Result<std::vector<JobAddress>> find_jobs(const plan::AskJob& wish, bool of_all_users);

// Sends `request` to the job and waits for the reply. A successful result always holds the type of reply that belongs
// to the request. Over the network, the client proves that it knows the address's token, but never sends it.
[[nodiscard]] JobAnswer ask_job(const JobAddress& address, const control::Request& request);

}  // namespace ddl::commands
