// From a scheduler's variables to the plan: what is taken, what gives way to typed flags, what is refused.
#include "plan/schedulers/scheduler.hpp"

#include <gtest/gtest.h>

#include "plan/dry_run.hpp"
#include "support/messages.hpp"
#include "unit/plan/plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan::testing {
namespace {

const Environment kOpenMpi = {"OMPI_COMM_WORLD_RANK=1", "OMPI_COMM_WORLD_SIZE=3", "OMPI_COMM_WORLD_LOCAL_SIZE=1"};

LaunchPlan plan_of(const Environment& environment, const Requested& requested = request({})) {
    const Result<LaunchPlan> plan = make_plan(requested, machine({}, environment));
    EXPECT_TRUE(plan) << plan.error().message;
    return plan.value_or(LaunchPlan{});
}

std::string refusal(const Environment& environment, const Requested& requested = request({})) {
    return error_of(requested, machine({}, environment));
}

Environment wide_task(int task) {
    return changed(srun_task(task),
                   {{"SLURM_STEP_NODELIST", "n[1-7]"}, {"SLURM_STEP_NUM_NODES", "7"}, {"SLURM_STEP_NUM_TASKS", "7"}});
}

TEST(SlurmPlan, EverythingFromTheStep) {
    const LaunchPlan plan = plan_of(srun_task(1));
    const RendezvousPlan& rendezvous = plan.rendezvous;
    EXPECT_EQ(rendezvous.kind, Rendezvous::kDynamic);
    EXPECT_EQ(rendezvous.min_nodes, 3);
    EXPECT_EQ(rendezvous.max_nodes, 3);
    EXPECT_EQ(rendezvous.job_id, "123.0");
    EXPECT_EQ(rendezvous.scheduler_order, 1);
    EXPECT_EQ(rendezvous.node_rank, std::nullopt) << "a spare must not ask for a place";
    EXPECT_EQ(rendezvous.own_endpoint, 1);
    EXPECT_EQ(plan.node_name, "n2");
    EXPECT_EQ(plan.workers, 2) << "auto: the machine's GPUs";
    const auto port = static_cast<std::uint16_t>(20'000 + 4 * (123 * 31 % 2'500));
    const auto second = static_cast<std::uint16_t>(port - 5'000);
    EXPECT_EQ(
        rendezvous.endpoints,
        (std::vector<Endpoint>{{"n1", port, second},
                               {"n2", static_cast<std::uint16_t>(port + 1), static_cast<std::uint16_t>(second + 1)},
                               {"n3", static_cast<std::uint16_t>(port + 2), static_cast<std::uint16_t>(second + 2)}}));
    EXPECT_EQ(rendezvous.endpoint, rendezvous.endpoints.front());
    EXPECT_EQ(rendezvous.announced_nodes, 3);
}

TEST(SlurmPlan, WaitsLongOnlyForNodesThatCanComeFromOutsideTheStep) {
    EXPECT_EQ(plan_of(srun_task(1)).job.rejoin_timeout, std::chrono::seconds(60));
    const Requested open = request({{Flag::kNnodes, "3:4"}, {Flag::kRdzvEndpoint, "n1"}});
    EXPECT_EQ(plan_of(srun_task(1), open).job.rejoin_timeout, std::chrono::seconds(600));
}

TEST(SlurmPlan, OnlyAPortThatNobodyChoseHasASecond) {
    EXPECT_EQ(plan_of(srun_task(1), request({{Flag::kRdzvEndpoint, "n1:25252"}})).rendezvous.endpoint.second_port, 0);
    EXPECT_EQ(plan_of(srun_task(1), request({{Flag::kRdzvBackend, "static"}})).rendezvous.endpoint.second_port, 0);
}

TEST(SlurmPlan, FirstFiveMayTakeOverOnPortsOfTheirStep) {
    const LaunchPlan plan = plan_of(wide_task(6));
    ASSERT_EQ(plan.rendezvous.endpoints.size(), 5U);
    EXPECT_EQ(plan.rendezvous.own_endpoint, -1);
    const int first = plan.rendezvous.endpoints.front().port;
    for (std::size_t i = 1; i < 5; ++i) {
        const int port = plan.rendezvous.endpoints[i].port;
        EXPECT_TRUE(port > first && port < first + 4) << port;
    }
    EXPECT_EQ(plan_of(wide_task(4)).rendezvous.own_endpoint, 4);
}

TEST(SlurmPlan, OneEndpointWithoutTakeover) {
    const LaunchPlan plan = plan_of(wide_task(1), request({{Flag::kRdzvConf, "takeover=off"}}));
    EXPECT_EQ(plan.rendezvous.endpoints.size(), 1U);
    EXPECT_EQ(plan.rendezvous.own_endpoint, -1);
}

TEST(SlurmPlan, TooFewCpusForTheGpusGetSlurmsOption) {
    const auto advice = [](const Environment& environment, const Requested& requested) {
        std::vector<std::string> notes = plan_of(environment, requested).notes;
        std::erase_if(notes, [](const std::string& note) { return note.find("--cpus-per-task") == std::string::npos; });
        return notes.empty() ? "" : notes.front();
    };
    const Environment eight_gpus = changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", "8"}});
    const Requested five = request({{Flag::kNprocPerNode, "5"}});
    EXPECT_EQ(advice(eight_gpus, request({})),
              "8 workers share 4 CPUs, so their GPUs will wait; ask Slurm for more, for example with "
              "--cpus-per-task=32 for both sbatch and srun");
    EXPECT_NE(advice(changed(batch_script(), {{"CUDA_VISIBLE_DEVICES", "0,1,2,3,4"}}), five), "");
    EXPECT_EQ(advice(eight_gpus, request({{Flag::kNprocPerNode, "4"}})), "");
    EXPECT_EQ(advice(srun_task(0), five), "");
    EXPECT_EQ(advice({"CUDA_VISIBLE_DEVICES=0,1,2,3,4"}, five), "");
}

TEST(SlurmPlan, GpusOfTheStepAreTheWorkers) {
    EXPECT_EQ(plan_of(changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", "8"}})).workers, 8);
    EXPECT_EQ(plan_of(changed(srun_task(0), {{"SLURM_STEP_GPUS", "0,3,4"}})).workers, 3);
    const auto task_with = [](const char* visible) {
        return changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", "4"}, {"CUDA_VISIBLE_DEVICES", visible}});
    };
    EXPECT_EQ(plan_of(task_with("1")).workers, 1) << "--gpus-per-task=1";
    EXPECT_EQ(plan_of(task_with("0,1"), request({{Flag::kDevices, "1"}})).workers, 1);
}

TEST(SlurmPlan, StartLineOnTheFirstNodeOnly) {
    const auto line_of = [](const Environment& environment, const Requested& requested) {
        return ask_scheduler(requested, machine({}, environment))->start_line;
    };
    EXPECT_EQ(line_of(srun_task(0), request({})), "settings from Slurm step 123.0: 3 nodes, endpoint n1:25252");
    EXPECT_EQ(line_of(srun_task(1), request({})), "");
    EXPECT_EQ(line_of(srun_task(0), request({{Flag::kNnodes, "2:3"}})),
              "settings from Slurm step 123.0: endpoint n1:25252");
    EXPECT_EQ(line_of(srun_task(0), request({{Flag::kRdzvEndpoint, "h0"}})), "settings from Slurm step 123.0: 3 nodes");
    EXPECT_EQ(line_of(srun_task(0), request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}})), "");
    EXPECT_EQ(plan_of(srun_task(0)).notes.front(), "settings from Slurm step 123.0: 3 nodes, endpoint n1:25252");
}

