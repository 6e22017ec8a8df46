// ft_launcher's command lines: its timeouts, its defaults, and what becomes of its other flags.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>

#include "plan/launchers/ft_launcher_line.hpp"
#include "unit/cli/planned_line.hpp"

namespace ddl::cli::testing {
namespace {

using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

plan::LaunchPlan ft_plan(const std::string& flags, const Words& environment = {}) {
    const Result<plan::LaunchPlan> plan = plan_of_line("ft_launcher " + flags + " train.py", environment);
    EXPECT_TRUE(plan) << plan.error().message;
    return plan.value_or(plan::LaunchPlan{});
}

std::string ft_timeouts(const std::string& flags) {
    const std::vector<plan::Variable> variables = ft_plan(flags).fixed_environment;
    const auto found = std::ranges::find(variables, plan::kFtTimeoutsVariable, &plan::Variable::name);
    return found == variables.end() ? "unset" : found->value;
}

TEST(FtLauncher, TimeoutsReachTheWorkersInEverySpelling) {
    for (const char* flag : {"--ft-rank-heartbeat-timeout=1.5", "--ft-rank_heartbeat_timeout 1.5",
                             "--ft-param-rank_heartbeat_timeout=1.5", "--ft_param_rank_heartbeat_timeout 15e-1"}) {
        EXPECT_EQ(ft_timeouts(flag), R"({"heartbeat":1.5})") << flag;
    }
    EXPECT_EQ(ft_timeouts("--ft-initial-rank-heartbeat-timeout=9 --ft-rank-out-of-section-timeout=8 "
                          "--ft-rank-section-timeouts 'setup: 600, idle:None,step:2'"),
              R"({"initial_heartbeat":9.0,"out_of_section":8.0,"sections":{"setup":600.0,"step":2.0}})");
}

TEST(FtLauncher, NothingHasALimitUnlessOneIsGiven) {
    for (const char* flag : {"", "--ft-rank-heartbeat-timeout=null", "--ft-rank-heartbeat-timeout=None",
                             "--ft-rank-heartbeat-timeout=", "--ft-rank-heartbeat-timeout=inf",
                             "--ft-rank-section-timeouts=", "--ft-rank-section-timeouts=step:"}) {
        EXPECT_EQ(ft_timeouts(flag), "{}") << flag;
    }
}

TEST(FtLauncher, TorchrunsFlagsAndOursStandAmongItsOwn) {
    const Result<plan::LaunchPlan> plan = plan_of_line(
        "--max-restarts=3 python3 -m nvidia_resiliency_ext.fault_tolerance.launcher --nproc_per_node 2 "
        "--ft-log-level DEBUG --snapshots -m pkg.train --ft-segment=4");
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->workers, 2);
    EXPECT_EQ(plan->job.max_restarts, 3);
    EXPECT_TRUE(plan->job.snapshots);
    EXPECT_EQ(plan->log_level, LogLevel::kDebug);
    EXPECT_THAT(plan->program.argv, ElementsAre("/usr/bin/python3", "-u", "-m", "pkg.train", "--ft-segment=4"));
    EXPECT_THAT(ft_plan("").notes, IsEmpty());
    EXPECT_FALSE(ft_plan("").job.snapshots);
}

TEST(FtLauncher, ItsStopTimeoutsAreOurs) {
    EXPECT_EQ(ft_plan("").supervision.shutdown_timeout, seconds(1800));
    EXPECT_EQ(ft_plan("--term-timeout 7").supervision.shutdown_timeout, seconds(7));
    EXPECT_EQ(ft_plan("", {"PET_TERM_TIMEOUT=8"}).supervision.shutdown_timeout, seconds(8));
    EXPECT_EQ(ft_plan("").supervision.restart_grace, seconds(15));
    EXPECT_EQ(ft_plan("--workers_stop_timeout=9").supervision.restart_grace, seconds(9));
    const plan::LaunchPlan both = ft_plan("--term-timeout=7 --shutdown-timeout=6");
    EXPECT_EQ(both.supervision.shutdown_timeout, seconds(6));
    EXPECT_THAT(both.notes, ElementsAre(HasSubstr("--term-timeout")));
}

TEST(FtLauncher, NodesMeetByC10dAtTheMastersAddress) {
    for (const plan::LaunchPlan& plan : {ft_plan("--nnodes=2 --master-addr=h0"),
                                         ft_plan("", {"PET_NNODES=2", "PET_MASTER_ADDR=h0", "PET_MASTER_PORT=29500"}),
                                         ft_plan("--nnodes=2 --rdzv-endpoint=h0:29500 --node-rank=1")}) {
        EXPECT_EQ(plan.rendezvous.kind, plan::Rendezvous::kDynamic);
        EXPECT_EQ(plan.rendezvous.endpoint.host, "h0");
        EXPECT_EQ(plan.rendezvous.endpoint.port, 29500);
    }
    EXPECT_EQ(ft_plan("--nnodes=2 --master-addr=fd00::1").rendezvous.endpoint.host, "fd00::1");
    EXPECT_EQ(ft_plan("--nnodes=2 --master-addr=h0 --rdzv-backend=static").rendezvous.kind, plan::Rendezvous::kStatic);
}

TEST(FtLauncher, NodesAboveTheMinimumAreSparesExceptInTheOldRendezvous) {
    const std::string range = "--nnodes=6:8 --rdzv-endpoint=h0:1 ";
    EXPECT_EQ(ft_plan(range).rendezvous.max_nodes, 6);
    EXPECT_THAT(ft_plan(range).notes, ::testing::Contains(HasSubstr("--ft-rdzv-impl=legacy")));
    EXPECT_EQ(ft_plan(range + "--ft-rdzv-impl=legacy").rendezvous.max_nodes, 8);
    EXPECT_EQ(ft_plan(range + "--ft-param-log_level=INFO").rendezvous.max_nodes, 8);
}

TEST(FtLauncher, TheApplicationLogsFolderGetsTheOutput) {
    const plan::LaunchPlan plan = ft_plan("--ft-per-cycle-applog-prefix /logs/job.log");
    EXPECT_EQ(plan.logs.directory, "/logs/");
    EXPECT_TRUE(plan.logs.redirects.at(0).out && plan.logs.redirects.at(0).err);
}

TEST(FtLauncher, EachFlagWithoutEffectIsNamed) {
    for (const plan::ForeignFlag& flag : plan::ft_launcher_flags()) {
        if (flag.support == plan::Support::kNoEffect) {
            const std::string name = "--" + std::string(flag.name);
            EXPECT_THAT(ft_plan(name + " 1").notes, ElementsAre(AllOf(StartsWith("ignored"), HasSubstr(name))));
            EXPECT_THAT(messages_of_line("ft_launcher --strict " + name + " 1 train.py"),
                        ElementsAre(AllOf(StartsWith("refused: --strict"), HasSubstr(name))));
        }
    }
}

TEST(FtLauncher, ItsFlagsNeedItsName) {
    EXPECT_THAT(error_of({"--ft-cfg-path=ft.yaml", "train.py"}), HasSubstr("ddlaunch ft_launcher"));
}

TEST(FtLauncher, ARefusalNamesTheFlagAndTheCause) {
    const std::vector<std::pair<std::string, std::string>> rows = {
        {"--ft-restart-policy=min-healthy", "restarts all workers"},
        {"--restart_policy=min-healthy", "restarts all workers"},
        {"--ft-segment=4", "NVLink"},
        {"--ft-rdzv-impl=new", "barrier"},
        {"--ft-rank-heartbeat-timeout=0", "above 0"},
        {"--ft-rank-heartbeat-timeout=nan", "above 0"},
        {"--ft-rank-section-timeouts=step:soon", "\"soon\""},
        {"--ft-rank-section-timeouts=step", "setup:600"},
        {"--ft-rank-section-timeouts='a\"b:1'", "setup:600"},
        {"--ft-rank-hartbeat-timeout=1", "--ft-rank-heartbeat-timeout?"},
        {"--ft-unheard-of=1", "remove it"},
        {"--ft-cfg-path=/nowhere/ft.yaml", "/nowhere/ft.yaml"},
        {"--term-timeout=soon", "\"soon\""}};
    for (const auto& [flag, cause] : rows) {
        EXPECT_THAT(messages_of_line("ft_launcher " + flag + " train.py"),
                    ElementsAre(AllOf(StartsWith("refused: " + flag.substr(0, flag.find('='))), HasSubstr(cause))));
    }
}

}  // namespace
}  // namespace ddl::cli::testing
