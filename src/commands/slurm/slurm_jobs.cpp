#include "commands/slurm/slurm_jobs.hpp"

#include <unistd.h>

#include <algorithm>
#include <set>

#include "base/text.hpp"
#include "commands/slurm/relay_step.hpp"
#include "run/children/command.hpp"

namespace ddl::commands {
namespace {

bool runs_in(const FoundAgent& agent, const std::vector<QueuedJob>& allocations, const std::string& step) {
    const std::optional<SlurmJobId> own = parse_slurm_job_id(agent.slurm_step);
    return own && (step.empty() || own->step == step) && std::ranges::any_of(allocations, [&own](const QueuedJob& job) {
               return own->job == job.number || own->job == job.srun_job_id();
           });
}

Result<std::vector<QueuedJob>> ask_squeue(const SlurmJobId& id) {
    constexpr Duration kTimeout = std::chrono::seconds(20);
    const Result<run::CommandResult> result =
        run::run_command({squeue_command(id.job), kTimeout, without_slurm_options(os::environment()), true});
    if (!result) {
        return unexpected(result.error());
    }
    // An unknown job is a valid, empty answer. squeue has no special exit code for it, so check the error text.
    if (result->succeeded() || result->err.find("Invalid job id") != std::string::npos) {
        return parse_squeue(result->out);
    }
    return fail(result->status ? result->err.substr(0, result->err.find('\n')) : "squeue does not answer");
}

Result<JobAddress> find_without_slurm(const SlurmJobId& id, const std::string& job_id,
                                      const std::vector<FoundAgent>& agents, const Error& squeue_error) {
    std::vector<QueuedJob> allocations(1);
    allocations.front().number = id.job;
    if (std::ranges::none_of(agents, [&](const FoundAgent& agent) { return runs_in(agent, allocations, ""); })) {
        return fail("job " + id.job + " was not found on this machine, and Slurm cannot be asked (" +
                    squeue_error.message + "); for a remote job, pass its endpoint (HOST:PORT)");
    }
    return choose_agent(id, job_id, allocations, agents, true);
}

}  // namespace

Result<JobAddress> choose_agent(const SlurmJobId& id, const std::string& job_id,
                                const std::vector<QueuedJob>& allocations, const std::vector<FoundAgent>& agents,
                                bool is_complete, bool steers) {
    constexpr std::size_t kMaxNamed = 8;
    std::vector<const FoundAgent*> found;  // This list gets one agent of each matching ddlaunch job.
    std::set<std::string> names;
    for (const FoundAgent& agent : agents) {
        if (runs_in(agent, allocations, id.step) && (job_id.empty() || job_id == agent.job_id) &&
            names.insert(agent.address.name).second) {
            found.push_back(&agent);
        }
    }
    const std::string place = id.step.empty() ? "Slurm job " + id.job : "Slurm step " + id.job + "." + id.step;
    const bool is_named = !id.step.empty() || !job_id.empty();
    if (found.size() == 1 && steers && !is_complete && !is_named) {
        return fail("not all nodes of " + place + " answer, so it may run other ddlaunch jobs too; if you mean " +
                    found.front()->address.name + ", name its step, " + found.front()->slurm_step);
    }
    if (found.size() == 1) {
        return found.front()->address;
    }
    if (found.empty()) {
        return fail(place + " runs no ddlaunch job" + (job_id.empty() ? "" : " with the id " + job_id) +
                    (is_complete ? " at the moment" : " that answers") + "; to cancel the Slurm job, use scancel");
    }
    std::vector<std::string> choices;
    for (std::size_t i = 0; i < std::min(found.size(), kMaxNamed); ++i) {
        const std::string& step = found[i]->slurm_step;
        choices.push_back((step == found[i]->job_id ? "" : step + " = ") + found[i]->address.name);
    }
    return fail(place + " runs " + std::to_string(found.size()) +
                " ddlaunch jobs; name the step of one, or add its --rdzv-id: " + join(choices, ", ") +
                (found.size() > kMaxNamed ? ", ..." : ""));
}

Result<JobAddress> find_slurm_job(const SlurmJobId& id, const plan::AskJob& command,
                                  const std::vector<FoundAgent>& local) {
    const Result<std::vector<QueuedJob>> queue = ask_squeue(id);
    if (!queue) {
        return find_without_slurm(id, command.job_id, local, queue.error());
    }
    const Result<std::vector<QueuedJob>> allocations = choose_allocations(id, *queue, ::geteuid());
    if (!allocations) {
        return unexpected(allocations.error());
    }
    std::vector<FoundAgent> agents;
    bool is_complete = true;
    for (const QueuedJob& allocation : *allocations) {
        const Result<std::shared_ptr<RelayStep>> step = RelayStep::start(allocation);
        if (!step) {
            return unexpected(step.error());
        }
        is_complete = is_complete && (*step)->is_complete();
        for (const wire::RelayLine& agent : (*step)->agents()) {
            const auto relay = [step = *step, agent](const control::Request& request) {
                return step->ask(agent, request);
            };
            agents.push_back({{.name = agent.text, .relay = relay}, agent.job_id, agent.slurm_step});
        }
    }
    return choose_agent(id, command.job_id, *allocations, agents, is_complete, command.verb != "status");
}

}  // namespace ddl::commands