TEST(SlurmPlan, TimeLeftWhereSlurmSaysWhenTheJobEnds) {
    const auto note_at = [](std::int64_t now, const char* end) {
        HostFacts host = machine({}, changed(srun_task(0), {{"SLURM_JOB_END_TIME", end}}));
        host.now = now;
        return make_plan(request({}), host)->notes.front();
    };
    const std::string start = "settings from Slurm step 123.0: 3 nodes, endpoint n1:25252";
    EXPECT_EQ(note_at(1'000'000, "1001799"), start + ", 29 min left");
    EXPECT_EQ(note_at(1'000'000, "999000"), start) << "clocks disagree";
    EXPECT_EQ(note_at(1'000'000, "Unknown"), start);
}

TEST(SlurmPlan, TypedFlagsWin) {
    const LaunchPlan plan =
        plan_of(srun_task(2), request({{Flag::kNnodes, "1:2"}, {Flag::kRdzvId, "mine"}, {Flag::kNprocPerNode, "5"}}));
    EXPECT_EQ(plan.rendezvous.min_nodes, 1);
    EXPECT_EQ(plan.rendezvous.max_nodes, 2);
    EXPECT_EQ(plan.rendezvous.job_id, "mine");
    EXPECT_EQ(plan.workers, 5);
    const LaunchPlan elsewhere = plan_of(srun_task(2), request({{Flag::kRdzvEndpoint, "h9:7000"}}));
    EXPECT_EQ(elsewhere.rendezvous.endpoints, (std::vector<Endpoint>{{"h9", 7000}}));
    EXPECT_EQ(elsewhere.rendezvous.own_endpoint, std::nullopt);
    EXPECT_EQ(elsewhere.rendezvous.max_nodes, 3);
}

