#include "commands/ended_jobs.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/rounds/restart_policy.hpp"
#include "run/ended/job_record.hpp"

namespace ddl::commands {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string ended_text(const std::string& id, const std::vector<std::string>& records) {
    plan::AskJob command;
    command.job = id;
    return ended_jobs_text(command, records);
}

TEST(EndedJobs, AreFoundByEachOfSlurmsIds) {
    const std::string task = R"({"job_id": "a", "slurm_step": "13.1", "slurm_task": "11_2"})";
    for (const char* id : {"a", "13", "13.1", "11", "11_2", "11_2.1", "12+1"}) {
        EXPECT_THAT(ended_text(id, {task}), HasSubstr("job a ")) << id;
    }
    for (const char* id : {"b", "1", "13.0", "11.1", "11_1", "11_2.batch", "12+0"}) {
        EXPECT_EQ(ended_text(id, {task}), "") << id;
    }
}

TEST(EndedJobs, AShareIsNoWholeSnapshot) {
    const std::string record = run::job_record_text(
        {{"job_id", "a"}}, R"({"exit_code": 66, "disk_step": 9, "snapshot_directory": "d", "shares": [{"step": 10}]})");
    const std::string text = ended_text("a", {record});
    EXPECT_THAT(text, HasSubstr("step 10 is on disk if"));
    EXPECT_THAT(text, HasSubstr("otherwise step 9"));
    EXPECT_THAT(text, HasSubstr("may have gone on"));
}

TEST(EndedJobs, TheAdviceCoversAChangedProgramAndAFullDisk) {
    EXPECT_THAT(ended_text("a", {R"({"job_id": "a", "exit_code": 1, "disk_step": 9})"}), HasSubstr("--resume=latest"));
    const std::string stop = R"({"job_id": "a", "exit_code": 66, "stopped_by": "signal", "last_write_error": "full", )";
    EXPECT_THAT(ended_text("a", {stop + R"("last_step": 9})"}), HasSubstr("can be written"));
    EXPECT_THAT(ended_text("a", {stop + R"("last_step": 9, "disk_step": 9})"}), Not(HasSubstr("can be written")));
}

TEST(EndedJobs, ADamagedRecordCastsDoubtOnOlderOnes) {
    const std::string good = R"({"job_id": "a", "exit_code": 0, "why": "\u001b[2J", "time": [], "node": {}})";
    for (const char* damaged : {"", "[]", "7", R"({"job_id": "a)"}) {
        EXPECT_THAT(ended_text("a", {damaged, good}), HasSubstr("unreadable"));
        EXPECT_THAT(ended_text("a", {good, damaged}), Not(HasSubstr("unreadable")));
    }
    EXPECT_THAT(ended_text("a", {good}), Not(HasSubstr("\x1b")));
}

TEST(EndedJobs, TheReasonQuotesNobody) {
    wire::JobOver over;
    over.why = "rank 0 gave up: hush";
    EXPECT_EQ(run::unquoted_reason(over), "rank 0 gave up");
    wire::Death& death = over.deaths.emplace_back();
    death.kind = wire::DeathKind::kNodeLost;
    death.status = core::kExitTooFewNodes;
    const std::string plain = core::describe(death);
    death.message = "hush";
    over.why = core::describe(death) + "; then it gave up (hush)";
    EXPECT_EQ(run::unquoted_reason(over), plain + "; then it gave up");
}

}  // namespace
}  // namespace ddl::commands
