// The asking side of `ddlaunch status` and its relatives: finds jobs, and exchanges one request with an agent.
//
// Blocks, for a bounded time. On this machine it calls only the sockets of this user's agents, unless root lists jobs.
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
    bool may_be_there = false;  // the agent is frozen, busy or out of reach, rather than gone
    bool lacks_token = false;   // the job has none, but the request has
};
using JobAnswer = Expected<control::Body, NoAnswer>;

struct JobAddress {
    std::string socket{};  // a local agent's socket; if it is empty, the relay or the endpoints are used
    std::vector<plan::Endpoint> endpoints{};
    std::string name{};                                         // for people
    std::string other_user{};                                   // whose job it is; empty: the caller's
    bool may_lack_token = false;                                // then it is asked again without the request's
    std::function<JobAnswer(const control::Request&)> relay{};  // sends a request to an agent through srun
};

struct FoundAgent {
    JobAddress address{};
    std::string job_id{};
    std::string slurm_step{};  // "8.0"; empty: it runs outside Slurm, or is of an older release
    std::string endpoint{};
    bool answers = true;  // false: it is frozen or busy, and only its address is known
};

[[nodiscard]] std::vector<FoundAgent> local_agents(bool of_all_users);

// `wish.job` is an id, a Slurm job's id, an endpoint or empty. Jobs on this machine go first. Never an empty list.
[[nodiscard]] Result<std::vector<JobAddress>> find_jobs(const plan::AskJob& wish, bool of_all_users);

// The reply is of the kind that fits. Over the network the request's token is proved, and not sent.
[[nodiscard]] JobAnswer ask_job(const JobAddress& address, const control::Request& request);

}  // namespace ddl::commands