TEST(SlurmPlan, VariablesForTheLauncherWinAsWell) {
    EXPECT_EQ(plan_of(srun_task(0), by_variables({{Flag::kNnodes, "2:3"}})).rendezvous.min_nodes, 2);
}

TEST(SlurmPlan, StaticTakesItsRankFromSlurm) {
    const LaunchPlan by_backend = plan_of(srun_task(2), request({{Flag::kRdzvBackend, "static"}}));
    EXPECT_EQ(by_backend.rendezvous.kind, Rendezvous::kStatic);
    EXPECT_EQ(by_backend.rendezvous.node_rank, 2);
    EXPECT_EQ(by_backend.rendezvous.endpoints.size(), 1U);
    const LaunchPlan by_master =
        plan_of(srun_task(1), request({{Flag::kMasterAddr, "n1"}, {Flag::kMasterPort, "29500"}}));
    EXPECT_EQ(by_master.rendezvous.kind, Rendezvous::kStatic);
    EXPECT_EQ(by_master.rendezvous.node_rank, 1);
    EXPECT_EQ(by_master.rendezvous.endpoint, (Endpoint{"n1", 29500}));
    const LaunchPlan typed = plan_of(srun_task(1), request({{Flag::kMasterAddr, "n1"}, {Flag::kNodeRank, "2"}}));
    EXPECT_EQ(typed.rendezvous.node_rank, 2);
}

TEST(SlurmPlan, EtcdTakesNodesAndNameOfTheJob) {
    const LaunchPlan plan =
        plan_of(srun_task(1), request({{Flag::kRdzvBackend, "etcd"}, {Flag::kRdzvEndpoint, "e1,e2"}}));
    EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kEtcd);
    EXPECT_EQ(plan.rendezvous.job_id, "123.0");
    EXPECT_EQ(plan.rendezvous.max_nodes, 3);
}

TEST(SlurmPlan, StandaloneMeansThisNodeAlone) {
    const Environment many_tasks = changed(srun_task(1), {{"SLURM_STEP_NUM_TASKS", "24"}});
    const LaunchPlan plan = plan_of(many_tasks, request({{Flag::kStandalone, "1"}}));
    EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(plan.workers, 1);
    EXPECT_EQ(plan.node_name, "n2");
}

TEST(SlurmPlan, WorkersAreClearedAwayBeforeSlurmKillsTheAgent) {
    EXPECT_EQ(plan_of(srun_task(0)).supervision.shutdown_timeout, std::chrono::seconds(30));
    EXPECT_EQ(plan_of(srun_task(0), request({{Flag::kShutdownTimeout, "90"}})).supervision.shutdown_timeout,
              std::chrono::seconds(90));
    EXPECT_EQ(plan_of(batch_script(), request({{Flag::kStandalone, "1"}})).supervision.shutdown_timeout,
              std::chrono::seconds(30));
}

TEST(SlurmPlan, StepOfOneNode) {
    const Environment one = changed(
        srun_task(0), {{"SLURM_STEP_NODELIST", "n1"}, {"SLURM_STEP_NUM_NODES", "1"}, {"SLURM_STEP_NUM_TASKS", "1"}});
    const LaunchPlan plan = plan_of(one);
    EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(plan.rendezvous.job_id, "123.0");
    EXPECT_TRUE(plan.loopback_only);
}

TEST(SlurmPlan, SpareNodesOfAStep) {
    const LaunchPlan plan = plan_of(srun_task(2), request({{Flag::kNnodes, "2"}}));
    EXPECT_EQ(plan.rendezvous.max_nodes, 2);
    EXPECT_EQ(plan.rendezvous.own_endpoint, 2);
}

