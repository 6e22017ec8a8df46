// The members of EtcdElection, each by itself.
#include <gtest/gtest.h>

#include "core/election/etcd_calls.hpp"
#include "core/election/etcd_own_lease.hpp"
#include "core/election/etcd_reporter.hpp"
#include "core/election/etcd_retries.hpp"
#include "core/election/etcd_round_writer.hpp"
#include "core/election/etcd_sign_in.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

constexpr Instant kThen = Instant{} + 1000s;

TEST(EtcdCalls, OneOfEachKindIsUnderWay) {
    EtcdCalls calls;
    const CallId keep = calls.begin(EtcdCall::kKeep, 3, kThen).value();
    EXPECT_EQ(calls.begin(EtcdCall::kKeep, 4, kThen + 1s), std::nullopt);
    EXPECT_TRUE(calls.begin(EtcdCall::kWatch, 4, kThen + 1s).has_value());
    EXPECT_EQ(calls.find(keep).value().sent_at, kThen);
    EXPECT_EQ(calls.find(keep).value().sign_in, 3U);
}

TEST(EtcdCalls, ALateReplyIsNotTakenForThatOfTheNextCall) {
    EtcdCalls calls;
    const CallId first = calls.begin(EtcdCall::kKeep, 0, kThen).value();
    EXPECT_EQ(calls.end(EtcdCall::kKeep), first);
    EXPECT_EQ(calls.end(EtcdCall::kKeep), std::nullopt);
    EXPECT_TRUE(calls.begin(EtcdCall::kKeep, 0, kThen).has_value());
    EXPECT_FALSE(calls.find(first).has_value());
}

TEST(EtcdSignIn, OnlyATokenThatOnceWorkedIsReplacedWithoutAPause) {
    EtcdSignIn sign_in;
    sign_in.on_reply("t1");
    sign_in.on_accepted();
    EXPECT_TRUE(sign_in.on_refused(sign_in.number()));
    EXPECT_EQ(sign_in.token(), std::nullopt);
    sign_in.on_accepted();  // a call that was still under way
    sign_in.on_reply("t2");
    EXPECT_FALSE(sign_in.on_refused(sign_in.number()));
}

TEST(EtcdSignIn, TheRefusalOfAnEarlierTokenDiscardsNothing) {
    EtcdSignIn sign_in;
    sign_in.on_reply("t1");
    const std::uint64_t earlier = sign_in.number();
    sign_in.on_not_enabled();
    EXPECT_TRUE(sign_in.on_refused(earlier));
    EXPECT_EQ(sign_in.token(), "");
    sign_in.discard(sign_in.number());
    EXPECT_EQ(sign_in.token(), std::nullopt) << "authentication has been switched on";
}

TEST(EtcdRetries, PausesDoubleUpToASecondAndBeginAnewAfterASuccess) {
    EtcdRetries retries;
    for (const auto pause : {50ms, 100ms, 200ms, 400ms, 800ms, 1000ms, 1000ms}) {
        retries.on_failure(EtcdCall::kKeep, "silent", kThen);
        EXPECT_EQ(retries.pause_until(), kThen + pause);
    }
    EXPECT_FALSE(retries.on_success(EtcdCall::kKeep, kThen)) << "nobody was warned";
    retries.on_failure(EtcdCall::kKeep, "silent", kThen);
    EXPECT_EQ(retries.pause_until(), kThen + 50ms);
}

TEST(EtcdRetries, AWarningCountsFromTheFirstFailureAndOutlastsOtherCallsSuccess) {
    EtcdRetries retries;
    retries.on_failure(EtcdCall::kCommit, "no space", kThen);
    retries.on_failure(EtcdCall::kCommit, "no space", kThen + 2s);
    EXPECT_FALSE(retries.take_warning(kThen + 2999ms));
    EXPECT_TRUE(retries.take_warning(kThen + 3s));
    EXPECT_FALSE(retries.take_warning(kThen + 4s));
    EXPECT_FALSE(retries.on_success(EtcdCall::kKeep, kThen + 5s));
    EXPECT_TRUE(retries.on_success(EtcdCall::kKeep, kThen + 6s)) << "what failed is no longer tried";
}

TEST(EtcdOwnLease, LastsWhatWasGrantedFromTheSending) {
    EtcdOwnLease lease(6s);
    lease.on_reply({7, 30}, kThen, kThen + 1s);
    EXPECT_EQ(lease.held().value().until, kThen + 30s);
    EXPECT_EQ(lease.held().value().keep_at, kThen + 10s);
    lease.on_reply({0, std::int64_t{1} << 62}, kThen + 10s, kThen + 11s);
    EXPECT_EQ(lease.held().value().until, kThen + 10s + 24h) << "no overflow";
    EXPECT_EQ(lease.give_up(), 7);
    EXPECT_FALSE(lease.held().has_value());
}

