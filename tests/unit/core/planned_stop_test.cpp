// A program's exits after Slurm's advance signal: what the coordinator makes of them, and each agent's part.
#include <gmock/gmock.h>

#include "core/agent/job_exit.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

constexpr Generation kSignalledRound{0, 1};
constexpr const char* kStopIsAnnounced = "0:stopping at USR1, 1:stopping at USR1, 0:notice, 1:notice";
constexpr const char* kRoundFails = "0:stop failure, 1:stop failure";

// n0 and n1 run, with restarts left. Only n0 has had SIGUSR1.
class PlannedStopTest : public ::testing::Test {
protected:
    PlannedStopTest() : job_(settings()) {
        job_.run();
        job_.say(0, wire::AdvanceSignal{kSignalledRound, SIGUSR1});
    }
    static CoordinatorSettings settings() {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.no_restart_codes = {99};
        settings.terms.hang_timeout = 5s;
        return settings;
    }
    std::string exits(int rank, int code, const std::string& last_line = "") {
        wire::Failed failed = CoordinatorHarness::failed(rank, 1, code);
        failed.death.stderr_tail = {last_line};
        return job_.say(rank % 2, failed);
    }
    std::string dies(int rank, int signal, Duration ago = {}, wire::DeathKind kind = wire::DeathKind::kSignalled) {
        wire::Failed failed = CoordinatorHarness::failed(rank, 1, signal);
        failed.death.kind = kind;
        failed.death.age = ago;
        return job_.say(rank % 2, failed);
    }
    wire::JobOver finish() {
        EXPECT_EQ(job_.say(1, wire::Finished{kSignalledRound}), "-") << "no node may leave while another saves";
        job_.say(0, wire::Finished{kSignalledRound});
        return job_.sent<wire::JobOver>(1);
    }

    CoordinatorHarness job_;
};

TEST_F(PlannedStopTest, AnExitBeginsItAndGivesTheJobItsCode) {
    job_.advance(10min);
    EXPECT_EQ(exits(1, 99), kStopIsAnnounced);
    job_.advance(1min);
    EXPECT_EQ(job_.say(0, wire::Silent{kSignalledRound, 1min}), "-");
    EXPECT_EQ(job_.say(1, wire::Silent{kSignalledRound, 1min}), "-");
    const wire::JobOver over = finish();
    EXPECT_EQ(over.program_code, 99);
    EXPECT_TRUE(over.deaths.empty());
    EXPECT_EQ(over.account->failures, 0);
}

TEST_F(PlannedStopTest, ALaterExitIsAFailure) {
    job_.advance(10min + 1s);
    EXPECT_EQ(exits(1, 99), kRoundFails);
}

TEST_F(PlannedStopTest, ACrashIsAFailure) {
    EXPECT_EQ(dies(1, SIGSEGV), kRoundFails);
}

TEST_F(PlannedStopTest, SoIsACrashBehindAShell) {
    EXPECT_EQ(exits(1, 128 + SIGSEGV), kRoundFails);
}

TEST_F(PlannedStopTest, ACrashThatHasCausedTheFirstExitLeadsToARestart) {
    exits(1, 1);
    job_.advance(1s);
    EXPECT_EQ(dies(0, SIGSEGV, 1s), kRoundFails);
    job_.say(0, CoordinatorHarness::ready(0, 1));
    job_.say(1, CoordinatorHarness::ready(1, 1));
    EXPECT_EQ(job_.sent<wire::Assignment>(1).restart_count, 1);
    EXPECT_EQ(job_.say(1, CoordinatorHarness::failed(1, 2, 7)), kRoundFails) << "the new round has had no signal";
}

TEST_F(PlannedStopTest, ACrashDuringTheSaveIsReportedButCutsNobodyOff) {
    exits(1, 99);
    job_.advance(1s);
    EXPECT_EQ(dies(2, SIGSEGV), "-");
    const wire::JobOver over = finish();
    EXPECT_EQ(over.program_code, 139);
    ASSERT_EQ(over.deaths.size(), 1U);
    EXPECT_EQ(over.deaths[0].rank, 2);
}

TEST_F(PlannedStopTest, LostConnectionsDoNotHideTheCode) {
    EXPECT_EQ(exits(3, 255, "ncclRemoteError: A call failed"), kStopIsAnnounced);
    EXPECT_EQ(dies(2, SIGPIPE), "-");
    EXPECT_EQ(exits(1, 99), "-");
    const wire::JobOver over = finish();
    EXPECT_EQ(over.program_code, 99);
    EXPECT_TRUE(over.deaths.empty());
}

