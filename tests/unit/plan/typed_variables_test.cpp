// --env for what the launcher itself sets: refused with the flag that does it, on one node, several, and by hostfile.
#include "plan/flags/typed_variables.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/worker_environment.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::Not;

Requested typed(std::initializer_list<Given> given, const std::string& name, const std::string& source = "--env") {
    Requested requested = request(given);
    requested.inherited.push_back({name, "7", source});
    return requested;
}

std::string verdict(std::initializer_list<Given> given, const std::string& name) {
    return error_of(typed(given, name));
}

TEST(TypedVariables, TheLineNamesTheFlag) {
    EXPECT_EQ(verdict({}, "RANK"), "--env: RANK is set by ddlaunch itself; try --node-rank instead");
    EXPECT_EQ(verdict({}, "LOCAL_RANK"), "--env: LOCAL_RANK is set by ddlaunch itself; leave it out");
    EXPECT_THAT(verdict({}, "WORLD_SIZE"), HasSubstr("try --nnodes and --nproc-per-node instead"));
    EXPECT_THAT(verdict({}, "MASTER_PORT"), HasSubstr("try --master-port instead"));
    EXPECT_THAT(verdict({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}}, "MASTER_PORT"), HasSubstr("--store-port"));
    EXPECT_THAT(verdict({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}}, "MASTER_ADDR"), HasSubstr("--local-addr"));
    const std::initializer_list<Given> beside = {
        {Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0:7"}, {Flag::kMasterAddr, "h0"}, {Flag::kWorkerStore, "worker"}};
    EXPECT_THAT(verdict(beside, "MASTER_PORT"), HasSubstr("--master-port")) << "--store-port would be refused";
    EXPECT_THAT(verdict({{Flag::kOmp, "2"}}, "OMP_NUM_THREADS"), HasSubstr("try --omp instead"));
}

// Whatever worker_environment() sets in a round: no list here that could be forgotten.
TEST(TypedVariables, NoneOfTheLaunchersOwnIsDroppedSilently) {
    for (const char* kind : {"torchrun", "deepspeed"}) {
        const Requested requested = request({{Flag::kWorkerVariables, kind}});
        const Result<LaunchPlan> plan = make_plan(requested, machine());
        ASSERT_TRUE(plan) << plan.error().message;
        RankPlace place;
        place.agent_socket = "x";
        place.state_source = 1;
        for (const Variable& own : worker_environment(*plan, place, {})) {
            const bool only_a_default = own.name == "TORCH_NCCL_ASYNC_ERROR_HANDLING" || own.name == "PYTHONHASHSEED";
            EXPECT_THAT(verdict({{Flag::kWorkerVariables, kind}}, own.name),
                        only_a_default ? HasSubstr("no error") : HasSubstr(own.name + " is set by ddlaunch"));
        }
    }
    for (const char* name : {"DDLAUNCH_SPAWN_ID", "DDLAUNCH_TOKEN", "DDL_ETCD_PASSWORD"}) {
        EXPECT_THAT(verdict({}, name), HasSubstr(std::string(name) + " is set by ddlaunch"));
    }
}

TEST(TypedVariables, TheRestReachesTheWorkers) {
    EXPECT_EQ(verdict({}, "NCCL_DEBUG"), "no error");
    EXPECT_EQ(verdict({{Flag::kNprocPerNode, "2"}}, "OMP_NUM_THREADS"), "no error") << "goes before the default of 1";
    EXPECT_EQ(verdict({{Flag::kWorkerVariables, "deepspeed"}}, "TORCHELASTIC_RUN_ID"), "no error");
    Requested devices = request({{Flag::kDevices, "1"}});
    devices.inherited.push_back({"CUDA_VISIBLE_DEVICES", "0,1", "--env"});
    EXPECT_EQ(error_of(devices), "no error") << "chosen from, not replaced";
    Requested twice = typed({}, "A");
    twice.inherited.insert(twice.inherited.begin(), {"A", "8", "a file"});
    const Result<LaunchPlan> plan = make_plan(twice, machine());
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes, Not(Contains(HasSubstr("A is set"))));
}

TEST(TypedVariables, ALineOfAFileCostsANote) {
    const Result<LaunchPlan> plan = make_plan(typed({}, "RANK", "job.conf:3: env"), machine());
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes, Contains("job.conf:3: env: RANK is set by ddlaunch itself; try --node-rank instead"));
}

TEST(TypedVariables, SecretsStayWithTheLauncherWhateverNamesThem) {
    const Result<LaunchPlan> plan = make_plan(typed({}, "DDLAUNCH_TOKEN", ".deepspeed_env"), machine());
    ASSERT_TRUE(plan) << plan.error().message;
    for (const Variable& variable : worker_environment(*plan, RankPlace{}, {"DDL_ETCD_PASSWORD=x"})) {
        EXPECT_NE(variable.name, "DDLAUNCH_TOKEN");
        EXPECT_NE(variable.name, "DDL_ETCD_PASSWORD");
    }
}

}  // namespace
}  // namespace ddl::plan::testing
