// Scripts that were written for srun or mpirun: ddlaunch behind that word, or in its place.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "plan/dry_run.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/shell_words.hpp"
#include "plan/worker_environment.hpp"
#include "unit/plan/plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::HasSubstr;
using Changes = std::vector<std::pair<std::string, const char*>>;

// The second task of n2 in "srun -N3 -n5 -m cyclic".
Environment cyclic_task(const Changes& changes = {}) {
    const Changes task = {{"SLURM_STEP_NUM_TASKS", "5"},
                          {"SLURM_GTIDS", "1,4"},
                          {"SLURM_STEP_TASKS_PER_NODE", "2(x2),1"},
                          {"SLURM_PROCID", "4"},
                          {"SLURM_LOCALID", "1"}};
    return changed(changed(srun_task(1), task), changes);
}

LaunchPlan task_plan(const Environment& environment, const Requested& requested = request({})) {
    const Result<LaunchPlan> plan = make_plan(requested, machine({}, environment));
    EXPECT_TRUE(plan) << plan.error().message;
    return plan.value_or(LaunchPlan{});
}

// Returns the values of `names` for the last worker of this agent, as rank 4 of 5.
std::string seen_by_worker(const Environment& environment, const Requested& requested, std::string_view names) {
    const LaunchPlan plan = task_plan(environment, requested);
    RankPlace place;
    place.local_rank = plan.workers - 1;
    place.rank = place.group_rank = 4;
    place.world_size = place.group_world_size = 5;
    const std::vector<Variable> variables = worker_environment(plan, place, environment);
    std::vector<std::string> values;
    for (const std::string_view name : split(names, ' ')) {
        const auto found = std::ranges::find(variables, name, &Variable::name);
        values.push_back(found == variables.end() ? "-" : found->value);
    }
    return join(values, " ");
}

TEST(SlurmTasks, EachTaskIsANodeWithItsOwnRank) {
    const LaunchPlan plan = task_plan(cyclic_task());
    EXPECT_EQ(plan.workers, 1);
    EXPECT_EQ(plan.rendezvous.min_nodes, 5);
    EXPECT_EQ(plan.rendezvous.node_rank, 4);
    EXPECT_EQ(plan.rendezvous.own_endpoint, -1) << "the node's first task has the port";
    EXPECT_EQ(task_plan(cyclic_task({{"SLURM_PROCID", "1"}, {"SLURM_LOCALID", "0"}})).rendezvous.own_endpoint, 1);
}

TEST(SlurmTasks, ACommandThatGivesItsWorkersKeepsItsMeaning) {
    const LaunchPlan plan = task_plan(cyclic_task(), request({{Flag::kNprocPerNode, "1"}}));
    EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(plan.task, std::nullopt);
}

TEST(SlurmTasks, LocalRanksFitTheVisibleGpus) {
    const auto seen = [](const char* visible, const char* per_task) {
        const Changes gpus = {
            {"SLURM_GPUS_ON_NODE", "4"}, {"CUDA_VISIBLE_DEVICES", visible}, {"SLURM_GPUS_PER_TASK", per_task}};
        return seen_by_worker(cyclic_task(gpus), request({}),
                              "LOCAL_RANK LOCAL_WORLD_SIZE GROUP_RANK CUDA_VISIBLE_DEVICES DDLAUNCH_GPUS_PER_WORKER");
    };
    EXPECT_EQ(seen("0,1,2,3", nullptr), "1 2 1 0,1,2,3 -");
    EXPECT_EQ(seen("0,1,2,3", "2"), "1 2 1 0,1,2,3 -") << "--gpu-bind=none";
    EXPECT_EQ(seen("2,3", "a100:2"), "0 1 4 2,3 2");
    EXPECT_EQ(seen("3", nullptr), "0 1 4 3 -") << "--gpu-bind=single:1";
}