TEST(SlurmPlan, SeveralTasksOnANodeAreRefusedIfTheirCountsDisagree) {
    const std::string message = refusal(changed(srun_task(1), {{"SLURM_STEP_NUM_TASKS", "24"}}));
    EXPECT_NE(message.find("24 tasks on 3 nodes"), std::string::npos) << message;
    EXPECT_NE(message.find("--ntasks-per-node=1"), std::string::npos) << message;
}

TEST(SlurmPlan, SeveralTasksOnANodeMayRunACompleteCommand) {
    const auto plan_for = [](const char* nodes, int node = 0) {
        return plan_of(changed(srun_task(node), {{"SLURM_STEP_NUM_TASKS", "6"}}),
                       request({{Flag::kNnodes, nodes}, {Flag::kRdzvEndpoint, "n1"}}));
    };
    const auto names_tasks = [](const LaunchPlan& plan) {
        return std::ranges::any_of(plan.notes,
                                   [](const std::string& note) { return note.find("6 tasks") != note.npos; });
    };
    EXPECT_TRUE(names_tasks(plan_for("3")));
    EXPECT_FALSE(names_tasks(plan_for("3", 1))) << "only the first node says it";
    EXPECT_FALSE(names_tasks(plan_for("6"))) << "each task is a node of the job";
    EXPECT_NE(plan_for("6").rendezvous.shared_node.find("6 tasks"), std::string::npos);
    EXPECT_EQ(plan_of(srun_task(0)).rendezvous.shared_node, "");
}

TEST(SlurmPlan, MoreNodesThanTheStepHasAreRefused) {
    EXPECT_NE(refusal(srun_task(0), request({{Flag::kNnodes, "4:8"}})).find("try srun -N 4"), std::string::npos);
    EXPECT_EQ(plan_of(srun_task(0), request({{Flag::kNnodes, "3:8"}})).rendezvous.max_nodes, 8);
    EXPECT_EQ(refusal(srun_task(0), request({{Flag::kNnodes, "4"}, {Flag::kRdzvEndpoint, "h0"}})), "no error");
}

TEST(SlurmPlan, EndpointThatIsEveryNodesOwnIsRefused) {
    const std::string message =
        refusal(srun_task(0), request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "localhost:1"}}));
    EXPECT_NE(message.find(messages::kEndpointIsLoopback), std::string::npos) << message;
}

TEST(SlurmPlan, TheLineToTypeHasVariablesButNoSecrets) {
    Requested typed = request({}, {"train.py", "--hf_token", "hush"});
    typed.inherited = {{"A", "b", "--env"}, {"DB_PASS", "hush", "--env"}, {"C", "d", "job.conf:1: env"}};
    const std::string message = refusal(batch_script(), typed);
    EXPECT_NE(message.find("ddlaunch --env A=b --env 'DB_PASS=***' train.py --hf_token '***'"), std::string::npos)
        << message;
}

TEST(SlurmPlan, ShellsOfSeveralNodesGetTheLineToType) {
    const Requested typed = request({{Flag::kMaxRestarts, "2"}, {Flag::kQuiet, "1"}}, {"train.py", "--name", "a b"});
    for (const Environment& shell : {batch_script(), salloc_shell(), interactive_step()}) {
        const std::string message = refusal(shell, typed);
        EXPECT_NE(message.find("srun --ntasks-per-node=1 ddlaunch --max-restarts=2 --quiet train.py --name 'a b'"),
                  std::string::npos)
            << message;
    }
    const Environment mixed = changed(salloc_shell(), {{"SLURM_HET_SIZE", "2"}});
    EXPECT_NE(refusal(mixed).find("srun --het-group=0-1 --ntasks-per-node=1"), std::string::npos) << refusal(mixed);
}

