// horovodrun's command lines: what they mean, and what the workers find.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/hosts/remote_plan.hpp"
#include "plan/launchers/horovod_line.hpp"
#include "plan/launchers/horovod_settings.hpp"
#include "plan/worker_environment.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using ::testing::Not;
using ::testing::StartsWith;

using Words = std::vector<std::string>;

Result<std::string> read_file(const std::string& path) {
    return read_one_of({{"hosts", "h0 slots=2\nh1 slots=4\n"}}, path);
}

Result<Requested> through(const Words& words) {
    return through_horovodrun(words, {{}, read_file, "/here"});
}

std::string refusal(const Words& words) {
    const Result<Requested> requested = through(words);
    return requested ? "no error" : requested.error().message;
}

HostFacts with_python() {
    return machine({{"/usr/bin/python", elf_file()}});
}

Words variables_of(const LaunchPlan& plan, const RankPlace& place, const Words& inherited = {}) {
    Words texts;
    for (const Variable& variable : worker_environment(plan, place, inherited)) {
        texts.push_back(variable.name + "=" + variable.value);
    }
    return texts;
}

// Node 1 of three, with 4, 2 and 4 workers.
RankPlace middle_place(int local_rank) {
    RankPlace place;
    place.local_rank = local_rank;
    place.rank = 4 + local_rank;
    place.world_size = 10;
    place.group_rank = 1;
    place.group_world_size = 3;
    place.master_addr = "10.0.0.1";
    place.master_port = 24000;
    return place;
}

TEST(Horovod, WorkersOfOneMachineFindTheirPlace) {
    const Result<Requested> requested = through({"-np", "4", "python", "train.py", "-np", "7"});
    ASSERT_TRUE(requested) << requested.error().message;
    const Result<LaunchPlan> plan = make_plan(*requested, with_python());
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->workers, 4);
    EXPECT_EQ(plan->program.argv, (Words{"python", "train.py", "-np", "7"}));
    RankPlace place;
    place.local_rank = place.rank = 3;
    place.world_size = 4;
    place.master_addr = "127.0.0.1";
    place.master_port = 24000;
    EXPECT_THAT(
        variables_of(*plan, place),
        IsSupersetOf({"HOROVOD_HOSTNAME=n0", "HOROVOD_RANK=3", "HOROVOD_SIZE=4", "HOROVOD_LOCAL_RANK=3",
                      "HOROVOD_LOCAL_SIZE=4", "HOROVOD_CROSS_RANK=0", "HOROVOD_CROSS_SIZE=1",
                      "HOROVOD_GLOO_RENDEZVOUS_ADDR=127.0.0.1", "HOROVOD_GLOO_RENDEZVOUS_PORT=24000",
                      "HOROVOD_CONTROLLER=gloo", "HOROVOD_CPU_OPERATIONS=gloo", "PYTHONUNBUFFERED=1", "RANK=3"}));
}

TEST(Horovod, ANodeWithFewerWorkersIsNotInEveryCrossGroup) {
    LaunchPlan plan;
    plan.workers = 4;
    plan.node_name = "h";
    const std::vector<std::tuple<std::string, std::string, std::string>> table = {
        {"", "1", "3"}, {"1,4,4", "0", "2"}, {"2,4,1", "1", "2"}, {"4,4", "1", "3"}};
    for (const auto& [counts, rank, size] : table) {
        EXPECT_THAT(variables_of(plan, middle_place(1),
                                 {"HOROVOD_CONTROLLER=gloo", "HOROVOD_RANK=77", "DDLAUNCH_NODE_WORKERS=" + counts}),
                    IsSupersetOf({"HOROVOD_CROSS_RANK=" + rank, "HOROVOD_CROSS_SIZE=" + size,
                                  std::string("HOROVOD_HOSTNAME=h-1"), std::string("HOROVOD_RANK=5")}))
            << counts;
    }
}

TEST(Horovod, OtherWorkersGetNoneOfItsVariables) {
    EXPECT_THAT(variables_of(LaunchPlan(), middle_place(0)), Not(Contains(StartsWith("HOROVOD_"))));
    EXPECT_THAT(variables_of(LaunchPlan(), middle_place(0), {"HOROVOD_CONTROLLER=mpi"}),
                Not(Contains(StartsWith("HOROVOD_RANK"))));
}

