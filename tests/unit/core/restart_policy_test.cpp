#include "core/rounds/restart_policy.hpp"

#include <cerrno>
#include <csignal>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include <gmock/gmock.h>

#include "restart_policy_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using wire::DeathKind;
using wire::ExitOrigin;

// ---- one row per kind of death ----------------------------------------------------------------------------------

struct Row {
    wire::Death death;
    int exit_code;
    ExitOrigin origin;
    const char* text;
    bool loops;  // twice soon after the start is a crash loop
};

const std::vector<Row>& rows() {
    static const std::vector<Row> kRows = {
        {death(DeathKind::kExited, 1), 1, ExitOrigin::kWorker, "rank 3 on n1 (pid 411) exited with code 1", true},
        {death(DeathKind::kExited, 2), 2, ExitOrigin::kWorker, "rank 3 on n1 (pid 411) exited with code 2", true},
        {death(DeathKind::kExited, 255), 255, ExitOrigin::kWorker, "rank 3 on n1 (pid 411) exited with code 255", true},
        {death(DeathKind::kSignalled, SIGKILL), 137, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) was killed by SIGKILL", false},
        {death(DeathKind::kSignalled, SIGTERM), 143, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) was killed by SIGTERM", false},
        {death(DeathKind::kSignalled, SIGINT), 130, ExitOrigin::kWorker, "rank 3 on n1 (pid 411) was killed by SIGINT",
         false},
        {death(DeathKind::kSignalled, SIGSEGV), 139, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) was killed by SIGSEGV", true},
        {death(DeathKind::kSignalled, 40), 168, ExitOrigin::kWorker, "rank 3 on n1 (pid 411) was killed by signal 40",
         true},
        {death(DeathKind::kStartFailed, ENOENT, "exec ./train: No such file or directory"), 127, ExitOrigin::kWorker,
         "rank 3 on n1 could not be started: exec ./train: No such file or directory", true},
        {death(DeathKind::kStartFailed, EACCES, "exec ./train: Permission denied"), 126, ExitOrigin::kWorker,
         "rank 3 on n1 could not be started: exec ./train: Permission denied", true},
        {death(DeathKind::kStartFailed, ENOEXEC, "exec ./train: Exec format error"), 126, ExitOrigin::kWorker,
         "rank 3 on n1 could not be started: exec ./train: Exec format error", true},
        {death(DeathKind::kStartFailed, EAGAIN, "clone"), 68, ExitOrigin::kLauncher,
         "rank 3 on n1 could not be started: clone", true},
        {death(DeathKind::kOutOfMemory, SIGKILL), 137, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) was killed because memory ran out", false},
        {death(DeathKind::kOutOfMemory, SIGKILL, "memory.max is 1 GiB"), 137, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) was killed because memory ran out (memory.max is 1 GiB)", false},
        {death(DeathKind::kHung, SIGABRT, "no step for 600 s"), 134, ExitOrigin::kWorker,
         "rank 3 on n1 (pid 411) hung (no step for 600 s)", false},
        {death(DeathKind::kNodeLost, 0), 65, ExitOrigin::kLauncher, "node n1 was lost", false},
        {death(DeathKind::kNodeLost, 0, "connection reset"), 65, ExitOrigin::kLauncher,
         "node n1 was lost (connection reset)", false},
    };
    return kRows;
}

TEST(RestartPolicy, TableIsOfEveryKind) {
    std::set<DeathKind> kinds;
    for (const Row& row : rows()) {
        kinds.insert(row.death.kind);
    }
    EXPECT_EQ(kinds.size(), static_cast<std::size_t>(DeathKind::kHung) + 1);
}

TEST(RestartPolicy, StartsAnotherRoundWhileTheBudgetLasts) {
    for (const Row& row : rows()) {
        FailingJob job(allow(3));
        for (const char* text : {"restart 1 of 3", "restart 2 of 3", "restart 3 of 3"}) {
            const auto decision = job.fails(row.death);
            EXPECT_FALSE(decision.over) << row.text;
            EXPECT_EQ(decision.text, text) << row.text;
            EXPECT_EQ(decision.delay, Duration::zero()) << row.text;
        }
        EXPECT_EQ(job.policy.restart_count(), 3) << row.text;
    }
}

