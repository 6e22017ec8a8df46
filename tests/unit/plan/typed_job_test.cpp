// A command that is complete for torchrun means the same here, whatever a platform has put into the environment.
#include "plan/schedulers/typed_job.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "plan/hosts/remote_environment.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "unit/plan/plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using namespace std::chrono_literals;

// "nnodes=2 standalone", and the PET_* variables of the environment where no flag is given.
Requested line(std::string_view flags, const Environment& environment = {}) {
    Requested requested = request({});
    for (const FlagInfo& entry : flag_table()) {
        if (const Lookup variable = lookup(environment, variable_name(entry.flag)); variable.found) {
            requested.set(entry.flag, {std::string(variable.value), variable_name(entry.flag), false});
        }
    }
    for (const std::string_view word : flags.empty() ? std::vector<std::string_view>() : split(flags, ' ')) {
        const std::size_t equals = word.find('=');
        const Flag flag = flags_for_name(word.substr(0, equals)).at(0);
        requested.set(flag, {equals == std::string_view::npos ? "1" : std::string(word.substr(equals + 1)),
                             spelling(flag), true});
    }
    return requested;
}

LaunchPlan plan_of(std::string_view flags, const Environment& environment = {}) {
    const Result<LaunchPlan> plan = make_plan(line(flags, environment), machine({}, environment));
    EXPECT_TRUE(plan) << flags << ": " << plan.error().message;
    return plan.value_or(LaunchPlan{});
}

std::string refusal(std::string_view flags, const Environment& environment = {}) {
    return error_of(line(flags, environment), machine({}, environment));
}

Environment step_of_one_node(const char* step, const char* tasks = "1") {
    return changed(srun_task(0), {{"SLURM_STEP_ID", step},
                                  {"SLURM_STEP_NODELIST", "n1"},
                                  {"SLURM_STEP_NUM_NODES", "1"},
                                  {"SLURM_STEP_NUM_TASKS", tasks}});
}

Environment open_mpi(const std::string& rank, const std::string& on_this_node) {
    return {"OMPI_COMM_WORLD_RANK=" + rank, "OMPI_COMM_WORLD_SIZE=2", "OMPI_COMM_WORLD_LOCAL_SIZE=" + on_this_node};
}

Environment pod(const std::string& rank) {
    return {"PET_NNODES=2", "PET_NODE_RANK=" + rank, "PET_MASTER_ADDR=master-0", "PET_MASTER_PORT=23456"};
}

// Those that can form no job by themselves.
std::vector<Environment> obstructed() {
    return {step_of_one_node("0", "4"),
            changed(srun_task(1), {{"SLURM_STEP_NUM_TASKS", "6"}}),
            changed(srun_task(1), {{"SLURM_STEP_NODELIST", nullptr}}),
            batch_script(),
            salloc_shell(),
            open_mpi("1", "1"),
            open_mpi("1", "2"),
            {"PMI_RANK=0", "PMI_SIZE=4"},
            {"PMI_SIZE=4"},
            {"PALS_RANKID=1"}};
}

std::vector<Environment> platforms() {
    std::vector<Environment> all = obstructed();
    all.insert(all.end(), {srun_task(0), srun_task(2)});
    return all;
}

// ---- a job of its own -------------------------------------------------------------------------------------------

TEST(TypedJob, OfOneNodeIsPlannedAsWithoutAPlatform) {
    for (const char* flags :
         {"standalone", "standalone node-rank=1", "nnodes=1", "nnodes=1:1 max-restarts=3", "nnodes=1 node-rank=1",
          "nnodes=1 master-port=6000", "nproc-per-node=2 master-port=6000", "master-addr=127.0.0.1 master-port=6000",
          "nnodes=1 node-rank=0 master-addr=localhost master-port=6000", "rdzv-backend=c10d rdzv-endpoint=localhost:0",
          "nnodes=1 node-rank=1 rdzv-backend=c10d rdzv-endpoint=localhost:6000"}) {
        const LaunchPlan bare = plan_of(flags);
        for (const Environment& platform : platforms()) {
            SCOPED_TRACE(flags + (" under " + join(platform, " ")));
            const LaunchPlan plan = plan_of(flags, platform);
            EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal);
            EXPECT_EQ(plan.workers, bare.workers);
            EXPECT_EQ(plan.master_addr, bare.master_addr);
            EXPECT_EQ(plan.store_ports.first, bare.store_ports.first);
            EXPECT_EQ(plan.rendezvous.job_id, bare.rendezvous.job_id) << "the jobs must not share their logs";
            EXPECT_FALSE(plan.rendezvous.one_console);
            EXPECT_EQ(plan.rendezvous.announced_nodes, 0);
        }
    }
}

