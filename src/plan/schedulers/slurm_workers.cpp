#include "plan/schedulers/slurm_workers.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "plan/node_test.hpp"
#include "plan/program/mpi_choice.hpp"
#include "plan/program/program_choice.hpp"
#include "plan/program/python_call.hpp"
#include "plan/quoted.hpp"
#include "plan/schedulers/own_step.hpp"

namespace ddl::plan {
namespace {

// Python programs and programs with our library take their GPU from LOCAL_RANK. Any other may drive all GPUs itself.
bool takes_one_gpu(const LaunchPlan& plan, const HostFacts& host) {
    const std::string& name = plan.program.argv.front();
    const std::string path = program_path(host, inherited_value(plan, host, "PATH"), name);
    const std::string start = host.probe(path).first_bytes;
    return !plan.program.python_source.empty() || is_python_name(name) ||
           (start.starts_with("#!") && is_for_python(start)) ||
           (host.links_worker_library && host.links_worker_library(path));
}

// Called if the command gives no number of workers, and this node's only task has several GPUs.
void allow_worker_for_each_gpu(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const std::string gpus = std::to_string(plan.workers);
    const char* const with_srun =
        lookup(host.environment, kWorkerForVariable).found ? "put srun in front of ddlaunch, and " : "";
    if (!takes_one_gpu(plan, host)) {
        return asked.refuse(concat({"this node's only task has ", gpus, " GPUs, and ddlaunch cannot tell whether ",
                                    quoted(plan.program.target), " uses one of them or all"}),
                            concat({with_srun, "pass --nproc-per-node=gpu for a worker on each GPU, or ",
                                    "--nproc-per-node=1 for one process, as under srun"}));
    }
    const bool is_first_node = parse_integer(lookup(host.environment, "SLURM_NODEID").value).value_or(0) == 0;
    // In a heterogeneous job or with --gpus, nodes may differ in their number of GPUs, so each node prints the note.
    if (is_first_node || lookup(host.environment, "SLURM_HET_SIZE").found ||
        lookup(host.environment, "SLURM_GPUS").found) {
        plan.notes.push_back(concat({"this node's only task has ", gpus, " GPUs, so it runs a worker for each; for ",
                                     "one process, ", with_srun, "pass --nproc-per-node=1"}));
    }
}

// Whether each task of the step runs a separate job. Such a job needs SLURM_PROCID as it came, to pick its share of the
// work.
bool is_one_of_several_jobs(const HostFacts& host, const LaunchPlan& plan) {
    return plan.rendezvous.max_nodes == 1 && !lookup(host.environment, "SLURM_PTY_PORT").found &&
           parse_integer(lookup(host.environment, "SLURM_STEP_NUM_TASKS").value) > 1;
}

// srun's --mpi serves every program, also one behind a script. The agent does so instead, because Slurm's server
// cannot serve a restart, or more ranks than there are tasks.
void serve_mpi_like_srun(const HostFacts& host, MpiPlan& mpi) {
    if (mpi.detect && (lookup(host.environment, "PMI_FD").found || lookup(host.environment, "PMIX_RANK").found)) {
        mpi.pmi = mpi.pmix = true;
        mpi.reason = "srun has --mpi";
    }
}

// Returns why Lightning cannot take its ranks from Slurm, or "" if it can. Only then does it requeue the job at its
// signal. The conditions on Slurm's variables are those of Lightning's class SLURMEnvironment.
std::string why_lightning_ignores_slurm(const Scheduler& scheduler, const HostFacts& host, const LaunchPlan& plan) {
    const std::string_view job_name = lookup(host.environment, "SLURM_JOB_NAME").value;
    const bool has_all_tasks =
        plan.rendezvous.min_nodes == scheduler.nodes && plan.rendezvous.max_nodes == scheduler.nodes;
    if (!scheduler.is_in_slurm_step || plan.workers > 1 || !has_all_tasks) {
        return "the workers are not the tasks of a step";
    }
    if (plan.job.snapshots || plan.requeues) {
        return plan.requeues ? "--requeue does that" : "--snapshots saves its state";
    }
    if (job_name == "bash" || job_name == "interactive") {
        return concat({"the job is called ", job_name});
    }
    if (plan.task && (plan.task->has_own_gpus || plan.gpus_per_worker > 0 || plan.virtual_local_rank)) {
        return "its workers do not see all GPUs of their node";
    }
    return plan.task && !lookup(host.environment, "SLURM_NTASKS_PER_NODE").found ? "the job has no --ntasks-per-node"
                                                                                 : "";
}

bool mentions_lightning(const Program& program, const HostFacts& host) {
    return std::ranges::any_of(program.argv, [&host](const std::string& argument) {
        const bool is_script = argument.ends_with(".py") && host.read_file && host.probe(argument).exists;
        return is_script && host.read_file(argument).value_or("").contains("lightning");
    });
}

void fit_to_lightning(const Scheduler& scheduler, const HostFacts& host, LaunchPlan& plan) {
    const std::string why = why_lightning_ignores_slurm(scheduler, host, plan);
    plan.hides_run_id = why.empty();
    if (!why.empty() && !plan.requeues && scheduler.order.value_or(0) == 0 && mentions_lightning(plan.program, host)) {
        plan.notes.push_back(concat({"Lightning will not save and requeue at Slurm's signal, because ", why,
                                     "; to outlast the allocation, pass --snapshots --requeue"}));
    }
}

}  // namespace

void fit_workers_to_slurm(Asked& asked, const Scheduler& scheduler, const HostFacts& host, LaunchPlan& plan) {
    const std::string variables = asked.text(Flag::kWorkerVariables);
    plan.sets_slurm_variables = !plan.task && variables == "slurm";
    if (!plan.platform.is_slurm || plan.program.argv.empty()) {
        return;
    }
    const bool is_node_test = asked.program().front() == kOwnProgram;
    if (scheduler.counts_gpus_of_task && plan.workers > 1 && !is_node_test) {
        allow_worker_for_each_gpu(asked, host, plan);
    }
    if (!plan.is_own_command_line || is_one_of_several_jobs(host, plan)) {
        return;
    }
    if (scheduler.is_in_slurm_step) {
        serve_mpi_like_srun(host, plan.mpi);
    }
    if (variables != "torchrun") {
        plan.sets_slurm_variables = !plan.task;  // A task's own variables are right as they are.
        fit_to_lightning(scheduler, host, plan);
    }
}

}  // namespace ddl::plan