TEST_F(PlannedStopTest, ALostNodeCutsNobodyOff) {
    exits(1, 99);
    job_.advance(1s);
    EXPECT_EQ(job_.gone(1), "-");
    job_.say(0, wire::Finished{kSignalledRound});
    EXPECT_EQ(job_.sent<wire::JobOver>(0).program_code, 99);
}

TEST_F(PlannedStopTest, AnExitWithZeroOnlySpreadsTheSignal) {
    EXPECT_EQ(job_.say(0, wire::FirstExit{kSignalledRound}), "0:warned by USR1, 1:warned by USR1");
    EXPECT_EQ(finish().origin, wire::ExitOrigin::kSuccess);
}

TEST_F(PlannedStopTest, AStopSignalBeginsItAtOnce) {
    EXPECT_EQ(job_.say(1, wire::AdvanceSignal{kSignalledRound, SIGTERM, true}),
              "0:stopping at TERM, 1:stopping at TERM");
    const Report report{finish()};
    plan::LaunchPlan plan;
    EXPECT_EQ(decide_exit(plan, report, {}).code, 66) << "an unfinished training is no success";
    plan.stands_for_srun = true;
    EXPECT_EQ(decide_exit(plan, report, {}).code, 0);
    EXPECT_EQ(decide_exit(plan, report, {}).stopped_by, "signal");
    plan.exit_code_class = true;
    EXPECT_EQ(decide_exit(plan, report, {}).code, 65);
    EXPECT_EQ(with_program_code(plan, report.over).exit_code, 66) << "requeue.sbatch must not take it for a success";
}

TEST_F(PlannedStopTest, AProgramThatDoesNotEndHasNoCodeOfItsOwn) {
    job_.say(1, wire::AdvanceSignal{kSignalledRound, SIGTERM, true});
    EXPECT_EQ(dies(1, SIGTERM), "-");
    EXPECT_EQ(dies(0, SIGABRT, {}, wire::DeathKind::kHung), "-");
    const wire::JobOver over = finish();
    EXPECT_EQ(decide_exit({}, {over}, {}).code, 66);
    EXPECT_THAT(over.why, ::testing::HasSubstr("rank 0 on n0"));
}

// ---- an agent's part --------------------------------------------------------------------------------------------

AgentSettings settings_of_a_slurm_task() {
    AgentSettings settings = agent_settings();
    settings.is_under_slurm = settings.needs_all_nodes = settings.uses_early_warning = true;
    settings.forward_signals = {SIGUSR1};
    return settings;
}

AgentHarness slurm_task(const AgentSettings& settings = settings_of_a_slurm_task()) {
    AgentHarness agent(settings);
    agent.run();
    return agent;
}

SignalCame handled_signal(int signal) {
    return {.signal = signal, .catcher = SignalCatcher::kProgram};
}

TEST(LocalPlannedStop, ReportsOnlyASignalThatTheProgramHandlesUnderSlurm) {
    EXPECT_EQ(slurm_task().text(handled_signal(SIGUSR1)), "USR1 to 0+1, warned by USR1, say");
    EXPECT_EQ(slurm_task().text(SignalCame{SIGUSR1}), "USR1 to 0+1, say");
    EXPECT_EQ(slurm_task().text(SignalCame{SIGTERM}), "leaving 15, say, TERM to 0+1");
    AgentSettings elsewhere = settings_of_a_slurm_task();
    elsewhere.is_under_slurm = false;
    EXPECT_EQ(slurm_task(elsewhere).text(handled_signal(SIGUSR1)), "USR1 to 0+1, say");
    EXPECT_EQ(slurm_task(elsewhere).text(handled_signal(SIGTERM)), "leaving 15, say, TERM to 0+1");
}

TEST(LocalPlannedStop, ANodeThatTheJobCanSpareOrThatIsDrainedLeavesAlone) {
    AgentSettings elastic = settings_of_a_slurm_task();
    elastic.needs_all_nodes = false;
    EXPECT_EQ(slurm_task(elastic).text(handled_signal(SIGTERM)), "leaving 15, say, TERM to 0+1");
    EXPECT_EQ(slurm_task().text(SignalCame{SIGTERM, false, "drain", SignalCatcher::kProgram}),
              "leaving 15, say, TERM to 0+1");
}

