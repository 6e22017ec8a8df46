#include "core/agent/raised_errors.hpp"

#include <gmock/gmock.h>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class RaisedErrorsTest : public ::testing::Test {
protected:
    WorkerEnded end(int local_rank, int status, Duration after, const std::string& message = "") {
        WorkerEnded ended;
        ended.local_rank = local_rank;
        ended.status = status;
        ended.message = message;
        errors_.on_worker_ended(ended, start_ + after);
        return ended;
    }

    const Instant start_ = Instant{} + 1h;
    RaisedErrors errors_;
};

TEST_F(RaisedErrorsTest, TheEarliestThatBlamesNoPeerIsPassedOnAndDatesTheDeath) {
    errors_.on_raised(0, {"Connection closed by peer"}, start_ - 1ms);
    errors_.on_raised(2, {"no shard"}, start_);
    errors_.on_raised(1, {"step failed"}, start_ + 1ms);
    EXPECT_EQ(errors_.next_deadline(), start_ + kWaitForOtherCause);
    EXPECT_THAT(errors_.take_due(start_ + 2ms), IsEmpty());
    EXPECT_THAT(errors_.take_due(start_ + 1s), ElementsAre(2));
    const WorkerEnded ended = end(2, 1, 3s);
    EXPECT_EQ(ended.message, "no shard");
    EXPECT_EQ(ended.error_age, Duration(3s));
    EXPECT_FALSE(errors_.next_deadline());
    EXPECT_FALSE(end(1, 1, 4s).error_age);
}

TEST_F(RaisedErrorsTest, AStoppedRoundExplainsAnError) {
    errors_.on_raised(0, {}, start_);
    EXPECT_EQ(errors_.next_deadline(), start_ + kWaitWithoutText);
    errors_.on_round_stopped();
    EXPECT_THAT(errors_.take_due(start_ + 1min), IsEmpty());
}

TEST_F(RaisedErrorsTest, APeerThatDiedOfItExplainsNothing) {
    errors_.on_raised(0, {"no shard"}, start_);
    end(1, 1, 1ms, "Connection closed by peer");
    EXPECT_THAT(errors_.take_due(start_ + 1s), ElementsAre(0));
    EXPECT_EQ(end(0, 1, 2s, "its own report").message, "its own report");
}

TEST_F(RaisedErrorsTest, AMistakeComesBeforeAnEarlierError) {
    errors_.on_raised(0, {"step failed"}, start_);
    errors_.on_raised(1, {"index out of range", true}, start_ + 1ms);
    EXPECT_THAT(errors_.take_due(start_ + 1ms), ElementsAre(1));
    EXPECT_FALSE(errors_.next_deadline());
}

TEST_F(RaisedErrorsTest, OnlyWhatWasPassedOnCanHaveBeenCaught) {
    errors_.on_raised(0, {"no shard"}, start_);
    errors_.on_caught(0);
    EXPECT_THAT(errors_.take_due(start_ + 1s), ElementsAre(0));
    errors_.on_caught(0);
    EXPECT_EQ(end(0, 1, 2s).message, "");
}

TEST_F(RaisedErrorsTest, ALostPeerThatNothingExplainedIsReported) {
    for (const auto waited : {10ms, 3000ms}) {
        errors_.on_raised(0, {"gloo: Connection refused"}, start_);
        WorkerEnded ended;
        ended.stopped = true;
        errors_.on_worker_ended(ended, start_ + waited);
        EXPECT_EQ(ended.message, waited == 10ms ? "" : "gloo: Connection refused");
    }
}

TEST_F(RaisedErrorsTest, WhatWasCaughtIsNoFailure) {
    errors_.on_raised(0, {"stop early"}, start_);
    errors_.on_raised(1, {"stop early"}, start_);
    EXPECT_THAT(errors_.take_due(start_ + 1s), ElementsAre(0));
    EXPECT_EQ(end(0, 0, 1s).message, "");
    EXPECT_THAT(errors_.take_due(start_ + 1s), ElementsAre(1));
    EXPECT_EQ(end(1, 1, 1h).message, "") << "it has ended of something else";
}

}  // namespace
}  // namespace ddl::core
