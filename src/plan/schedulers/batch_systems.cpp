// Implements the readers of platform_readers.hpp for the batch systems Flux, PBS, LSF and Grid Engine.
#include <algorithm>
#include <set>

#include "base/host_text.hpp"
#include "base/node_list.hpp"
#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/rendezvous/meeting.hpp"
#include "plan/schedulers/platform_readers.hpp"

namespace ddl::plan {

namespace {

struct BatchJob {
    std::string id;
    std::string id_variable;
    std::vector<std::string> hosts;  // The job's hosts, without duplicates.
    std::string hosts_variable;
    std::string advice;  // A hint that tells the user how to run one ddlaunch job across all hosts.
};

// Returns the hosts in the node file whose path is in `variable`. The first word of each line is a host name.
std::vector<std::string> hosts_in_node_file(const PlatformFacts& facts, const char* variable) {
    return hosts_of_mpi(facts.file(facts.text(variable)), variable).value_or(std::vector<std::string>());
}

// Returns the distinct host names in a list of alternating names and slot counts, such as "h0 2 h1 2".
std::vector<std::string> hosts_between_slots(std::string_view text) {
    std::vector<std::string> hosts;
    std::set<std::string_view> seen;
    bool is_name = true;
    for (const std::string_view word : split(text, ' ')) {
        if (!word.empty() && std::exchange(is_name, !is_name) && seen.insert(word).second) {
            hosts.emplace_back(word);
        }
    }
    return hosts;
}

std::optional<int> own_place(const std::vector<std::string>& hosts, const std::string& own_name) {
    auto own = std::ranges::find(hosts, own_name);
    if (own == hosts.end()) {
        own = std::ranges::find_if(hosts,
                                   [&](const std::string& name) { return first_label(name) == first_label(own_name); });
    }
    return own == hosts.end() ? std::nullopt : std::optional(static_cast<int>(own - hosts.begin()));
}

// Sets the group's job id and rendezvous port. Both are derived from the batch job's id, and from the id of the step if
// the tool that started the launchers provides one. All nodes therefore get the same values.
void name_step(const PlatformFacts& facts, const BatchJob& job, TaskGroup& group) {
    const std::string step = facts.text("PALS_APID") + facts.text("PMIX_NAMESPACE");
    const std::string id = job.id + (step.empty() ? "" : "." + digest(step).substr(0, 8));
    if (parse_job_id(id)) {
        group.job_id = {id, job.id_variable};
    }
    group.port = slurm_port(std::stoul(digest(id).substr(0, 8), nullptr, 16), 0);
}

// Returns the group of launchers for a batch job with one launcher on each of its hosts, or nullopt if the job does not
// have that form. `tasks` is the number of launchers that were started, or 0 if it is unknown, as in a batch script.
std::optional<TaskGroup> group_on_hosts(const PlatformFacts& facts, const BatchJob& job, int tasks) {
    const int nodes = static_cast<int>(job.hosts.size());
    const bool crowded = facts.mpi && facts.mpi->local_size > 1;
    const bool sound = std::ranges::all_of(job.hosts, [](const std::string& name) { return is_host(name); });
    if (nodes < 2 || nodes > kMaxNodes || !sound || crowded || (tasks != 0 && tasks != nodes)) {
        return std::nullopt;
    }
    const std::optional<int> place = own_place(job.hosts, facts.host.host_name);
    if (!place && facts.mpi) {
        return std::nullopt;
    }
    TaskGroup group;
    group.tasks = group.nodes = nodes;
    group.nodes_variable = group.index_variable = group.names_variable = job.hosts_variable;
    if (!place) {
        group.doubt = kTypeNodesAndEndpoint;
        return group;
    }
    group.index = *place;
    group.node_names = job.hosts;
    name_step(facts, job, group);
    // An MPI rank above 0 shows that several launchers were started, but their number is unknown.
    if (tasks == 0 && facts.mpi && facts.mpi->rank > 0) {
        group.tasks = 0;
    } else if (tasks == 0) {
        group.doubt = job.advice + ", or start ddlaunch on each node with --nnodes " + std::to_string(nodes);
    }
    return group;
}

int tasks_of_mpi(const PlatformFacts& facts) {
    return facts.mpi ? facts.mpi->size : 0;
}

// Returns the job's hosts by running a flux command, because Flux provides no host file. Older releases of Flux lack
// `flux hostlist`, so `flux jobs` is the fallback.
std::vector<std::string> ask_flux(const PlatformFacts& facts) {
    const std::vector<std::vector<std::string>> questions = {
        {"flux", "hostlist", "local"}, {"flux", "jobs", "-no", "{nodelist}", facts.text("FLUX_JOB_ID")}};
    for (const std::vector<std::string>& question : questions) {
        const std::string answer = facts.host.answer_of ? facts.host.answer_of(question) : "";
        Result<std::vector<std::string>> hosts = expand_node_list(trim(answer.substr(0, answer.find('\n'))), kMaxNodes);
        if (hosts && std::ssize(*hosts) == facts.number("FLUX_JOB_NNODES")) {
            return std::move(*hosts);
        }
    }
    return {};
}

}  // namespace

std::optional<TaskGroup> read_flux(const PlatformFacts& facts) {
    TaskGroup group;
    group.nodes = facts.number("FLUX_JOB_NNODES");
    group.tasks = facts.number("FLUX_JOB_SIZE");
    group.index = facts.number("FLUX_TASK_RANK");
    const bool by_mpirun = facts.mpi && facts.mpi->by_starter;
    if (by_mpirun || group.nodes < 1 || group.nodes > kMaxNodes || group.tasks < std::max(2, group.nodes) ||
        group.index < 0 || group.index >= group.tasks) {
        return std::nullopt;
    }
    if (group.tasks == group.nodes) {
        const BatchJob job{facts.text("FLUX_JOB_ID"), "FLUX_JOB_ID", ask_flux(facts), "flux hostlist", ""};
        if (std::optional<TaskGroup> placed = group_on_hosts(facts, job, group.tasks); placed && placed->port != 0) {
            return placed;
        }
    }
    group.tasks_per_node = (group.tasks + group.nodes - 1) / group.nodes;
    group.nodes_variable = "FLUX_JOB_NNODES";
    group.index_variable = "FLUX_TASK_RANK";
    group.one_per_node = "flux run --tasks-per-node=1";
    return group;
}

std::optional<TaskGroup> read_pbs(const PlatformFacts& facts) {
    const BatchJob job{facts.text("PBS_JOBID"), "PBS_JOBID", hosts_in_node_file(facts, "PBS_NODEFILE"), "PBS_NODEFILE",
                       "try --hostfile $PBS_NODEFILE"};
    // This process is a task of pbsdsh, which gives its tasks no node file, so the hosts are unknown.
    if (job.hosts.empty() && !facts.mpi && facts.number("PBS_NODENUM") > 0) {
        TaskGroup group;
        group.doubt = kTypeNodesAndEndpoint;
        return group;
    }
    return group_on_hosts(facts, job, tasks_of_mpi(facts));
}

std::optional<TaskGroup> read_lsf(const PlatformFacts& facts) {
    const std::string element = facts.number("LSB_JOBINDEX") > 0 ? "." + facts.text("LSB_JOBINDEX") : "";
    BatchJob job{facts.text("LSB_JOBID") + element, "LSB_JOBID", hosts_between_slots(facts.text("LSB_MCPU_HOSTS")),
                 "LSB_MCPU_HOSTS", "try --hostfile $LSB_DJOB_HOSTFILE"};
    const int by_jsrun = facts.number("JSM_NAMESPACE_SIZE");
    // With jsrun, the first host in the list runs only the batch script and no tasks, so leave it out.
    if (by_jsrun > 0 && !job.hosts.empty()) {
        job.hosts.erase(job.hosts.begin());
    }
    return group_on_hosts(facts, job, by_jsrun > 0 ? by_jsrun : tasks_of_mpi(facts));
}

std::optional<TaskGroup> read_grid_engine(const PlatformFacts& facts) {
    const std::string element = facts.number("SGE_TASK_ID") > 0 ? "." + facts.text("SGE_TASK_ID") : "";
    const BatchJob job{facts.text("JOB_ID") + element, "JOB_ID", hosts_in_node_file(facts, "PE_HOSTFILE"),
                       "PE_HOSTFILE", "try --launcher qrsh"};
    return group_on_hosts(facts, job, tasks_of_mpi(facts));
}

}  // namespace ddl::plan