TEST(SlurmTasks, TasksThatShareSomeGpusTakeDifferentOnes) {
    std::string local_ranks;
    for (const char* local_id : {"0", "1", "2", "3"}) {
        const Changes closest = {{"SLURM_STEP_NUM_TASKS", "12"},
                                 {"SLURM_STEP_TASKS_PER_NODE", "4(x3)"},
                                 {"SLURM_LOCALID", local_id},
                                 {"SLURM_GPUS_ON_NODE", "4"},
                                 {"CUDA_VISIBLE_DEVICES", "0,1"}};
        local_ranks += seen_by_worker(cyclic_task(closest), request({}), "LOCAL_RANK");
    }
    EXPECT_EQ(local_ranks, "0110") << "a socket has tasks 0 and 1, or tasks 0 and 2";
}

TEST(SlurmTasks, ADryRunShowsTheDevicesOfTheTask) {
    const Environment own = cyclic_task({{"SLURM_GPUS_PER_TASK", "2"}, {"CUDA_VISIBLE_DEVICES", "2,3"}});
    EXPECT_THAT(describe(task_plan(own), machine({}, own)), HasSubstr("CUDA_VISIBLE_DEVICES=2,3"));
    const LaunchPlan shared = task_plan(cyclic_task(), request({{Flag::kGpusPerWorker, "1"}}));
    EXPECT_THAT(describe(shared, machine({}, cyclic_task())), HasSubstr("  device 1\n"));
}

TEST(SlurmTasks, AWorkerDoesNotInheritWhatTheStepTellsItsAgents) {
    EXPECT_EQ(seen_by_worker(cyclic_task({{"DDLAUNCH_WORKER_FOR", "task"}}), request({}), "DDLAUNCH_WORKER_FOR"), "-");
}

TEST(SlurmTasks, OneTaskWithSeveralGpusHasAWorkerForEach) {
    const Changes gpus = {{"SLURM_GPUS_ON_NODE", "2"}, {"CUDA_VISIBLE_DEVICES", "0,1"}, {"SLURM_GPUS_PER_TASK", "2"}};
    const Environment task = changed(srun_task(0), gpus);
    EXPECT_EQ(task_plan(task).workers, 2);
    EXPECT_EQ(task_plan(task, request({{Flag::kGpusPerWorker, "2"}})).workers, 1);
    EXPECT_EQ(task_plan(changed(task, {{"DDLAUNCH_WORKER_FOR", "task"}})).workers, 1);
    EXPECT_THAT(task_plan(task).notes, ::testing::Contains(HasSubstr("so it runs a worker for each")));
}

