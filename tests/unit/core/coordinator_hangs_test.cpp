// Rounds that hang: when silence is one, and what the ranks were doing on its way into the report.
#include <gmock/gmock.h>

#include "core/stacks/traces.hpp"
#include "support/stack_text.hpp"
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
    coordinator_.advance(seconds(100));
    EXPECT_EQ(silent(0, 100, 7), "-") << "of another round";
    EXPECT_EQ(silent(0, 100), "0:stop failure, 1:stop failure");
}

TEST_F(SilentRound, OutlastsTheOnlyNodeThatPrintsByTheWholeTimeout) {
    EXPECT_EQ(silent(0, 1000), "-");
    coordinator_.say(1, wire::Finished{{0, 1}});
    coordinator_.advance(seconds(99));
    EXPECT_EQ(silent(0, 1099), "-");
    coordinator_.advance(seconds(1));
    EXPECT_EQ(silent(0, 1100), "0:stop failure, 1:stop failure");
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