LaunchPlan plan_of_torchrun(std::string_view flags, const Environment& environment = {}) {
    Requested requested = line(flags, environment);
    requested.says_torchrun = true;
    const Result<LaunchPlan> plan = make_plan(requested, machine({}, environment));
    EXPECT_TRUE(plan) << flags << ": " << plan.error().message;
    return plan.value_or(LaunchPlan{});
}

TEST(TypedJob, OfTorchrunIsPlannedAsWithoutAPlatform) {
    std::vector<Environment> all = platforms();
    all.push_back(step_of_one_node("0"));
    for (const char* flags :
         {"", "nproc-per-node=3", "nnodes=1", "node-rank=1", "master-addr=n1 node-rank=1", "master-addr=n1",
          "rdzv-backend=c10d", "rdzv-backend=c10d rdzv-endpoint=n1:6000", "nnodes=1:3 rdzv-backend=c10d",
          "nnodes=1:3 rdzv-backend=c10d rdzv-endpoint=localhost:6000", "nnodes=3 node-rank=1 master-addr=n1",
          "nnodes=3 rdzv-backend=c10d rdzv-endpoint=n1:6000"}) {
        const LaunchPlan bare = plan_of_torchrun(flags);
        for (const Environment& platform : all) {
            SCOPED_TRACE(flags + (" under " + join(platform, " ")));
            const LaunchPlan plan = plan_of_torchrun(flags, platform);
            EXPECT_EQ(plan.rendezvous.kind, bare.rendezvous.kind);
            EXPECT_EQ(plan.rendezvous.endpoints, bare.rendezvous.endpoints);
            EXPECT_EQ(plan.rendezvous.min_nodes, bare.rendezvous.min_nodes);
            EXPECT_EQ(plan.rendezvous.max_nodes, bare.rendezvous.max_nodes);
            EXPECT_EQ(plan.workers, bare.workers);
        }
    }
    EXPECT_THAT(plan_of_torchrun("", batch_script()).notes, ElementsAre(HasSubstr("try srun")));
}

TEST(TypedJob, OfTorchrunCountsAnOperatorsVariables) {
    const RendezvousPlan rendezvous = plan_of_torchrun("nproc-per-node=2", pod("1")).rendezvous;
    EXPECT_EQ(rendezvous.max_nodes, 2);
    EXPECT_EQ(rendezvous.node_rank, 1);
    EXPECT_THAT(rendezvous.inference, HasSubstr("PET_NNODES, PET_NODE_RANK, PET_MASTER_ADDR"));
}

TEST(TypedJob, OfOneNodeKeepsTheFactsOfItsNode) {
    const LaunchPlan plan = plan_of("nnodes=1", srun_task(1));
    EXPECT_EQ(plan.node_name, "n2");
    EXPECT_THAT(plan.notes, IsEmpty());
}

TEST(TypedJob, IsToldWhenOnlyItsPortKeepsItFromTheStep) {
    EXPECT_THAT(plan_of("master-port=6000", srun_task(1)).notes, ElementsAre(HasSubstr("3 nodes of Slurm step 123.0")));
    EXPECT_EQ(plan_of("master-port=6000 nnodes=3", srun_task(1)).rendezvous.max_nodes, 3);
    EXPECT_EQ(plan_of("", changed(srun_task(1), {{"PET_MASTER_PORT", "6000"}})).rendezvous.max_nodes, 3);
    for (const int task : {0, 1}) {
        const std::string flags = "master-port=6000 node-rank=" + std::to_string(task);
        EXPECT_EQ(plan_of(flags, srun_task(task)).rendezvous.max_nodes, 3) << "all nodes must decide alike";
    }
}

