// A rank that has lost its connection to another one: the round goes on for a moment, until that one has said why.
#include <gtest/gtest.h>

#include <csignal>
#include <string>

#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

wire::Failed saying(const std::string& error, int rank) {
    wire::Failed failed = CoordinatorHarness::failed(rank, 1);
    failed.death.stderr_tail = {"Traceback (most recent call last):", "  File \"a.py\", line 7", error};
    return failed;
}

const std::string kClosed = "RuntimeError: Connection closed by peer [::1]:7";
const std::string kStops = "0:stop failure, 1:stop failure";

TEST(AwaitedCause, EndsTheRoundWhenItIsThere) {
    CoordinatorHarness coordinator;
    coordinator.run();
    EXPECT_EQ(coordinator.say(0, saying(kClosed, 0)), "-");
    coordinator.advance(milliseconds(300));
    EXPECT_EQ(coordinator.say(1, saying("ValueError: bad", 1)), kStops);
    EXPECT_NE(coordinator.sent<wire::Stop>(0).why.find("rank 1"), std::string::npos);
}

TEST(AwaitedCause, IsAwaitedForAMoment) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, saying(kClosed, 0));
    coordinator.advance(milliseconds(1500));
    EXPECT_EQ(coordinator.text(TimePassed{}), "-");
    coordinator.advance(milliseconds(500));
    EXPECT_EQ(coordinator.text(TimePassed{}), kStops);
}

TEST(AwaitedCause, IsNotAwaitedWhereAllHaveDied) {
    CoordinatorHarness coordinator;
    coordinator.run();
    EXPECT_EQ(coordinator.say(0, saying(kClosed, 0)), "-");
    EXPECT_EQ(coordinator.say(1, saying(kClosed, 1)), kStops);
}

TEST(AwaitedCause, MayBeALostNode) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, saying(kClosed, 0));
    EXPECT_EQ(coordinator.gone(1), "0:stop failure");
}

TEST(AwaitedCause, IsAFailureWhateverStopsTheRoundMeanwhile) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, saying(kClosed, 0));
    coordinator.join(2);  // there is room: the job would grow
    coordinator.advance(seconds(1));
    EXPECT_EQ(coordinator.text(TimePassed{}), "0:stop failure, 1:stop failure");
}

TEST(AwaitedCause, MayBeANodeThatASignalHasStopped) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.join(2);  // the job can go on without node 1
    coordinator.say(0, saying(kClosed, 0));
    coordinator.say(1, wire::Leaving{SIGTERM, ""});
    EXPECT_EQ(coordinator.sent<wire::Stop>(0).reason, wire::StopReason::kMembership);
}

TEST(AwaitedCause, IsNotAwaitedAfterTheEnd) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, saying(kClosed, 0));
    coordinator.say(1, wire::DoNotRetry{{0, 1}, 1, "no such data set"});
    coordinator.advance(seconds(2));
    EXPECT_EQ(coordinator.text(TimePassed{}), "-");
}

TEST(AwaitedCause, OfATimeoutIsFoundByWhatTheOthersDo) {
    CoordinatorHarness coordinator;
    coordinator.run();
    EXPECT_EQ(coordinator.say(0, saying("RuntimeError: Timed out waiting 60ms", 0)), kStops);
    EXPECT_TRUE(coordinator.sent<wire::Stop>(0).trace);
}

}  // namespace
}  // namespace ddl::core
