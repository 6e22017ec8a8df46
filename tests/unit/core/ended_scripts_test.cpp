// Ranks that crash or hang after the end of their scripts: how that is recognised, and that nothing restarts.
#include <csignal>

#include <gmock/gmock.h>

#include "core/agent/last_words.hpp"
#include "core/agent/wrapper_script.hpp"
#include "core/stacks/shutdown.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

class AfterScripts : public ::testing::Test {
protected:
    static constexpr Generation kRound{0, 1};

    AfterScripts() : job_(settings()) {
        job_.run();
    }
    static CoordinatorSettings settings() {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.hang_timeout = std::chrono::seconds(100);
        settings.terms.max_restarts = 3;
        return settings;
    }
    void crash_rank_1() {
        wire::Failed failed = CoordinatorHarness::failed(1, 1, SIGABRT);
        failed.death.kind = wire::DeathKind::kSignalled;
        failed.death.after_script = true;
        job_.say(1, failed);
        EXPECT_EQ(job_.count_sent<wire::Stop>(0), 0);
        job_.say(1, wire::Finished{kRound});
    }
    void fall_silent(int rank_in_shutdown_on_n1) {
        job_.advance(std::chrono::seconds(1000));
        job_.say(0, wire::RoundProgress{.generation = kRound, .rank_in_shutdown = 0});
        job_.say(1, wire::RoundProgress{.generation = kRound, .rank_in_shutdown = rank_in_shutdown_on_n1});
        job_.say(0, wire::Silent{kRound, std::chrono::seconds(100)});
        job_.say(1, wire::Silent{kRound, std::chrono::seconds(100)});
    }

    CoordinatorHarness job_;
};

TEST_F(AfterScripts, ACrashLetsTheOthersFinishAndThenFailsTheJob) {
    crash_rank_1();
    job_.say(0, wire::Finished{kRound});
    const auto over = job_.sent<wire::JobOver>(1);
    EXPECT_EQ(over.exit_code, kExitDontRetry);
    EXPECT_EQ(over.restart_count, 0);
    EXPECT_EQ(over.deaths.at(0).rank, 1);
}

TEST_F(AfterScripts, ACrashIsRestartedIfAnotherRankFails) {
    crash_rank_1();
    job_.say(0, CoordinatorHarness::failed(0, 1));
    EXPECT_FALSE(job_.sent<wire::Stop>(0).last);
}

TEST_F(AfterScripts, ACrashIsRestartedIfAnotherRankProvablyWaits) {
    crash_rank_1();
    job_.step(JobExamined{kRound.number(), true, {.state = JobWork::kWaitsOutside, .idle_for = kHungAfter}});
    EXPECT_EQ(job_.count_sent<wire::Stop>(0), 0);
    job_.step(JobExamined{kRound.number(), true, {.state = JobWork::kDeadlocked, .idle_for = kHungAfter}});
    EXPECT_EQ(job_.count_sent<wire::Stop>(0), 1);
}

TEST_F(AfterScripts, AHangEndsTheJob) {
    fall_silent(1);
    const auto over = job_.sent<wire::JobOver>(1);
    EXPECT_EQ(over.exit_code, kExitDontRetry);
    EXPECT_TRUE(over.deaths.at(0).after_script);
}

TEST_F(AfterScripts, AHangIsRestartedWhileAnyScriptRuns) {
    fall_silent(-1);
    EXPECT_EQ(job_.count_sent<wire::Stop>(0), 1);
}

TEST(AfterScript, ANodeReportsTheCrashAndFinishes) {
    AgentHarness agent;
    agent.run();
    WorkerEnded crash = AgentHarness::ended(0, 134);
    crash.after_script = true;
    EXPECT_THAT(agent.text(crash), ::testing::HasSubstr("failed"));
    EXPECT_THAT(agent.text(AgentHarness::ended(1, 0)), ::testing::HasSubstr("finished"));
}

TEST(AfterScript, PythonsReportCountsOnlyAsTheLastOutput) {
    std::vector<std::string> lines{"Fatal Python error: gilstate", "Python runtime state: finalizing (tstate=0x1)",
                                   "Current thread 0x7f (most recent call first):", "  <no Python frame>"};
    EXPECT_TRUE(aborted_in_shutdown(lines));
    lines.emplace_back("epoch 3");
    EXPECT_FALSE(aborted_in_shutdown(lines));
    EXPECT_FALSE(aborted_in_shutdown({"Fatal Python error: gilstate", "Python runtime state: initialized"}));
}

TEST(AfterScript, OnlyTheLastProgramOfAWrapperEndsTheRank) {
    const std::string script =
        "#!/bin/sh\nset -e # python x.py\npython a/prepare.py &&\npython \\\n 'train.py' 2>&1\n"
        "code=$?; echo done; exit $code";
    EXPECT_FALSE(is_last_program(script, "prepare.py"));
    EXPECT_FALSE(is_last_program(script, ""));
    EXPECT_TRUE(is_last_program(script, "train.py"));
    EXPECT_TRUE(is_last_program("python train.py; exit $?", ""));
    EXPECT_TRUE(is_last_program(". venv/bin/activate; python \"$@\"", "train.py"));
    EXPECT_FALSE(is_last_program("python prepare.py; \"$@\"", "prepare.py"));
    EXPECT_FALSE(is_last_program("python train.py 1; python train.py 2", "train.py"));
    EXPECT_FALSE(is_last_program("for s in 1 2; do python train.py $s; done", "train.py"));
    using std::string_view_literals::operator""sv;
    EXPECT_EQ(program_name_in("python\0-u\0a/train.py\0b.py\0"sv), "train.py");
    EXPECT_EQ(program_name_in("./train\0--fast\0"sv), "train");
}

TEST(AfterScript, AThreadMayTrainUnlessItOnlyWaitsForWork) {
    const wire::Frame own{"run", "train", "train.py"};
    const wire::Frame waits{"Queue.get", "queue", "queue.py"};
    const wire::Frame loads{"__next__", "torch.utils.data.dataloader", "dataloader.py"};
    const wire::Frame helps{"_worker_loop", "torch.utils.data._utils.worker", "worker.py"};
    const wire::Frame forked{"BaseProcess._bootstrap", "process", "process.py"};
    EXPECT_TRUE(may_train({own}, "train.py"));
    EXPECT_TRUE(may_train({waits, loads}, "train.py"));
    EXPECT_FALSE(may_train({waits, own}, "train.py"));
    EXPECT_FALSE(may_train({waits, helps, forked, loads, own}, "train.py"));
}

TEST(AfterScript, StacksShowAShutdownOnlyIfNoThreadTrains) {
    const wire::Frames joins{{"_shutdown", "", "threading.py"}};
    const wire::Frames logs{{"get", "", "queue.py"}, {"_bootstrap", "", "threading.py"}};
    const wire::Frames trains{{"all_reduce", "torch.distributed.distributed_c10d", "distributed_c10d.py"}};
    EXPECT_TRUE(shows_shutdown({joins, logs}, false));
    EXPECT_FALSE(shows_shutdown({joins, trains}, false));
    EXPECT_FALSE(shows_shutdown({wire::Frames{{"<module>", "", "train.py"}}, logs}, false));
    EXPECT_FALSE(shows_shutdown({wire::Frames{{"_find_and_load", "", "<frozen importlib._bootstrap>"}}}, false));
    EXPECT_FALSE(shows_shutdown({wire::Frames()}, false));
    EXPECT_TRUE(shows_shutdown({wire::Frames()}, true));
}

}  // namespace
}  // namespace ddl::core