TEST(RestartPolicy, WithoutABudgetEndsWithTheCulpritsCode) {
    for (const Row& row : rows()) {
        FailingJob job(allow(0));
        const auto decision = job.fails(row.death);
        ASSERT_TRUE(decision.over) << row.text;
        EXPECT_EQ(decision.over->exit_code, row.exit_code) << row.text;
        EXPECT_EQ(decision.over->origin, row.origin) << row.text;
        EXPECT_EQ(decision.over->why, std::string(row.text) + "; no restarts are allowed (--max-restarts 0)");
        EXPECT_EQ(decision.text, decision.over->why);
        EXPECT_EQ(decision.over->restart_count, 0);
    }
}

TEST(RestartPolicy, WithTheBudgetUsedUpSaysSo) {
    for (const Row& row : rows()) {
        FailingJob job(allow(2));
        EXPECT_FALSE(job.fails(row.death).over);
        EXPECT_FALSE(job.fails(row.death).over);
        const auto over = job.fails(row.death).over;
        ASSERT_TRUE(over) << row.text;
        EXPECT_EQ(over->exit_code, row.exit_code) << row.text;
        EXPECT_EQ(over->origin, row.origin) << row.text;
        EXPECT_EQ(over->why, std::string(row.text) + "; --max-restarts is used up (2 of 2)");
        EXPECT_EQ(over->restart_count, 2);
        EXPECT_EQ(job.policy.restart_count(), 2) << "a failure that ends the job is no restart";
    }
}

TEST(RestartPolicy, EndsACrashLoopAtTheSecondTime) {
    for (const Row& row : rows()) {
        FailingJob job(allow(9));
        EXPECT_FALSE(job.fails(row.death, kShort).over) << row.text;
        const auto over = job.fails(row.death, kShort).over;
        ASSERT_EQ(over.has_value(), row.loops) << row.text;
        if (over) {
            EXPECT_EQ(over->exit_code, kExitDontRetry);
            EXPECT_EQ(over->origin, ExitOrigin::kLauncher);
            EXPECT_EQ(over->why, std::string(row.text) +
                                     "; not restarting a crash loop: the same failure occurred twice, each time within "
                                     "5 s of the start; to restart "
                                     "anyway: --crash-loop-window 0");
            EXPECT_EQ(over->restart_count, 1);
        }
    }
}

wire::Death saying(wire::Death death, int rank, const std::string& error) {
    death.rank = rank;
    death.stderr_tail = {"Traceback (most recent call last):", "  File \"train.py\", line 7", error};
    return death;
}

wire::Death told_to_end(wire::Death death) {
    death.told_to_end = true;
    return death;
}

TEST(RestartPolicy, TheSameErrorIsTheSameFailureWhoeverDiedOfItFirst) {
    const wire::Death exited = death(DeathKind::kExited, 1);
    const wire::Death ended = told_to_end(death(DeathKind::kSignalled, SIGTERM));
    const std::string missing = "ModuleNotFoundError: No module named 'flash_attn'";
    const std::string closed = "RuntimeError: Connection closed by peer";
    const auto loops = [](const wire::Death& one, const wire::Death& next) {
        FailingJob job(allow(9));
        return !job.fails(one, kShort).over && job.fails(next, kShort).over;
    };
    EXPECT_TRUE(loops(saying(exited, 0, missing), saying(exited, 1, missing)));
    EXPECT_TRUE(loops(saying(exited, 0, missing), saying(ended, 1, missing)));
    EXPECT_FALSE(loops(saying(exited, 0, missing), saying(exited, 0, "KeyError: 'lr'")));
    EXPECT_FALSE(loops(saying(exited, 0, closed), saying(exited, 1, closed))) << "that may have had any cause";
    EXPECT_FALSE(loops(exited, saying(exited, 3, missing)));
}

TEST(RestartPolicy, WhoWasEndedBeforeItCouldExitLeavesTheExitCodeToTheNext) {
    const wire::Death ended = told_to_end(death(DeathKind::kSignalled, SIGTERM));
    for (const auto& [culprit, code] :
         std::vector<std::pair<wire::Death, int>>{{ended, 7},
                                                  {told_to_end(death(DeathKind::kExited, 42)), 42},
                                                  {told_to_end(death(DeathKind::kExited, 0)), 7},
                                                  {told_to_end(death(DeathKind::kExited, 143)), 7}}) {
        JobSettings rules = allow(9);
        rules.no_restart_codes = {code};
        FailingJob job(rules);
        EXPECT_TRUE(job.fails({culprit, death(DeathKind::kExited, 7)}).over) << code;
        EXPECT_EQ(exit_code_of({culprit, death(DeathKind::kExited, 7)}), code);
    }
    EXPECT_EQ(exit_code_of(std::vector{ended}), 143);
}