// "srun -n 8 --pty bash", and what is typed there.
TEST(SlurmPlan, ShellOfATerminalIsOneTask) {
    const Environment shell = changed(srun_task(0), {{"SLURM_PTY_PORT", "36001"}, {"SLURM_TASK_PID", "77"}});
    const Environment one_node = changed(shell, {{"SLURM_STEP_NODELIST", "n1"},
                                                 {"SLURM_STEP_NUM_NODES", "1"},
                                                 {"SLURM_STEP_NUM_TASKS", "8"},
                                                 {"SLURM_GPUS_ON_NODE", "4"}});
    const auto outcome = [](const Environment& environment, bool typed, const Requested& requested = request({})) {
        HostFacts host = machine({}, environment);
        host.shares_group = [typed](int pid) {
            return pid != 77 || !typed;
        };
        return make_plan(requested, host);
    };
    const Result<LaunchPlan> alone = outcome(one_node, true);
    ASSERT_TRUE(alone) << alone.error().message;
    EXPECT_EQ(alone->rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(alone->workers, 4);
    EXPECT_NE(outcome(one_node, false).error().message.find("8 tasks on 1 node"), std::string::npos) << "a script";

    const Result<LaunchPlan> several = outcome(shell, true);
    ASSERT_FALSE(several);
    EXPECT_NE(several.error().message.find("try srun --overlap -N 3 -n 3 ddlaunch train.py, or --standalone"),
              std::string::npos)
        << several.error().message;
    EXPECT_EQ(outcome(shell, true, request({{Flag::kStandalone, "1"}}))->rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(outcome(shell, false)->rendezvous.max_nodes, 3) << "srun from within the shell keeps the variable";
}

TEST(SlurmPlan, ShellsThatWantOneNodeOrSayWhereToMeetAreLeftAlone) {
    EXPECT_EQ(plan_of(batch_script(), request({{Flag::kStandalone, "1"}})).rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(plan_of(batch_script(), request({{Flag::kNnodes, "1"}})).rendezvous.kind, Rendezvous::kLocal);
    const LaunchPlan by_hand =
        plan_of(batch_script(), request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "n1:29400"}}));
    EXPECT_EQ(by_hand.rendezvous.kind, Rendezvous::kDynamic);
    EXPECT_EQ(by_hand.rendezvous.own_endpoint, std::nullopt);
    EXPECT_THAT(by_hand.notes,
                ::testing::Contains(::testing::HasSubstr("unless you start the other nodes yourself, try srun ")));
    EXPECT_EQ(by_hand.node_name, "n0") << "nothing is Slurm's outside a step";
    const Environment one = changed(salloc_shell(), {{"SLURM_JOB_NUM_NODES", "1"}, {"SLURM_NNODES", "1"}});
    const LaunchPlan lone = plan_of(one);
    EXPECT_EQ(lone.rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(lone.workers, 1);
}

TEST(SlurmPlan, HalfAStepIsRefusedUnlessNothingIsNeededOfIt) {
    const Environment half = changed(srun_task(0), {{"SLURM_STEP_NODELIST", nullptr}});
    EXPECT_NE(refusal(half).find("SLURM_STEP_NODELIST: is not set"), std::string::npos);
    EXPECT_EQ(refusal(half, request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "n1"}})), "no error");
    EXPECT_EQ(refusal(half, request({{Flag::kStandalone, "1"}})), "no error");
}

TEST(SlurmPlan, LauncherInAWorkerIsNoTask) {
    Environment inside = srun_task(0);
    inside.emplace_back("DDLAUNCH_SPAWN_ID=f00d.1");
    EXPECT_EQ(plan_of(inside).rendezvous.kind, Rendezvous::kLocal);
}

TEST(SlurmPlan, DryRunNamesTheSourceOfEachValue) {
    const HostFacts host = machine({}, changed(srun_task(1), {{"SLURM_GPUS_ON_NODE", "4"}}));
    const Result<LaunchPlan> plan = make_plan(request({{Flag::kNnodes, "2:3"}}), host);
    ASSERT_TRUE(plan);
    const std::string text = describe(*plan, host);
    for (const char* line : {"plan for n2\n", "  job               123.0 (from SLURM_JOB_ID and SLURM_STEP_ID)\n",
                             "  nodes             2 to 3\n", "hosted by the first node (from SLURM_STEP_NODELIST)\n",
                             "  node order        1 (from SLURM_NODEID)\n",
                             "  workers           4 on this node, role default (from SLURM_GPUS_ON_NODE)\n"}) {
        EXPECT_NE(text.find(line), std::string::npos) << line << text;
    }
}

// ---- mpirun -----------------------------------------------------------------------------------------------------