TEST(TypedJob, OfOneNodeHasSparesOnlyAtASharedEndpoint) {
    const LaunchPlan plan = plan_of("nnodes=1 rdzv-backend=c10d rdzv-endpoint=n1", srun_task(1));
    EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kDynamic);
    EXPECT_EQ(plan.rendezvous.job_id, "123.0");
}

TEST(TypedJob, OfOneNodeIsTheJobOfAStepOfOneTask) {
    const LaunchPlan plan = plan_of("nnodes=1", changed(step_of_one_node("4"), {{"SLURM_GPUS_ON_NODE", "8"}}));
    EXPECT_EQ(plan.workers, 8);
    EXPECT_EQ(plan.rendezvous.job_id, "123.4");
}

TEST(TypedJob, WithItsWorkersRunsAloneWhereThePlatformCannotFormAJob) {
    for (const Environment& platform : obstructed()) {
        SCOPED_TRACE(join(platform, " "));
        const LaunchPlan plan = plan_of("nproc-per-node=1", platform);
        EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal);
        EXPECT_THAT(plan.notes, ElementsAre(HasSubstr("a separate job")));
        EXPECT_THAT(refusal("", platform), HasSubstr("--standalone or --nnodes 1"));
        EXPECT_NE(refusal("nproc-per-node=1 nnodes=2", platform), "no error");
    }
    EXPECT_EQ(plan_of("nproc-per-node=1", srun_task(1)).rendezvous.max_nodes, 3);
}

// ---- a job that is larger than its step -------------------------------------------------------------------------

TEST(TypedJob, OfSeveralStepsAsksNothingOfTheOtherNodes) {
    for (const char* flags : {"nnodes=4 node-rank=1 master-addr=n1", "nnodes=4 node-rank=1 rdzv-endpoint=n1:6000",
                              "nnodes=4 rdzv-backend=c10d rdzv-endpoint=n1", "nnodes=4 master-addr=n1",
                              "nnodes=4:8 rdzv-endpoint=n1", "nnodes=4 node-rank=1 master-port=6000"}) {
        const RendezvousPlan bare = plan_of(flags).rendezvous;
        for (const Environment& platform : {step_of_one_node("7"), srun_task(2), batch_script(), open_mpi("1", "1")}) {
            SCOPED_TRACE(flags + (" under " + join(platform, " ")));
            const RendezvousPlan plan = plan_of(flags, platform).rendezvous;
            EXPECT_EQ(plan.kind, bare.kind);
            EXPECT_EQ(plan.endpoint, bare.endpoint);
            EXPECT_EQ(plan.node_rank, bare.node_rank);
            EXPECT_FALSE(plan.job_id_typed);
            EXPECT_FALSE(plan.munge);
            EXPECT_FALSE(plan.one_console) << "each srun may have a log of its own";
            EXPECT_EQ(plan.scheduler_order, std::nullopt);
        }
    }
}

TEST(TypedJob, ThatMayOutgrowItsStepLetsOtherNodesIn) {
    const LaunchPlan plan = plan_of("nnodes=2:4 rdzv-endpoint=n1", srun_task(0));
    EXPECT_EQ(plan.rendezvous.job_id, "123.0");
    EXPECT_FALSE(plan.rendezvous.job_id_typed);
    EXPECT_FALSE(plan.rendezvous.munge);
    EXPECT_EQ(plan.rendezvous.scheduler_order, 0);
    EXPECT_TRUE(plan_of("nnodes=2:4 rdzv-backend=etcd rdzv-endpoint=e1", srun_task(0)).rendezvous.job_id_typed);
}