// Returns the number of workers of a node's only task for this program, or the refusal.
std::string workers_for(const std::vector<std::string>& program, int gpus, const char* typed = nullptr) {
    const Files files = {{"./ours", elf_file()},
                         {"./solver", elf_file()},
                         {"/bin/sh", elf_file()},
                         {"./run.sh", executable_file("#!/bin/sh\nexec python3 train.py")},
                         {"./tool", executable_file("#!/usr/bin/python3\n")}};
    HostFacts host = machine(files, changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", std::to_string(gpus).c_str()}}));
    host.gpus = [] {
        return GpuInventory{true, {}};
    };
    host.links_worker_library = [](const std::string& path) {
        return path == "./ours";
    };
    const Result<LaunchPlan> plan =
        make_plan(typed == nullptr ? request({}, program) : request({{Flag::kNprocPerNode, typed}}, program), host);
    return plan ? std::to_string(plan->workers) : plan.error().message;
}

TEST(SlurmTasks, OnlyPythonAndTheLibrarysProgramsAreMultiplied) {
    for (const char* program : {"train.py", "python3", "./tool", "./ours"}) {
        EXPECT_EQ(workers_for({program, "train.py"}, 4), "4") << program;
    }
    for (const char* program : {"./solver", "./run.sh"}) {
        EXPECT_THAT(workers_for({program}, 4),
                    ::testing::AllOf(HasSubstr("--nproc-per-node=gpu"), HasSubstr("--nproc-per-node=1")));
        EXPECT_EQ(workers_for({program}, 4, "gpu"), "4");
        EXPECT_EQ(workers_for({program}, 4, "1"), "1");
        EXPECT_EQ(workers_for({program}, 1), "1");
    }
}

TEST(SlurmTasks, NoTaskBecomesAWorkerForEachCpu) {
    EXPECT_EQ(workers_for({"train.py"}, 0), "1");
    EXPECT_EQ(workers_for({"./solver"}, 0), "1");
    EXPECT_EQ(workers_for({"./solver"}, 0, "cpu"), "4");
}

TEST(SlurmTasks, ALoneTaskOfUnevenNodesAgreesWithTheOthers) {
    const auto group_rank = [](const char* request_per_task, const char* binding) {
        const Changes lone = {{"SLURMD_NODENAME", "n3"},   {"SLURM_PROCID", "2"},
                              {"SLURM_LOCALID", "0"},      {"SLURM_TRES_PER_TASK", request_per_task},
                              {"SLURM_GPUS_ON_NODE", "1"}, {"CUDA_VISIBLE_DEVICES", "0"},
                              {"SLURM_TRES_BIND", binding}};
        return seen_by_worker(cyclic_task(lone), request({}), "GROUP_WORLD_SIZE");
    };
    for (const char* request_per_task : {"gres/gpu=1", "cpu=4,gres/gpu:a100=1", "gres/gpu:1", "gres:gpu:1"}) {
        EXPECT_EQ(group_rank(request_per_task, "gres/gpu:per_task:1"), "5") << request_per_task;
    }
    EXPECT_EQ(group_rank(nullptr, "gres/gpu:single:1"), "5");
    EXPECT_EQ(group_rank("gres/gpu=1", "gres/gpu:none"), "3");
    EXPECT_EQ(group_rank("cpu=1", nullptr), "3");
}

TEST(SlurmTasks, ThoseWithConsecutiveRanksKeepTheirSnapshotsTogether) {
    const auto group_in = [](const char* ranks_of_node) {
        return seen_by_worker(cyclic_task({{"SLURM_GTIDS", ranks_of_node}}), request({}), "DDLAUNCH_SNAPSHOT_NODE");
    };
    EXPECT_EQ(group_in("3,4"), "1,3,2");
    EXPECT_EQ(group_in("1,4"), "7,4,1");
    EXPECT_EQ(task_plan(cyclic_task()).snapshot_socket, "");
    const Changes first = {{"SLURM_GTIDS", "3,4"}, {"SLURM_PROCID", "3"}, {"SLURM_LOCALID", "0"}};
    const std::string socket = task_plan(cyclic_task(first)).snapshot_socket;
    EXPECT_NE(socket, "");
    EXPECT_EQ(task_plan(cyclic_task({{"SLURM_GTIDS", "3,4"}})).snapshot_socket, socket);
}

TEST(SlurmTasks, AnyProgramGetsAnMpiWorldWhereSrunOffersOne) {
    const Environment task = changed(srun_task(0), {{"PMI_FD", "17"}});
    EXPECT_TRUE(task_plan(task).mpi.served());
    EXPECT_FALSE(task_plan(srun_task(0)).mpi.served());
    EXPECT_FALSE(task_plan(task, request({{Flag::kMpi, "off"}})).mpi.served());
    EXPECT_FALSE(task_plan(task, request({{Flag::kStandalone, "1"}})).mpi.served()) << "each task is a job";
}

// Returns "follows Slurm", or the note that says why Lightning does not.
std::string lightning_in(const Environment& environment, const Requested& requested = request({})) {
    HostFacts host = machine({}, environment);
    host.read_file = [](const std::string& path) {
        return read_one_of({{"train.py", "import lightning"}}, path);
    };
    const LaunchPlan plan = make_plan(requested, host).value();
    const std::vector<Variable> variables = worker_environment(plan, {}, environment);
    return std::ranges::count(variables, "TORCHELASTIC_RUN_ID", &Variable::name) == 0 ? "follows Slurm"
                                                                                      : join(plan.notes, "\n");
}

TEST(SlurmTasks, LightningFollowsSlurmWhereItsChecksPass) {
    const Environment one_each = changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", "1"}});
    const Environment tasks = cyclic_task({{"SLURM_PROCID", "0"}, {"SLURM_LOCALID", "0"}});
    EXPECT_EQ(lightning_in(one_each), "follows Slurm");
    EXPECT_EQ(lightning_in(tasks), "follows Slurm");
    EXPECT_THAT(lightning_in(srun_task(0)), HasSubstr("because the workers are not the tasks"));
    EXPECT_THAT(lightning_in(one_each, request({{Flag::kNnodes, "2:3"}})), HasSubstr("not the tasks"));
    EXPECT_THAT(lightning_in(changed(one_each, {{"SLURM_JOB_NAME", "bash"}})), HasSubstr("is called bash"));
    EXPECT_THAT(lightning_in(changed(tasks, {{"SLURM_NTASKS_PER_NODE", nullptr}})), HasSubstr("no --ntasks-per-node"));
    EXPECT_THAT(lightning_in(changed(tasks, {{"SLURM_GPUS_ON_NODE", "2"}, {"CUDA_VISIBLE_DEVICES", "0"}})),
                HasSubstr("do not see all GPUs"));
}

TEST(SlurmTasks, WhatIsForANodeIsLeftToItsFirstTask) {
    const Requested requested =
        request({{Flag::kOnJobEnd, "true"}, {Flag::kMetricsPort, "9400"}, {Flag::kLocalRanksFilter, "0"}});
    const LaunchPlan second = task_plan(cyclic_task(), requested);
    EXPECT_EQ(second.supervision.on_job_end, "");
    EXPECT_EQ(second.views.metrics, std::nullopt);
    EXPECT_EQ(second.logs.on_console, std::vector{false});
    EXPECT_EQ(second.logs.prefix_template, "[${role_name}1]:");
    const LaunchPlan first = task_plan(cyclic_task({{"SLURM_PROCID", "1"}, {"SLURM_LOCALID", "0"}}), requested);
    EXPECT_EQ(first.supervision.on_job_end, "true");
    EXPECT_EQ(first.logs.on_console, std::vector{true});
}

TEST(SlurmVariables, TheFlagAndTheUsersOwnValuesDecide) {
    constexpr std::string_view kNames = "SLURM_PROCID SLURM_LOCALID SLURM_NTASKS SLURM_NTASKS_PER_NODE";
    Requested requested = request({{Flag::kNprocPerNode, "2"}, {Flag::kWorkerVariables, "torchrun"}});
    EXPECT_EQ(seen_by_worker(srun_task(1), requested, kNames), "1 0 3 1");
    requested.unset(Flag::kWorkerVariables);
    EXPECT_EQ(seen_by_worker(srun_task(1), requested, kNames), "4 1 5 2");
    requested.inherited = {{"SLURM_PROCID", "9", "--env"}};
    EXPECT_EQ(seen_by_worker(srun_task(1), requested, kNames), "9 1 5 2");
}

TEST(SlurmVariables, TheStepsCountsAgreeWithTheTasks) {
    const Requested one = request({{Flag::kNprocPerNode, "1"}});
    EXPECT_EQ(seen_by_worker(srun_task(1), one, "SLURM_STEP_NUM_TASKS SLURM_STEP_TASKS_PER_NODE SLURM_TASKS_PER_NODE"),
              "5 1(x5) 1(x5)");
}

TEST(SlurmVariables, StayForAnotherLaunchersLineAndForSeparateJobs) {
    Requested requested = request({{Flag::kNprocPerNode, "2"}});
    EXPECT_TRUE(task_plan({"SLURM_JOB_ID=9"}, requested).sets_slurm_variables);
    EXPECT_FALSE(task_plan({}, requested).sets_slurm_variables);
    EXPECT_FALSE(task_plan(srun_task(1), request({{Flag::kStandalone, "1"}})).sets_slurm_variables);
    requested.command_line = "ddlaunch accelerate launch train.py";
    EXPECT_FALSE(task_plan(srun_task(1), requested).sets_slurm_variables);
    requested.set(Flag::kWorkerVariables, {"slurm", "--worker-variables"});
    EXPECT_TRUE(task_plan(srun_task(1), requested).sets_slurm_variables);
}

TEST(SlurmEndpoint, ANodeThatWaitsAtAForeignAddressNamesTheFirstNode) {
    const auto line_for = [](const char* endpoint) {
        return line_for_this_node(task_plan(srun_task(1), request({{Flag::kRdzvEndpoint, endpoint}})));
    };
    EXPECT_THAT(line_for("10.0.0.9:7000"), HasSubstr("name its first node: --rdzv-endpoint n1:7000"));
    EXPECT_THAT(line_for("n3:7000"), ::testing::Not(HasSubstr("n1")));
}

TEST(SlurmArray, ATaskOnOneNodeMayLeaveItsFixedPort) {
    const Requested requested = request({{Flag::kMasterPort, "29500"}});
    EXPECT_FALSE(task_plan({"SLURM_JOB_ID=9"}, requested).store_port_is_optional);
    EXPECT_TRUE(task_plan({"SLURM_JOB_ID=9", "SLURM_ARRAY_TASK_ID=1"}, requested).store_port_is_optional);
}

// Returns "OPTIONS FOR SRUN | OWN ARGUMENTS", "untouched", or the error.
std::string split_line(const std::string& line) {
    std::vector<std::string> args = *shell_split("ddlaunch " + line);
    const Result<std::optional<StepOptions>> taken = take_step_options(args);
    if (!taken) {
        return taken.error().message;
    }
    const std::optional<StepOptions>& options = *taken;
    return options ? join(options->for_srun, " ") + " | " + join({args.begin() + 1, args.end()}, " ") : "untouched";
}

TEST(StepOptions, AreTakenFromBetweenTheLaunchersOwnFlags) {
    EXPECT_EQ(split_line("-N2 -n 4 --max-restarts 3 --cpu_bind cores -K -l -r 3 ./a -n 1"),
              "--nodes=2 --ntasks=4 --cpu-bind=cores --kill-on-bad-exit --label | --max-restarts 3 -r 3 ./a -n 1");
    EXPECT_EQ(split_line("--mpi=pmi2 --export=ALL,A=b ./a"), "--mpi=pmi2 --export=ALL,A=b | ./a");
    EXPECT_EQ(split_line("-np 8 -N 4 --bind-to numa -x PATH -x A=b -mca btl ^tcp ./a"),
              "--ntasks=8 --ntasks-per-node=4 --cpu-bind=ldoms | --mpi=on --env=A=b --env=OMPI_MCA_btl=^tcp ./a");
    EXPECT_EQ(split_line("--map-by ppr:2:node:PE=8 ./a"), "--ntasks-per-node=2 --cpus-per-task=8 | --mpi=on ./a");
}

TEST(StepOptions, HaveSrunsOtherSpellings) {
    EXPECT_EQ(split_line("--exclude n1 -wn2 --export=A=b,ALL ./a"),
              "--exclude=n1 --nodelist=n2 --export=A=b,ALL | ./a");
}

TEST(StepOptions, AreFollowedByAProgramAndNoSubcommand) {
    EXPECT_EQ(split_line("-n 4 env"), "--ntasks=4 | --no-python env");
    EXPECT_EQ(split_line("-n 4 test -e a"), "--ntasks=4 | --no-python test -e a");
    for (const std::string name : {"status", "run"}) {
        EXPECT_EQ(split_line("-n 4 " + name), "--ntasks=4 | -- " + name);
    }
}

TEST(StepOptions, AnUnknownOneIsNamed) {
    EXPECT_EQ(split_line("-n 4 --container-image=x ./a"),
              "--container-image: no such flag; if it is an option of srun, keep srun and put ddlaunch behind it");
    EXPECT_EQ(split_line("-n 4 -c"), "-c: no program follows this option");
}

TEST(StepOptions, ASecondProgramIsRefused) {
    EXPECT_THAT(split_line("-np 1 ./server : -np 2 ./trainer"), HasSubstr("srun --multi-prog"));
    EXPECT_EQ(split_line("./a --separator :"), "untouched");
}

TEST(StepOptions, LeaveOtherLinesToTheParser) {
    for (const char* line : {"--mpi=pmix --nproc 2 -m train -n 4", "-np 4 --hostfile h ./a", "--np 2 ./a",
                             "--exclude n1 ./a", "--export ALLOC_CONF ./a", "--export ALL --launcher ssh ./a",
                             "-output-proctable ./a", "-np", "-- -n", "- a"}) {
        EXPECT_EQ(split_line(line), "untouched") << line;
    }
}

std::string step_for(const Changes& changes, const std::optional<StepOptions>& options = std::nullopt,
                     const Requested& requested = request({})) {
    const HostFacts host = machine({}, changed(batch_script(), changes));
    const Result<std::optional<OwnStep>> planned = plan_own_step(requested, options, {"ddlaunch", "./a"}, host);
    if (!planned) {
        return planned.error().message;
    }
    const std::optional<OwnStep>& step = *planned;
    return step ? join({step->command.begin() + 2, step->command.end()}, " ") : "none";
}

TEST(OwnStep, IsStartedOnlyForCommandsThatLeaveAllToSlurm) {
    EXPECT_EQ(step_for({}), "ddlaunch DDLAUNCH_WORKER_FOR=gpu ./a");
    EXPECT_THAT(step_for({{"SLURM_HET_SIZE", "2"}}), HasSubstr("--het-group=0-1 ddlaunch"));
    for (const Flag flag : {Flag::kNprocPerNode, Flag::kNnodes, Flag::kStandalone, Flag::kMasterPort}) {
        EXPECT_EQ(step_for({}, std::nullopt, request({{flag, "1"}})), "none") << spelling(flag);
    }
    const Changes one_node = {{"SLURM_JOB_NUM_NODES", "1"}};
    EXPECT_EQ(step_for(one_node), "none");
    EXPECT_EQ(step_for(one_node, StepOptions{{"--ntasks=2"}}), "--ntasks=2 ddlaunch DDLAUNCH_WORKER_FOR=task ./a");
}

TEST(OwnStep, IsRefusedIfEachTaskWouldRunTheWholeJob) {
    for (const Flag flag : {Flag::kNprocPerNode, Flag::kNnodes, Flag::kStandalone, Flag::kNumGpus}) {
        EXPECT_THAT(step_for({}, StepOptions{{"--label"}}, request({{flag, "1"}})), HasSubstr("keep srun"))
            << spelling(flag);
    }
}

TEST(OwnStep, HasMpirunsCountOnEveryNode) {
    EXPECT_EQ(step_for({}, StepOptions{{"--ntasks-per-node=1"}, true}),
              "--ntasks-per-node=1 --ntasks=3 ddlaunch DDLAUNCH_WORKER_FOR=task ./a");
    EXPECT_EQ(step_for({}, StepOptions{{"--ntasks=2", "--ntasks-per-node=1"}, true}),
              "--ntasks=2 --ntasks-per-node=1 ddlaunch DDLAUNCH_WORKER_FOR=task ./a");
    EXPECT_EQ(step_for({}, StepOptions{{"--ntasks-per-node=1"}}),
              "--ntasks-per-node=1 ddlaunch DDLAUNCH_WORKER_FOR=gpu ./a");
}

TEST(OwnStep, HasAllTasksOfTheJobWhateverItsGpus) {
    const Changes job = {{"SLURM_NTASKS", "12"}, {"SLURM_TASKS_PER_NODE", "4(x3)"}, {"SLURM_GPUS_ON_NODE", "2"}};
    EXPECT_EQ(step_for(job), "ddlaunch DDLAUNCH_WORKER_FOR=gpu ./a");
}

TEST(OwnStep, TakesALaunchFromTheLoginNodeIntoItsAllocation) {
    const auto shell_for = [](const char* node) {
        return Changes{{"SLURMD_NODENAME", nullptr}, {"SLURM_JOB_NUM_NODES", "1"}, {"SLURM_JOB_NODELIST", node}};
    };
    EXPECT_EQ(step_for(shell_for("n1")), "ddlaunch DDLAUNCH_WORKER_FOR=gpu ./a");
    EXPECT_EQ(step_for(shell_for("n0.cluster")), "none");
    const HostFacts login = machine({}, changed(batch_script(), shell_for("n1")));
    for (const Flag flag : {Flag::kNprocPerNode, Flag::kNnodes, Flag::kStandalone}) {
        EXPECT_THAT(error_of(request({{flag, "1"}}), login), HasSubstr("env -u SLURM_JOB_ID")) << spelling(flag);
    }
    EXPECT_TRUE(make_plan(request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "n1:29400"}}), login));
}

}  // namespace
}  // namespace ddl::plan::testing