TEST(MpiPlan, NodesAndOrder) {
    const LaunchPlan plan = plan_of(kOpenMpi, request({{Flag::kRdzvEndpoint, "h0"}}));
    EXPECT_EQ(plan.rendezvous.max_nodes, 3);
    EXPECT_EQ(plan.rendezvous.scheduler_order, 1);
    EXPECT_EQ(plan.workers, 1);
    const LaunchPlan fixed = plan_of(kOpenMpi, request({{Flag::kMasterAddr, "h0"}}));
    EXPECT_EQ(fixed.rendezvous.kind, Rendezvous::kStatic);
    EXPECT_EQ(fixed.rendezvous.node_rank, 1);
}

TEST(MpiPlan, StartLine) {
    const Environment first = changed(kOpenMpi, {{"OMPI_COMM_WORLD_RANK", "0"}});
    EXPECT_EQ(plan_of(first, request({{Flag::kRdzvEndpoint, "h0"}})).notes.front(), "settings from Open MPI: 3 nodes");
}

TEST(MpiPlan, Refusals) {
    EXPECT_NE(refusal(kOpenMpi).find("try --rdzv-endpoint HOST:29400"), std::string::npos) << refusal(kOpenMpi);
    const Environment crowded = changed(kOpenMpi, {{"OMPI_COMM_WORLD_LOCAL_SIZE", "3"}});
    const std::string message = refusal(crowded, request({{Flag::kRdzvEndpoint, "h0"}}));
    EXPECT_NE(message.find("--map-by ppr:1:node"), std::string::npos) << message;
    const Environment half = changed(kOpenMpi, {{"OMPI_COMM_WORLD_SIZE", nullptr}});
    EXPECT_NE(refusal(half).find("OMPI_COMM_WORLD_SIZE: is not set"), std::string::npos);
    EXPECT_NE(refusal(kOpenMpi, request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "localhost:1"}}))
                  .find("would make each node"),
              std::string::npos);
}

TEST(MpiPlan, OneProcessIsAJobOfItsOwn) {
    const Environment one = {"OMPI_COMM_WORLD_RANK=0", "OMPI_COMM_WORLD_SIZE=1", "OMPI_COMM_WORLD_LOCAL_SIZE=1"};
    EXPECT_EQ(plan_of(one).rendezvous.kind, Rendezvous::kLocal);
    EXPECT_EQ(plan_of(kOpenMpi, request({{Flag::kStandalone, "1"}})).rendezvous.kind, Rendezvous::kLocal);
}

TEST(MpiPlan, MpirunInAnAllocationCountsBeforeTheStepItUsed) {
    Environment both = srun_task(0);  // of the daemons that mpirun starts through srun
    both.insert(both.end(), kOpenMpi.begin(), kOpenMpi.end());
    EXPECT_EQ(plan_of(both, request({{Flag::kRdzvEndpoint, "n1"}})).rendezvous.scheduler_order, 1);
    Environment pmi = srun_task(2);  // srun --mpi=pmi2
    pmi.insert(pmi.end(), {"PMI_RANK=2", "PMI_SIZE=3"});
    EXPECT_EQ(plan_of(pmi).rendezvous.job_id, "123.0");
}

TEST(MpiPlan, PmiAlone) {
    const LaunchPlan plan = plan_of({"PMI_RANK=2", "PMI_SIZE=3"}, request({{Flag::kRdzvEndpoint, "h0"}}));
    EXPECT_EQ(plan.rendezvous.max_nodes, 3);
    EXPECT_EQ(plan.rendezvous.scheduler_order, 2);
}

TEST(SchedulerOfMpi, SizeThatNobodySays) {
    const Environment first = {"PALS_RANKID=0", "PALS_LOCAL_SIZE=1", "PMIX_RANK=0"};
    EXPECT_EQ(plan_of(first, request({})).rendezvous.kind, Rendezvous::kLocal) << "maybe the only one";
    const Environment second = changed(first, {{"PALS_RANKID", "1"}});
    EXPECT_NE(refusal(second).find("try --nnodes with their number"), std::string::npos) << refusal(second);
    const LaunchPlan plan = plan_of(second, request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}}));
    EXPECT_EQ(plan.rendezvous.scheduler_order, 1);
    EXPECT_EQ(plan.rendezvous.max_nodes, 2);
    EXPECT_NE(refusal(second, request({{Flag::kNnodes, "2"}}))
                  .find("started several copies of ddlaunch but provides no rendezvous endpoint"),
              std::string::npos);
}

}  // namespace
}  // namespace ddl::plan::testing