TEST(TypedJob, ThatFitsItsStepIsProtectedByIt) {
    for (const char* flags : {"", "nnodes=2", "nnodes=2:8", "nnodes=3 rdzv-endpoint=n1", "nnodes=3 master-addr=n1"}) {
        const RendezvousPlan plan = plan_of(flags, srun_task(1)).rendezvous;
        EXPECT_TRUE(plan.munge) << flags;
        EXPECT_TRUE(plan.job_id_typed) << flags;
    }
}

// ---- spares, and several launchers on a machine -----------------------------------------------------------------

TEST(TypedJob, HasSparesBeyondItsNodeRanks) {
    for (const char* place :
         {"rdzv-backend=c10d rdzv-endpoint=n1", "rdzv-endpoint=n1", "rdzv-backend=etcd rdzv-endpoint=e1 rdzv-id=7"}) {
        EXPECT_EQ(plan_of(place + std::string(" nnodes=2 node-rank=2")).rendezvous.node_rank, 2) << place;
    }
    EXPECT_EQ(plan_of("nnodes=2 node-rank=2", srun_task(2)).rendezvous.own_endpoint, 2);
    EXPECT_THAT(refusal("nnodes=2 master-addr=n1", srun_task(2)), HasSubstr("SLURM_NODEID: 2"))
        << "a static job has no spares; without a rank this node would wait to host it";
}

TEST(TypedJob, WithoutItsNodeCountIsRefusedOnLaterNodes) {
    for (const char* flags : {"node-rank=1 master-addr=h0", "node-rank=1 rdzv-endpoint=h0"}) {
        EXPECT_THAT(refusal(flags), HasSubstr("--node-rank: 1 is too high")) << flags;
    }
}

TEST(TypedJob, MeetsAtLocalhostWhereItsLaunchersShareAMachine) {
    const char* flags = "nnodes=2 rdzv-backend=c10d rdzv-endpoint=localhost:6000";
    EXPECT_EQ(refusal(flags, open_mpi("1", "2")), "no error");
    EXPECT_EQ(refusal(flags, step_of_one_node("0", "2")), "no error");
    EXPECT_NE(refusal(flags, open_mpi("1", "1")), "no error");
    EXPECT_EQ(refusal(flags + std::string(" node-rank=0"), srun_task(0)), "no error") << "the others may name it";
}

// ---- an operator's variables ------------------------------------------------------------------------------------

TEST(TypedJob, OfOneNodeLeavesThePodsJob) {
    for (const char* flags : {"standalone", "standalone nnodes=1", "nnodes=1", "nnodes=1 node-rank=0",
                              "nnodes=1 rdzv-backend=c10d rdzv-endpoint=localhost:0"}) {
        const LaunchPlan plan = plan_of(flags, pod("1"));
        EXPECT_EQ(plan.rendezvous.kind, Rendezvous::kLocal) << flags;
        EXPECT_EQ(plan.master_addr, "") << flags;
        EXPECT_EQ(plan.store_ports.first, 0) << flags;
    }
    EXPECT_EQ(plan_of("standalone", pod("0")).store_ports.first, 0) << "the pod's own job may have that port";
    EXPECT_EQ(plan_of("nnodes=1", pod("0")).store_ports.first, 23456) << "as in torchrun";
    EXPECT_EQ(plan_of("nnodes=1 master-port=6000", pod("1")).store_ports.first, 6000);
}

TEST(TypedJob, OfSeveralNodesTakesItsGapsFromThePod) {
    EXPECT_EQ(plan_of("nnodes=2", pod("1")).rendezvous.endpoint, (Endpoint{"master-0", 23456}));
    EXPECT_EQ(plan_of("master-port=6000", pod("1")).rendezvous.endpoint, (Endpoint{"master-0", 6000}));
    EXPECT_EQ(plan_of("rdzv-backend=static rdzv-endpoint=h0:6000", pod("1")).rendezvous.endpoint,
              (Endpoint{"h0", 6000}));
    EXPECT_EQ(plan_of("rdzv-endpoint=localhost:6000", pod("0")).rendezvous.max_nodes, 2);
    EXPECT_EQ(plan_of("nnodes=2 master-addr=h0", {"PET_STANDALONE=1"}).rendezvous.kind, Rendezvous::kStatic);
}