TEST(RestartPolicy, ARestartIsExplainedByTheErrorThatLedToIt) {
    EXPECT_EQ(describe_with_error(saying(death(DeathKind::kExited, 1), 3, "KeyError: 'lr'")),
              "rank 3 on n1 (pid 411) exited with code 1: KeyError: 'lr'");
    EXPECT_EQ(describe_with_error(death(DeathKind::kExited, 1, "no shard\x1b[2J\nmore")),
              "rank 3 on n1 (pid 411) exited with code 1: no shard");
    EXPECT_EQ(describe_with_error(death(DeathKind::kExited, 1)), "rank 3 on n1 (pid 411) exited with code 1");
}

TEST(RestartPolicy, NeverRestartsTheCodesThatWereNamed) {
    for (const Row& row : rows()) {
        JobSettings rules = allow(9);
        rules.no_restart_codes = {7, row.exit_code};
        FailingJob job(rules);
        const auto over = job.fails(row.death).over;
        ASSERT_EQ(over.has_value(), row.death.kind != DeathKind::kNodeLost) << row.text;
        if (over) {
            EXPECT_EQ(over->exit_code, kExitDontRetry);
            EXPECT_EQ(over->origin, ExitOrigin::kLauncher);
            EXPECT_EQ(over->why, std::string(row.text) + "; not restarting, since --no-restart-exit-codes lists " +
                                     std::to_string(row.exit_code) + ", the code of this failure");
        }
    }
}

TEST(RestartPolicy, FreeNodeLossIsFreeForNodesAlone) {
    for (const Row& row : rows()) {
        JobSettings rules = allow(0);
        rules.free_node_loss = true;
        FailingJob job(rules);
        const auto decision = job.fails(row.death);
        const bool free = row.death.kind == DeathKind::kNodeLost;
        EXPECT_EQ(decision.over.has_value(), !free) << row.text;
        EXPECT_EQ(decision.text == "this does not count toward --max-restarts (--free-node-loss)", free) << row.text;
        EXPECT_EQ(job.policy.restart_count(), 0) << row.text;
    }
}

TEST(RestartPolicy, BacksOffFromWorkersAlone) {
    for (const Row& row : rows()) {
        JobSettings rules = allow(9);
        rules.restart_backoff = seconds(3);
        FailingJob job(rules);
        EXPECT_EQ(job.fails(row.death).delay, Duration::zero()) << row.text;
        const bool node = row.death.kind == DeathKind::kNodeLost;
        EXPECT_EQ(job.fails(row.death).delay, node ? Duration::zero() : Duration(seconds(3))) << row.text;
    }
}

TEST(Describe, IsTheTextOfTheDecision) {
    for (const Row& row : rows()) {
        EXPECT_EQ(describe(row.death), row.text);
        EXPECT_EQ(exit_code_of(row.death), row.exit_code) << row.text;
    }
}

// ---- the codes that are never restarted -------------------------------------------------------------------------

TEST(NoRestartCodes, GoBeforeABudgetOfNone) {
    JobSettings rules = allow(0);
    rules.no_restart_codes = {1};
    EXPECT_EQ(FailingJob(rules).fails(any()).over->exit_code, kExitDontRetry);
}

TEST(NoRestartCodes, AreAboutTheFirstCause) {
    JobSettings rules = allow(3);
    rules.no_restart_codes = {1};
    EXPECT_FALSE(FailingJob(rules).fails({death(DeathKind::kExited, 9), any()}).over);
    EXPECT_FALSE(FailingJob(rules).fails({lost(), any()}).over);
    EXPECT_TRUE(FailingJob(rules).fails({any(), death(DeathKind::kExited, 9)}).over);
}

// ---- crash loops ------------------------------------------------------------------------------------------------

TEST(CrashLoop, IsLookedForWithinTheWindowOnly) {
    for (const auto& [first, second, loop] : std::vector<std::tuple<Duration, Duration, bool>>{
             {seconds(5), seconds(5), true},
             {seconds(5), milliseconds(5001), false},
             {milliseconds(5001), seconds(5), false},
         }) {
        FailingJob job(allow(9));
        EXPECT_FALSE(job.fails(any(), first).over);
        EXPECT_EQ(job.fails(any(), second).over.has_value(), loop) << second.count();
    }
}