TEST(Horovod, FillsTheFirstHostsFirst) {
    for (const Words& hosts : {Words{"-H", "h0:2,h1:4"}, Words{"--hostfile", "hosts"}, Words{"-hostfile=hosts"}}) {
        Words words = hosts;
        words.insert(words.end(), {"-np", "3", "-p", "2222", "--tcp", "python", "train.py"});
        const Result<Requested> requested = through(words);
        ASSERT_TRUE(requested) << requested.error().message;
        ASSERT_EQ(requested->hosts.size(), 2U);
        EXPECT_EQ(requested->hosts[0].slots.size(), 2U);
        EXPECT_EQ(requested->hosts[1].slots.size(), 1U);
        const Result<RemotePlan> plan =
            make_remote_plan(*requested, with_python(),
                             {"/here", "/ddlaunch", read_file, [](const std::string&) { return true; },
                              [](const std::string& /*path*/) {
                                  return Result<std::string>("drawn");
                              }});
        ASSERT_TRUE(plan) << plan.error().message;
        EXPECT_THAT(plan->hosts[1].command, IsSupersetOf({"ssh", "2222"}));
        EXPECT_THAT(plan->hosts[1].arguments, IsSupersetOf({"--nproc-per-node=1", "--no-python"}));
        EXPECT_THAT(plan->environment,
                    IsSupersetOf({"NCCL_IB_DISABLE=1", "HOROVOD_CONTROLLER=gloo", "DDLAUNCH_NODE_WORKERS=2,1"}));
    }
}

TEST(Horovod, RefusesWithWhatToDoInstead) {
    const std::vector<std::pair<Words, std::string>> table = {
        {{"python", "x"}, "the number of workers is missing; try: horovodrun -np 4 python train.py"},
        {{"-np", "0", "x"}, "-np: "},
        {{"-np", "2"}, "no program to run"},
        {{"-np", "9", "-H", "h0:2,h1:2", "x"}, "-np: 9 workers, but the hosts have slots for only 4"},
        {{"-np", "2", "-H", "h0", "x"}, "--hosts: \"h0\" is not a host; expected HOST:N"},
        {{"-np", "2", "-H", "-o:2", "x"}, "-H: needs a value"},
        {{"-np", "2", "-H", "h0:2", "--hostfile", "hosts", "x"}, "--hosts: contradicts --hostfile"},
        {{"-np", "2", "--mpi", "x"}, "--mpi: ddlaunch runs Horovod with Gloo only"},
        {{"-np", "2", "--min-np", "1", "x"}, "--min-np: try ddlaunch --env HOROVOD_CONTROLLER=gloo --nnodes"},
        {{"-cb"}, "-cb: reports on Horovod itself"},
        {{"-np", "2", "--autotune", "--no-autotune", "x"}, "--autotune: contradicts --no_autotune"},
        {{"-np", "2", "--cycle-time-ms", "fast", "x"}, "--cycle_time_ms: \"fast\" is not a number"},
        {{"-np", "2", "--log-level", "LOUD", "x"}, "--log_level: \"LOUD\" is not one of TRACE"}};
    for (const auto& [words, message] : table) {
        EXPECT_THAT(refusal(words), StartsWith(message)) << ::testing::PrintToString(words);
    }
}

TEST(Horovod, TakesSettingsFromFlagsThenFromTheFile) {
    const Result<ConfigNode> file = read_json(
        R"({"params": {"fusion_threshold_mb": 32, "cycle_time_ms": 5, "hierarchical_allreduce": true},
            "autotune": {"enabled": false, "log_file": "tune"}, "timeline": {"mark_cycles": true},
            "stall_check": {"enabled": false, "warning_time_seconds": 120}, "logging": {"with_timestamp": true}})",
        "job.json");
    ASSERT_TRUE(file) << file.error().message;
    ForeignWords words;
    words.values = {{"fusion_threshold_mb", "1"}, {"no_hierarchical_allreduce", "1"}};
    const Result<std::vector<Variable>> variables = horovod_settings(words, &*file, "job.json");
    ASSERT_TRUE(variables) << variables.error().message;
    Words texts;
    for (const Variable& variable : *variables) {
        texts.push_back(variable.name + "=" + variable.value);
    }
    EXPECT_THAT(texts,
                ::testing::UnorderedElementsAre("HOROVOD_FUSION_THRESHOLD=1048576", "HOROVOD_CYCLE_TIME=5",
                                                "HOROVOD_HIERARCHICAL_ALLREDUCE=0", "HOROVOD_STALL_CHECK_DISABLE=1",
                                                "HOROVOD_STALL_CHECK_TIME_SECONDS=120", "HOROVOD_LOG_HIDE_TIME=0"));
}

}  // namespace
}  // namespace ddl::plan::testing
