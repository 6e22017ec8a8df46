#include "core/agent/job_exit.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using wire::ExitOrigin;

struct ExitRow {
    int exit_code;
    wire::ExitOrigin origin;
    int expected;
};

TEST(ExitCodeClass, SaysOnlyWhetherToTryAgain) {
    const ExitRow table[] = {
        {0, ExitOrigin::kSuccess, 0},     {1, ExitOrigin::kWorker, 67},
        {2, ExitOrigin::kWorker, 67},   // a worker's own 2 is no usage error of ours
        {65, ExitOrigin::kWorker, 67},  // nor is its 65 our advice
        {137, ExitOrigin::kWorker, 67},   {2, ExitOrigin::kLauncher, 2},
        {64, ExitOrigin::kLauncher, 65},                                    // nodes that did not come
        {65, ExitOrigin::kLauncher, 65},  {66, ExitOrigin::kLauncher, 65},  // preempted
        {67, ExitOrigin::kLauncher, 67},  {68, ExitOrigin::kLauncher, 65},
        {143, ExitOrigin::kLauncher, 65},
    };
    for (const ExitRow& row : table) {
        wire::JobOver over;
        over.exit_code = row.exit_code;
        over.origin = row.origin;
        EXPECT_EQ(exit_code_class(over), row.expected)
            << row.exit_code << " by " << (row.origin == ExitOrigin::kWorker ? "a worker" : "the launcher");
    }
}

TEST(ExitCodeOfPod, Is128OrMoreOnlyWhereANewPodCanHelp) {
    const std::vector<ExitRow> table = {
        {0, ExitOrigin::kSuccess, 0},     {1, ExitOrigin::kWorker, 1},      {65, ExitOrigin::kWorker, 65},
        {137, ExitOrigin::kWorker, 67},   {143, ExitOrigin::kWorker, 67},   {2, ExitOrigin::kLauncher, 2},
        {64, ExitOrigin::kLauncher, 193}, {65, ExitOrigin::kLauncher, 193}, {66, ExitOrigin::kLauncher, 143},
        {67, ExitOrigin::kLauncher, 67},  {68, ExitOrigin::kLauncher, 193}, {130, ExitOrigin::kLauncher, 143},
    };
    for (const ExitRow& row : table) {
        wire::JobOver over;
        over.exit_code = row.exit_code;
        over.origin = row.origin;
        EXPECT_EQ(exit_code_of_pod(over, false), row.expected) << row.exit_code;
        EXPECT_EQ(exit_code_of_pod(over, true), row.origin == ExitOrigin::kLauncher ? 69 : row.expected);
    }
}

Report report_of(int code, ExitOrigin origin, bool told_elsewhere = false) {
    return {{code, origin, "its own reason", {}}, told_elsewhere};
}

TEST(JobExit, OneReportReachesEachConsole) {
    using enum JobExit::Output;
    plan::LaunchPlan plan;
    Report failed = report_of(3, ExitOrigin::kWorker);
    EXPECT_EQ(decide_exit(plan, failed, {}).output, kReport);
    EXPECT_EQ(decide_exit(plan, failed, {.has_starter = true}).output, kReportToStarter);
    failed.over.without_quorum = true;
    EXPECT_EQ(decide_exit(plan, failed, {.has_starter = true}).output, kReport);
    EXPECT_EQ(decide_exit(plan, failed, {.has_starter = true, .is_over_elsewhere = true}).output, kNothing);
    failed.told_elsewhere = true;
    EXPECT_EQ(decide_exit(plan, failed, {}).output, kOneLine);
    plan.rendezvous.announced_nodes = 17;
    EXPECT_EQ(decide_exit(plan, failed, {}).output, kNothing);
    EXPECT_EQ(decide_exit(plan, report_of(0, ExitOrigin::kSuccess), {}).output, kAccount);
    EXPECT_EQ(decide_exit(plan, report_of(0, ExitOrigin::kSuccess, true), {}).output, kNothing);
}

TEST(JobExit, AStopIsNamedAndToldOnce) {
    const plan::LaunchPlan plan;
    const Report stopped = report_of(66, ExitOrigin::kLauncher, true);
    EXPECT_EQ(decide_exit(plan, stopped, {}).output, JobExit::Output::kNothing);
    EXPECT_EQ(decide_exit(plan, stopped, {}).stopped_by, "signal");
    EXPECT_EQ(decide_exit(plan, stopped, {.is_stopped_by_command = true}).stopped_by, "command");
    EXPECT_EQ(decide_exit(plan, report_of(143, ExitOrigin::kWorker), {}).stopped_by, "");
    EXPECT_EQ(decide_exit(plan, report_of(0, ExitOrigin::kSuccess), {.is_stopped_by_command = true}).stopped_by, "");
}

TEST(JobExit, ACommandIsTheReasonUnlessAWorkerFailed) {
    plan::LaunchPlan plan;
    const ExitContext stopped{.order_to_leave = "ann asked", .is_stopped_by_command = true};
    EXPECT_EQ(decide_exit(plan, report_of(66, ExitOrigin::kLauncher), stopped).why, "ann asked");
    EXPECT_EQ(decide_exit(plan, report_of(66, ExitOrigin::kWorker), stopped).why, "its own reason");
    plan.exit_code_pod = true;
    EXPECT_EQ(decide_exit(plan, report_of(66, ExitOrigin::kLauncher), stopped).code, 69);
}

}  // namespace
}  // namespace ddl::core