TEST(CrashLoop, IsNotLookedForWithAWindowOfZero) {
    JobSettings rules = allow(9);
    rules.crash_loop_window = Duration::zero();
    FailingJob job(rules);
    for (int i = 0; i < 9; ++i) {
        EXPECT_FALSE(job.fails(any(), Duration::zero()).over) << i;
    }
}

TEST(CrashLoop, GivesWayToABudgetThatIsUsedUp) {
    FailingJob job(allow(1));
    EXPECT_FALSE(job.fails(any(), kShort).over);
    EXPECT_EQ(job.fails(any(), kShort).over->exit_code, 1);
}

TEST(CrashLoop, IsTheSameFailureInEveryPart) {
    wire::Death other_rank = any();
    other_rank.rank = 2;
    wire::Death other_message = any();
    other_message.message = "ValueError: no such name";
    wire::Death other_words = any();
    other_words.stderr_tail = {"loading", "out of luck"};
    for (const wire::Death& other :
         {death(DeathKind::kExited, 2), death(DeathKind::kSignalled, 1), other_rank, other_message, other_words}) {
        FailingJob job(allow(9));
        EXPECT_FALSE(job.fails(any(), kShort).over);
        EXPECT_FALSE(job.fails(other, kShort).over) << describe(other);
        EXPECT_TRUE(job.fails(other, kShort).over) << describe(other);
    }
}

TEST(CrashLoop, LooksAtTheLastLineOnly) {
    wire::Death first = any();
    first.stderr_tail = {"10:31:07 loading", "no such config"};
    wire::Death second = any();
    second.pid = 500;
    second.age = seconds(1);
    second.stderr_tail = {"10:31:09 loading", "no such config"};
    FailingJob job(allow(9));
    EXPECT_FALSE(job.fails(first, kShort).over);
    EXPECT_TRUE(job.fails(second, kShort).over);
}

TEST(CrashLoop, LeavesOutWordsThatHoldADigit) {
    const std::string nccl = " ProcessGroupNCCL.cpp:1250] Warning: WARNING: destroy_process_group() was not called";
    for (const auto& [first, second, loop] : std::vector<std::tuple<std::string, std::string, bool>>{
             {"[rank0]:[W1217 16:06:23.751234567" + nccl, "[rank0]:[W1217 16:06:31.083" + nccl, true},
             {"port 29400 is taken (pid 411)", "port 30111 is taken (pid 97)", true},
             {"at 0x7f3a91", "at 0x55de02", true},
             {"17", "18", true},
             {"step 9 failed", "step 9 ended", false},
             {"step 9 failed", "step failed", false},
             {"9 lost", "9", false},
         }) {
        wire::Death before = any();
        before.stderr_tail = {first};
        wire::Death after = any();
        after.stderr_tail = {second};
        FailingJob job(allow(9));
        EXPECT_FALSE(job.fails(before, kShort).over);
        EXPECT_EQ(job.fails(after, kShort).over.has_value(), loop) << second;
    }
}

TEST(CrashLoop, SeesAFailureOfAllRanksWhoeverWasFirst) {
    wire::Death zero = any();
    zero.rank = 0;
    FailingJob job(allow(9));
    EXPECT_FALSE(job.fails({any(), zero}, kShort).over);
    EXPECT_TRUE(job.fails({zero, any()}, kShort).over);
}

TEST(CrashLoop, IsBrokenByAnotherFailureInBetween) {
    for (const wire::Death& between : {lost(), death(DeathKind::kSignalled, SIGKILL), death(DeathKind::kExited, 3)}) {
        FailingJob job(allow(9));
        EXPECT_FALSE(job.fails(any(), kShort).over);
        EXPECT_FALSE(job.fails(between, kShort).over);
        EXPECT_FALSE(job.fails(any(), kShort).over) << describe(between);
    }
}

TEST(CrashLoop, IsNotMadeOfConsequences) {
    FailingJob job(allow(9));
    EXPECT_FALSE(job.fails({lost(), any()}, kShort).over);
    EXPECT_FALSE(job.fails(any(), kShort).over) << "it was not the first cause before";
}

}  // namespace
}  // namespace ddl::core