// ---- the static form --------------------------------------------------------------------------------------------

TEST(StaticForm, NeedsOnlyTheTypedPortInEverySpelling) {
    for (const std::string place : {"master-addr=h0 master-port=6000", "rdzv-backend=static rdzv-endpoint=h0:6000",
                                    "rdzv-endpoint=h0:6000", "rdzv-endpoint=h0:6000 master-addr=h9 master-port=7000"}) {
        for (const int rank : {0, 1}) {
            SCOPED_TRACE(place);
            const LaunchPlan plan = plan_of(place + " nnodes=2 node-rank=" + std::to_string(rank));
            EXPECT_EQ(plan.rendezvous.endpoint, (Endpoint{"h0", 6000}));
            EXPECT_TRUE(has_store_at_endpoint(plan));
            EXPECT_EQ(claims_to_host(plan.rendezvous), rank == 0) << "the address may be a published port";
            EXPECT_EQ(never_hosts(plan.rendezvous), rank == 1);
            EXPECT_TRUE(is_known_by_endpoint(plan, Leads::kElsewhere));
            EXPECT_EQ(plan.rendezvous.join_timeout, 900s);
        }
    }
    EXPECT_EQ(plan_of("nnodes=1 node-rank=0 rdzv-endpoint=localhost:6000").store_ports.first, 6000);
    EXPECT_EQ(plan_of("nnodes=2 node-rank=1").rendezvous.endpoint, (Endpoint{"127.0.0.1", 29500}));
    EXPECT_EQ(plan_of("nnodes=3 rdzv-backend=static master-port=6000", srun_task(1)).rendezvous.endpoint,
              (Endpoint{"n1", 6000}));
}

TEST(StaticForm, LeavesWhatOnlyC10dHas) {
    for (const std::string more :
         {"nnodes=2 rdzv-endpoint=h0 rdzv-backend=c10d", "nnodes=1:2 rdzv-endpoint=h0", "nnodes=2 rdzv-endpoint=h0,h1",
          "nnodes=2 rdzv-endpoint=h0 store-port=7000", "nnodes=2 rdzv-endpoint=h0 worker-store=worker"}) {
        EXPECT_FALSE(has_store_at_endpoint(plan_of("node-rank=1 " + more))) << more;
    }
    EXPECT_FALSE(has_store_at_endpoint(plan_of("node-rank=1 rdzv-conf=takeover=off", srun_task(0))));
    EXPECT_TRUE(plan_of("node-rank=1 nnodes=3 rdzv-endpoint=h0").job.takeover);
}

TEST(StaticForm, WaitsForItsNodesAsLongAsTimeoutSays) {
    const auto wait = [](const std::string& flags) {
        return plan_of("nnodes=2 node-rank=1 " + flags).rendezvous.join_timeout;
    };
    EXPECT_EQ(wait("master-addr=h0 rdzv-conf=timeout=3600 strict"), 3600s);
    EXPECT_EQ(wait("rdzv-endpoint=h0 rdzv-conf=timeout=3600 strict"), 3600s);
    EXPECT_EQ(wait("master-addr=h0 rdzv-conf=timeout=3600,join_timeout=5"), 5s);
    EXPECT_EQ(wait("master-addr=h0 rdzv-conf=timeout=3600 join-timeout=5"), 5s);
    EXPECT_EQ(wait("master-addr=h0 rdzv-conf=timeout=never"), 900s);
    EXPECT_EQ(wait("rdzv-endpoint=h0 rdzv-backend=c10d rdzv-conf=timeout=3600"), 600s);
}

