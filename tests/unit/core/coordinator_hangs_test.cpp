// Rounds that hang: when silence is one, and what the ranks were doing on its way into the report.
#include <gmock/gmock.h>

#include "core/stacks/traces.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using C = CoordinatorHarness;
using std::chrono::seconds;
using ::testing::ElementsAre;
using wire::Trace;

// n0 and n1 run; a silence of 100 s is a hang.
class SilentRound : public ::testing::Test {
protected:
    SilentRound() : coordinator_(settings()) {
        coordinator_.run();
        coordinator_.advance(seconds(1000));
    }
    static CoordinatorSettings settings() {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.hang_timeout = seconds(100);
        settings.terms.max_restarts = 0;
        return settings;
    }
    std::string silent(int peer, int lasted, std::uint32_t round = 1) {
        return coordinator_.say(peer, wire::Silent{{0, round}, seconds(lasted)});
    }

    C coordinator_;
};

TEST_F(SilentRound, IsOverWhenAllNodesWereSilentAtTheSameTime) {
    EXPECT_EQ(silent(1, 900), "-") << "it may never write";
    coordinator_.advance(seconds(20));
    EXPECT_EQ(silent(0, 100), "-") << "n1 is known to have been silent for 80 s of them";
    coordinator_.advance(seconds(10));
    EXPECT_EQ(silent(1, 930), "0:stop failure, 1:stop failure");
    const auto stop = coordinator_.sent<wire::Stop>(1);
    EXPECT_TRUE(stop.trace);
    EXPECT_EQ(stop.why, "the job hung (no worker printed anything for the --hang-timeout of 100 s)");
}

TEST_F(SilentRound, IsNotOneInWhichTheyWriteInTurns) {
    for (int i = 0; i < 10; ++i) {
        EXPECT_EQ(silent(i % 2, 110), "-");
        coordinator_.advance(seconds(60));
    }
}

TEST_F(SilentRound, DoesNotWaitForNodesThatHaveFinished) {
    coordinator_.say(1, wire::Finished{{0, 1}});
    EXPECT_EQ(silent(0, 100, 7), "-") << "of another round";
    EXPECT_EQ(silent(0, 100), "0:stop failure, 1:stop failure");
}

TEST_F(SilentRound, EndsTheJobWithTheStacksOfAllRanks) {
    silent(0, 100);
    silent(1, 100);
    wire::Ready ready = C::ready(0, 1);
    ready.traces = {{{0, 1}, wire::parse_stack("barrier")}, {{}, {}, "NCCL"}};
    coordinator_.say(0, ready);
    ready = C::ready(1, 1);
    ready.traces = {{{2}, wire::parse_stack("barrier")}, {{3}, wire::parse_stack("load")}, {{}, {}, "NCCL"}};
    coordinator_.say(1, ready);
    const auto over = coordinator_.sent<wire::JobOver>(1);
    EXPECT_EQ(over.exit_code, 134);
    EXPECT_EQ(over.origin, wire::ExitOrigin::kWorker);
    EXPECT_THAT(over.traces, ElementsAre(Trace{{3}, wire::parse_stack("load")},
                                         Trace{{0, 1, 2}, wire::parse_stack("barrier")}, Trace{{}, {}, "NCCL"}));
}

// n0 and n1 report steps, and have trained for 100 s.
class StandingRound : public ::testing::Test {
protected:
    void start(bool is_automatic) {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.auto_hang_timeout = is_automatic;
        coordinator_ = C(settings);
        coordinator_.run();
        train();
    }
    void train() {
        tell(0, {.is_reporting = true});
        tell(1, {.is_reporting = true});
        coordinator_.advance(seconds(100));
    }
    std::string tell(int peer, wire::StepPace pace) {
        return coordinator_.say(peer, wire::RoundProgress{.generation = {0, round_}, .pace = pace});
    }
    // How long the round stands still until it is ended. Then the next one trains.
    Duration limit_of(wire::StepPace pace) {
        pace.is_reporting = pace.is_paused = true;
        tell(0, pace);
        tell(1, pace);
        const Instant since = coordinator_.now();
        while (coordinator_.next_deadline() && coordinator_.count_sent<wire::Stop>(1) == 0) {
            coordinator_.time();
        }
        const Duration limit = coordinator_.now() - since;
        coordinator_.say(0, C::ready(0, round_));
        coordinator_.say(1, C::ready(1, round_++));
        train();
        return limit;
    }

    static constexpr wire::StepPace kPaused{true, true, seconds(5), seconds(1)};
    C coordinator_;
    std::uint32_t round_ = 1;
};