TEST(LocalPlannedStop, TheWorkersGetNoFurtherSignalAndTheNodeStays) {
    AgentHarness agent = slurm_task();
    agent.step(handled_signal(SIGUSR1));
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 99)), "failed 3");
    EXPECT_EQ(agent.hear(wire::AdvanceSignal{kSignalledRound, SIGUSR1, true}), "-");
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 0)), "first_exit, finished");
    EXPECT_EQ(agent.next_deadline(), std::nullopt);
}

TEST(LocalPlannedStop, ASignalFromAnotherNodeReachesTheWorkersOnce) {
    for (const int signal : {SIGUSR1, SIGTERM, SIGINT}) {
        AgentHarness agent = slurm_task();
        EXPECT_EQ(agent.hear(wire::AdvanceSignal{kSignalledRound, signal, true}),
                  signal_name(signal).substr(3) + " to 0+1");
        EXPECT_THAT(agent.text(SignalCame{signal}), ::testing::Not(::testing::ContainsRegex(" to |leaving")));
    }
}

TEST(LocalPlannedStop, WorkersThatHadTheSignalFirstHaveAnsweredIt) {
    AgentHarness agent = slurm_task();
    agent.step(AgentHarness::ended(0, 99));
    agent.step(AgentHarness::ended(1, 99));
    EXPECT_EQ(agent.text(SignalCame{SIGTERM}), "TERM to 0+1, stopping at TERM, failed 2, failed 3, finished");
}

TEST(LocalPlannedStop, ANodeWhoseExitsAreAlreadyReportedStays) {
    AgentHarness agent = slurm_task();
    agent.step(AgentHarness::ended(0, 99));
    agent.step(AgentHarness::ended(1, 99));
    EXPECT_EQ(agent.time(), "failed 2, failed 3");
    EXPECT_EQ(agent.text(SignalCame{SIGTERM}), "stopping at TERM, finished");
}

TEST(LocalPlannedStop, ACheckpointThatTheWorkersAskForComesFirst) {
    AgentHarness agent = slurm_task();
    EXPECT_EQ(agent.text(SignalCame{SIGTERM, true, "", SignalCatcher::kProgram}), "wish 25s, say");
    EXPECT_EQ(agent.hear(wire::StepOrder{kSignalledRound, 0, wire::StepAction::kDone}),
              "TERM to 0+1, stopping at TERM");
}

TEST(LocalPlannedStop, TheTimeForSavingEndsBeforeTheTimeLimit) {
    struct Row {
        std::optional<Instant> ends_at;
        bool is_timeout_typed;
        Duration expected;
    };
    for (const Row& row :
         {Row{std::nullopt, false, 10min}, Row{Instant{} + 5h, false, 10min}, Row{Instant{} + 90s, false, 80s},
          Row{Instant{} + 20min, false, 1190s}, Row{Instant{} + 90s, true, 30s}}) {
        AgentSettings settings = settings_of_a_slurm_task();
        settings.ends_at = row.ends_at;
        settings.uses_early_warning = !row.is_timeout_typed;
        AgentHarness agent = slurm_task(settings);
        agent.step(handled_signal(SIGUSR1));
        agent.hear(wire::AdvanceSignal{kSignalledRound, SIGUSR1, true});
        EXPECT_EQ(agent.time(), "failed 2, failed 3, finished");
        EXPECT_EQ(agent.now(), Instant{} + row.expected);
        EXPECT_EQ(agent.hear(launcher_verdict(66, "stopped")), "KILL to 0+1");
    }
}

TEST(LocalPlannedStop, AStopSignalIsNotForgotten) {
    for (const AgentEvent& event : {AgentEvent(SessionDown{"reset"}), AgentEvent(handled_signal(SIGTERM)),
                                    AgentEvent(FromCoordinator{wire::Stop{kSignalledRound, {}, "a rank died"}})}) {
        AgentHarness agent = slurm_task();
        agent.step(handled_signal(SIGTERM));
        agent.advance(2s);
        agent.step(event);
        agent.step(AgentHarness::ended(0, 0, true));
        agent.step(AgentHarness::ended(1, 0, true));
        EXPECT_THAT(agent.text(Swept{0, true, ""}), ::testing::EndsWith("finish 66"));
    }
}

}  // namespace
}  // namespace ddl::core
