// Workers that get a stop signal before their agent, and signals that ask for a snapshot.
#include <gtest/gtest.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;

WorkerEnded killed_by(int signal, int local_rank = 0) {
    WorkerEnded ended = AgentHarness::ended(local_rank, signal);
    ended.signalled = true;
    return ended;
}

AgentHarness running(bool is_under_slurm) {
    AgentSettings settings = agent_settings();
    settings.is_under_slurm = is_under_slurm;
    AgentHarness agent(settings);
    agent.run();
    return agent;
}

SignalCame sigterm_for(SignalCatcher catcher) {
    return {.signal = SIGTERM, .asks = true, .catcher = catcher};
}

TEST(HeldExits, AWorkerThatHadTheSignalFirstHasNotFailed) {
    for (const WorkerEnded& ended : {killed_by(SIGTERM), killed_by(SIGINT), AgentHarness::ended(0, 143)}) {
        AgentHarness agent = running(false);
        EXPECT_EQ(agent.text(ended), "-");
        agent.advance(milliseconds(499));
        EXPECT_EQ(agent.text(SignalCame{SIGTERM}), "leaving 15, say, TERM to 1");
    }
}

TEST(HeldExits, WithoutASignalToTheAgentItHasFailedAtTheTimeOfItsDeath) {
    AgentHarness agent = running(false);
    agent.step(killed_by(SIGTERM));
    EXPECT_EQ(agent.time(), "failed 2");
    EXPECT_EQ(agent.last_message<wire::Failed>().death.age, milliseconds(500));
}

TEST(HeldExits, AnExitIsHeldOnlyUnderSlurm) {
    EXPECT_EQ(running(false).text(AgentHarness::ended(0, 1)), "failed 2");
    EXPECT_EQ(running(true).text(killed_by(SIGSEGV)), "failed 2");
    AgentHarness agent = running(true);
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 1)), "-");
    EXPECT_EQ(agent.time(), "failed 2");
    EXPECT_EQ(agent.now(), Instant{} + milliseconds(150));
}

TEST(HeldExits, AQuickSuccessIsHeldForAQuarterOfItsTime) {
    AgentHarness agent = running(true);
    agent.advance(milliseconds(40));
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 0)), "-");
    agent.time();
    EXPECT_EQ(agent.now(), Instant{} + milliseconds(50));
}

TEST(HeldExits, HandlersThatExitWithZeroDoNotFinishTheJob) {
    AgentHarness agent = running(true);
    agent.advance(milliseconds(600));
    agent.step(AgentHarness::ended(0, 0));
    agent.step(AgentHarness::ended(1, 0));
    EXPECT_EQ(agent.text(SignalCame{SIGTERM}), "leaving 15, say, sweep TERM");
}

TEST(HeldExits, ALaterDeathWaitsForTheOneThatMayHaveCausedIt) {
    AgentHarness agent = running(true);
    agent.step(killed_by(SIGTERM));
    EXPECT_EQ(agent.text(killed_by(SIGABRT, 1)), "-");
    EXPECT_EQ(agent.time(), "failed 2, failed 3");
    EXPECT_EQ(agent.now(), Instant{} + milliseconds(500));
}

TEST(HeldExits, AFailureElsewhereDoesNotHideIt) {
    AgentHarness agent = running(false);
    agent.step(killed_by(SIGTERM));
    EXPECT_EQ(agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 0 died"}), "say, failed 2, TERM to 1");
}

TEST(HeldExits, AnotherNodesStopExplainsIt) {
    AgentHarness agent = running(false);
    agent.step(killed_by(SIGTERM));
    EXPECT_EQ(agent.hear(wire::JobOver{66, wire::ExitOrigin::kLauncher, "n0 was stopped", {}}), "TERM to 1");
}

TEST(HeldExits, NoCheckpointIsAwaitedFromAStoppedWorker) {
    for (const WorkerEnded& ended : {killed_by(SIGTERM), AgentHarness::ended(0, 0), AgentHarness::ended(0, 1)}) {
        AgentHarness agent = running(true);
        agent.step(sigterm_for(SignalCatcher::kProgram));
        EXPECT_EQ(agent.text(ended), "leaving 15, say, TERM to 1");
    }
}

TEST(HeldExits, AProgramWithoutAHandlerMayFinishWhileTheAgentWaits) {
    AgentHarness agent = running(true);
    agent.step(sigterm_for(SignalCatcher::kLibrary));
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 0)), "first_exit");
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 0)), "finished");
}

TEST(HeldExits, AFailureOfTheLastCheckpointStaysAFailure) {
    AgentHarness agent = running(true);
    agent.step(sigterm_for(SignalCatcher::kLibrary));
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 1)), "failed 2");
}

TEST(HeldExits, ADataLoaderThatHadTheSignalIsPartOfTheStop) {
    AgentHarness agent = running(true);
    agent.step(sigterm_for(SignalCatcher::kLibrary));
    WorkerEnded ended = AgentHarness::ended(0, 1);
    ended.stderr_tail = {"RuntimeError: DataLoader worker (pid 7) is killed by signal: Terminated."};
    EXPECT_EQ(agent.text(ended), "leaving 15, say, TERM to 1");
}

TEST(HeldExits, TheProgramBehindADeadWrapperTakesItsSnapshot) {
    AgentHarness agent = running(false);
    agent.step(killed_by(SIGTERM));
    EXPECT_EQ(agent.text(sigterm_for(SignalCatcher::kLibrary)), "wish 25s, say");
    EXPECT_EQ(agent.next_deadline(), Instant{} + std::chrono::seconds(25));
    EXPECT_EQ(agent.hear(wire::StepOrder{{0, 1}, 0, wire::StepAction::kDone}), "leaving 15, say, TERM to 1");
}

TEST(Sigusr1, AsksForASnapshotOnlyIfTheLibraryHandlesIt) {
    AgentSettings settings = agent_settings();
    settings.forward_signals = {SIGUSR1};
    AgentHarness agent(settings);
    agent.run();
    EXPECT_EQ(agent.text(SignalCame{SIGUSR1, true, "", SignalCatcher::kProgram}), "USR1 to 0+1, say");
    EXPECT_EQ(agent.text(SignalCame{SIGUSR1, true, "", SignalCatcher::kLibrary}), "USR1 to 0+1, wish 30s, say");
    EXPECT_EQ(agent.hear(wire::StepOrder{{0, 1}, 0, wire::StepAction::kDone}), "-");
}

}  // namespace
}  // namespace ddl::core