TEST(RdzvConf, LengthensTheWaitWhereTorchrunsBackendDoes) {
    const auto wait = [](const std::string& flags) {
        return plan_of("nnodes=2 rdzv-endpoint=h0 rdzv-id=a " + flags).rendezvous.join_timeout;
    };
    EXPECT_EQ(wait("rdzv-backend=etcd rdzv-conf=timeout=1500 strict"), 1500s);
    EXPECT_EQ(wait("rdzv-backend=etcd-v2 rdzv-conf=timeout=1500"), 600s);
    EXPECT_EQ(wait("rdzv-backend=c10d rdzv-conf=read_timeout=1500 strict"), 1500s);
    EXPECT_EQ(wait("rdzv-backend=c10d rdzv-conf=read_timeout=60"), 600s);
    EXPECT_EQ(wait("rdzv-backend=c10d rdzv-conf=read_timeout=1500 join-timeout=5"), 5s);
    EXPECT_EQ(wait("rdzv-backend=etcd rdzv-conf=read_timeout=1500"), 600s);
}

// ---- what else torchrun takes -----------------------------------------------------------------------------------

TEST(TorchrunLine, MayHaveQuotesLeftInItsConf) {
    for (const std::string conf :
         {"'join_timeout=5','last_call_timeout=1'", "\"join_timeout=5,last_call_timeout=1\""}) {
        const RendezvousPlan plan = plan_of("rdzv-conf=" + conf).rendezvous;
        EXPECT_EQ(plan.join_timeout, 5s) << conf;
        EXPECT_EQ(plan_of("rdzv-conf=" + conf).job.last_call_timeout, 1s) << conf;
    }
    EXPECT_NE(plan_of("rdzv-conf='join_timeout=5").rendezvous.join_timeout, 5s);
    const char* etcd = "nnodes=2 rdzv-id=7 rdzv-backend=etcd rdzv-endpoint=e rdzv-conf=password='a',user=u";
    EXPECT_EQ(plan_of(etcd).rendezvous.etcd.password, "'a'");
}

TEST(TorchrunLine, MayNameTheDefaultLogPlugIn) {
    EXPECT_EQ(refusal("logs-specs=default strict"), "no error");
}

TEST(TorchrunLine, MayBeginItsProgramWithPythonsOptions) {
    const Result<LaunchPlan> code = make_plan(request({}, {"-c", "print(1)"}), machine());
    ASSERT_TRUE(code) << code.error().message;
    EXPECT_THAT(code->program.argv, ElementsAre("/usr/bin/python3", "-u", "-c", "print(1)"));
    EXPECT_EQ(make_plan(request({}, {"-O", "train.py"}), machine()).value().program.target, "train.py");
    EXPECT_THAT(error_of(request({}, {"-O", "gone.py"})), HasSubstr("gone.py"));
    EXPECT_NE(error_of(request({}, {"-c"})), "no error");
}

TEST(WorkersForProcessors, StayWithinTheQuota) {
    for (const auto& [quota, workers] : {std::pair{0.0, 4}, {0.5, 1}, {1.0, 1}, {2.5, 2}, {64.0, 4}}) {
        HostFacts host = machine({}, {"CUDA_VISIBLE_DEVICES="});
        host.cpu_quota = [limit = quota] {
            return limit;
        };
        for (const char* flags : {"nproc-per-node=auto", "nproc-per-node=cpu"}) {
            EXPECT_EQ(make_plan(line(flags), host).value().workers, workers) << flags << " with " << quota;
        }
    }
}

TEST(PathOnAHost, GetsTheFolderOfThePythonThatWasSent) {
    EXPECT_EQ(path_with_python({"PYTHON_EXEC=/v/bin/python"}, "/usr/bin"), "/v/bin:/usr/bin");
    EXPECT_EQ(path_with_python({"PYTHON_EXEC=/usr/bin/python3"}, "/opt:/usr/bin"), "");
    EXPECT_EQ(path_with_python({"PYTHON_EXEC=/v/bin/python", "PATH=/mine"}, "/mine"), "");
    EXPECT_EQ(path_with_python({"PYTHON_EXEC=python3"}, "/usr/bin"), "");
    EXPECT_EQ(path_with_python({}, "/usr/bin"), "");
}

}  // namespace
}  // namespace ddl::plan::testing