TEST_F(StandingRound, WarnsOnceWithTheStuckRankAndEndsNothing) {
    start(false);
    tell(0, kPaused);
    EXPECT_EQ(coordinator_.next_deadline(), std::nullopt) << "n1 still works";
    tell(1, kPaused);
    EXPECT_EQ(coordinator_.time(), "find stuck ranks");
    coordinator_.step(StuckRanksFound{{1}});
    EXPECT_THAT(coordinator_.sent<wire::Notice>(1).text,
                ::testing::StartsWith("no step for 20 s (the longest earlier pause was 1 s): rank 1 is stuck; "));
    EXPECT_EQ(coordinator_.next_deadline(), std::nullopt);
    coordinator_.advance(seconds(10));
    tell(1, {.is_reporting = true});
    EXPECT_EQ(coordinator_.sent<wire::Notice>(1).text, "the job makes steps again after 30 s");
    EXPECT_EQ(tell(0, {.is_reporting = true}), "-");
}

TEST_F(StandingRound, DoesNotWaitForANodeThatHasFinished) {
    start(false);
    tell(0, kPaused);
    coordinator_.say(1, wire::Finished{{0, 1}});
    EXPECT_EQ(coordinator_.time(), "find stuck ranks");
}

TEST_F(StandingRound, GetsNoWarningOfSilenceWhileAnyNodeReportsSteps) {
    for (const wire::StepPace& pace : {wire::StepPace{.is_reporting = true}, kPaused, wire::StepPace{}}) {
        start(false);
        tell(0, pace);
        tell(1, {});
        coordinator_.say(1, wire::Quiet{{0, 1}, false, seconds(60), seconds(1)});
        EXPECT_EQ(coordinator_.time() == "-", pace.is_reporting);
        EXPECT_EQ(coordinator_.say(1, wire::Quiet{{0, 1}, true}) == "-", pace.is_reporting);
    }
}

TEST_F(StandingRound, IsEndedLaterWhileTheJobGetsNoFurther) {
    start(true);
    EXPECT_EQ(limit_of({.step = 50}), seconds(120));
    EXPECT_EQ(limit_of({.step = 50}), seconds(240));
    EXPECT_EQ(limit_of({.step = 51}), seconds(300)) << "as long as it has trained";
}

TEST_F(StandingRound, LeavesRoomForKnownPausesAndDeclaredLimits) {
    start(true);
    EXPECT_EQ(limit_of({.longest_pause = seconds(200), .step = 1}), seconds(1000));
    EXPECT_EQ(limit_of({.allowed = seconds(3000), .step = 2}), seconds(3000));
}

TEST(HungRound, IsTracedOnAllNodesAndOtherFailuresAreNot) {
    for (const auto kind : {wire::DeathKind::kHung, wire::DeathKind::kExited}) {
        C coordinator;
        coordinator.run();
        wire::Failed failed = C::failed(1, 1, SIGSTOP);
        failed.death.kind = kind;
        coordinator.say(1, failed);
        EXPECT_EQ(coordinator.sent<wire::Stop>(0).trace, kind == wire::DeathKind::kHung);
    }
}

TEST(HungRound, OfACollectiveThatTimedOutIsTheFaultOfTheRankThatWasElsewhere) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.max_restarts = 0;
    C coordinator(settings);
    for (const int peer : {0, 1, 2}) {
        coordinator.join(peer);
    }
    wire::Failed failed = C::failed(0, 1);
    failed.death.stderr_tail = {"RuntimeError: Timed out waiting 2000ms for recv operation to complete"};
    coordinator.say(0, failed);
    EXPECT_TRUE(coordinator.sent<wire::Stop>(1).trace);
    coordinator.say(0, C::ready(0, 1));
    wire::Ready waited = C::ready(1, 1);
    waited.traces = {
        {{1}, wire::parse_stack("(Python stack): all_reduce (torch/distributed/distributed_c10d.py:2501)")}};
    coordinator.say(1, waited);
    wire::Ready elsewhere = C::ready(2, 1);
    elsewhere.traces = {{{2}, wire::parse_stack("(Python stack): load (train.py:5)")}};
    coordinator.say(2, elsewhere);
    const auto over = coordinator.sent<wire::JobOver>(0);
    ASSERT_EQ(over.deaths.size(), 2U);
    EXPECT_EQ(over.deaths[0].rank, 2);
    EXPECT_EQ(over.deaths[0].node, "n2");
    EXPECT_EQ(over.deaths[0].message, "load (train.py:5)");
    EXPECT_EQ(over.exit_code, 1) << "that of the rank that gave up";
}

TEST(HangTimeout, IsTheSameOnAllNodes) {
    C coordinator;
    coordinator.join(0);
    coordinator.arrive(1);
    wire::Hello hello = coordinator.hello(1);
    hello.terms.hang_timeout = seconds(5);
    coordinator.say(1, hello);
    EXPECT_THAT(coordinator.sent<wire::Refused>(1).reason, ::testing::HasSubstr("--hang-timeout is 5"));
}

TEST(Traces, AreTexts) {
    EXPECT_EQ(describe(Trace{{4}, wire::parse_stack("load")}), "rank 4 load");
    EXPECT_EQ(describe(Trace{{0, 1, 4}, wire::parse_stack("load")}), "ranks 0-1,4 load");
    EXPECT_EQ(describe(Trace{{}, {}, "NCCL"}), "NCCL");
}

}  // namespace
}  // namespace ddl::core
