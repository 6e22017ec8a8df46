// --requeue reads the result files that the launcher writes.
#include "run/output/result_outcome.hpp"

#include <gtest/gtest.h>

#include "run/output/report.hpp"

namespace ddl::run {
namespace {

core::RunOutcome outcome_after(const wire::JobOver& over, const std::string& stopped_by = "",
                               const core::SavedWork& work = {}, const wire::JobStatus& past = {}) {
    return outcome_of_result(result_json(over, os::wall_now(), past, true, {}, stopped_by, work), 2);
}

TEST(ResultOutcome, NamesTheKindOfEnd) {
    using enum core::RunEnd;
    const auto launcher = [](int code) {
        return wire::JobOver{code, wire::ExitOrigin::kLauncher, "", {}};
    };
    EXPECT_EQ(outcome_after({}).end, kSuccess);
    EXPECT_EQ(outcome_after(launcher(65)).end, kFault);
    EXPECT_EQ(outcome_after(launcher(67)).end, kProgramFailed);
    EXPECT_EQ(outcome_after({65, wire::ExitOrigin::kWorker, "", {}}).end, kProgramFailed);
    EXPECT_EQ(outcome_after(launcher(66), "command").end, kStopCommand);
    EXPECT_EQ(outcome_after({}, "signal").end, kPlannedStop) << "the program has answered the signal with 0";
    EXPECT_NE(outcome_after(launcher(65)).id, "");
    EXPECT_EQ(outcome_of_result("{\"time\": ", 2).id, "");
}

TEST(ResultOutcome, ShowsWorkThatHasNotReachedTheDisk) {
    EXPECT_EQ(outcome_after({}, "signal", {.last_step = 9}).why_unsaved, "") << "the program has no snapshots";
    EXPECT_NE(outcome_after({}, "signal", {.directory = "snapshots", .last_step = 9}).why_unsaved, "");
    const wire::JobStatus past{.history = {{wire::EventKind::kWriteFailed, "No space left", "n1"}}};
    EXPECT_EQ(outcome_after({}, "signal", {}, past).why_unsaved, "n1: No space left");
}

TEST(ResultOutcome, TellsProvedNodesFromSuspectedOnes) {
    wire::JobOver over{1, wire::ExitOrigin::kWorker, "", {}};
    over.account = wire::JobAccount{.nodes = {{"n1", 3, 0}, {"n2", 2, 2}, {"n3", 0, 0, true}}};
    const wire::JobStatus past{.history = {{wire::EventKind::kNodeExcluded, "--node-check failed", "n3"}}};
    const std::vector<core::SickNode> sick = outcome_after(over, "", {}, past).sick_nodes;
    ASSERT_EQ(sick.size(), 2U);
    EXPECT_EQ(std::pair(sick[0].name, sick[0].is_proved), std::pair(std::string("n2"), false));
    EXPECT_EQ(std::pair(sick[1].reason, sick[1].is_proved), std::pair(std::string("--node-check failed"), true));
}

}  // namespace
}  // namespace ddl::run