TEST(EtcdOwnLease, AnOutageIsRememberedForOneLeaseAfterTheReturn) {
    EtcdOwnLease lease(6s);
    lease.on_reply({7, 6}, kThen, kThen);
    EXPECT_FALSE(lease.after_outage(kThen));
    lease.on_lapsed();
    (void)lease.give_up();
    lease.on_reply({8, 6}, kThen + 60s, kThen + 60s);
    lease.on_reply({8, 6}, kThen + 62s, kThen + 62s);
    EXPECT_TRUE(lease.after_outage(kThen + 68s));
    EXPECT_FALSE(lease.after_outage(kThen + 69s)) << "a renewal is no return";
}

// Of a leader with lease 5, in a round of four.
EtcdReporter reporter_that_has_asked() {
    EtcdReporter reporter;
    reporter.on_new_leader(5);
    reporter.on_leader_gone(4);
    EXPECT_EQ(std::get<wire::EtcdPut>(reporter.request("ended/2/", "a-i", 7).at(0)).lease, 7);
    return reporter;
}

wire::EtcdTxnReply reports_counted(std::int64_t count) {
    return {9, true, {{}, {{}, count}}};
}

TEST(EtcdReporter, MoreThanHalfEndTheLeadersLease) {
    EXPECT_EQ(reporter_that_has_asked().on_reply(reports_counted(2)).value_or(-1), 0);
    EXPECT_EQ(reporter_that_has_asked().on_reply(reports_counted(3)).value_or(-1), 5);
    EXPECT_FALSE(reporter_that_has_asked().on_reply({9, true, {}}).has_value());
}

TEST(EtcdReporter, WhoReachesTheLeaderBeforeTheReplyEndsNothingAndTakesItsReportBack) {
    EtcdReporter reporter = reporter_that_has_asked();
    reporter.on_leader_reached();
    EXPECT_EQ(reporter.on_reply(reports_counted(3)).value_or(-1), 0);
    EXPECT_TRUE(reporter.due());
    EXPECT_EQ(std::get<wire::EtcdDelete>(reporter.request("ended/2/", "a-i", 7).at(0)).key, "ended/2/a-i");
}

TEST(EtcdReporter, AReportThatWentWithItsLeaseIsMadeAgain) {
    EtcdReporter reporter = reporter_that_has_asked();
    ASSERT_TRUE(reporter.on_reply(reports_counted(1)).has_value());
    EXPECT_FALSE(reporter.due());
    reporter.on_own_lease_over();
    EXPECT_TRUE(reporter.due());
}

TEST(EtcdRoundWriter, TheReplyForAnEarlierRoundDoesNotConfirmALaterOne) {
    EtcdRoundWriter writer;
    writer.on_lease({7, kThen});
    EXPECT_EQ(writer.commit({{2, 1}, 0, {}}), std::nullopt);
    (void)writer.request("round");
    EXPECT_EQ(writer.commit({{2, 2}, 0, {}}), (RoundWritten{{2, 1}, false}));
    EXPECT_EQ(writer.on_written(), std::nullopt);
    EXPECT_TRUE(writer.due());
    EXPECT_EQ(writer.give_up(), (RoundWritten{{2, 2}, false}));
    EXPECT_FALSE(writer.due() || writer.lease());
}

TEST(EtcdRoundWriter, ARecordThatWasTakenOverIsWrittenAgainOnlyWhenItsLeaseIsGone) {
    const std::string stored = wire::encode(wire::StoredRound{{2, 1}, 3, {{"a", 4}}});
    EtcdRoundWriter writer;
    EXPECT_EQ(writer.take_over({"round", stored, 1, 1, 7}, kThen), (RoundRecord{{2, 1}, 3, {{"a", 4}}}));
    EXPECT_EQ(writer.lease().value().keep_at, kThen) << "nobody knows how much of it is left";
    EXPECT_FALSE(writer.due());
    writer.on_lease_gone();
    EXPECT_TRUE(writer.due());
    writer.on_lease({8, kThen});
    EXPECT_EQ(writer.request("round").value, stored);
    EXPECT_EQ(writer.on_written(), std::nullopt) << "nobody has asked";
    EXPECT_FALSE(writer.due());
}

}  // namespace
}  // namespace ddl::core
