// The election step by step, with one etcd in memory.
#include "core/election/etcd_election.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/core/election_world.hpp"
#include "wire/etcd_records.hpp"

namespace ddl::core {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;
using testing_support::settings_of;
using testing_support::World;
using namespace std::chrono_literals;

using Candidate = World::Candidate;

const RoundRecord kRound{{2, 1}, 0, {{"a", 2}, {"b", 4}}};

class EtcdCandidate : public testing::Test {
protected:
    void start(int count) {
        for (int i = 0; i < count; ++i) {
            world.add(settings_of(std::string(1, static_cast<char>('a' + i))));
            world.advance(0s);
        }
    }
    Candidate& at(std::size_t i) {
        return *world.candidates[i];
    }
    template <class T>
    std::vector<T> all(std::size_t i) {
        return World::all<T>(at(i));
    }
    bool leads(std::size_t i) {
        return at(i).election.lead_until().has_value();
    }
    std::size_t calls(std::size_t i, const std::string& path) {
        return static_cast<std::size_t>(std::count_if(at(i).calls.begin(), at(i).calls.end(),
                                                      [&path](const HttpCall& call) { return call.path == path; }));
    }
    void do_step(std::size_t i, const EtcdEvent& event) {
        world.step(at(i), event);
        world.advance(0s);
    }

    World world;
};

TEST_F(EtcdCandidate, TheFirstLeadsAndTheNextFollows) {
    start(2);
    ASSERT_THAT(all<WonElection>(0), SizeIs(1));
    const WonElection won = all<WonElection>(0)[0];
    EXPECT_EQ(won.term, world.etcd.pairs.at("/ddlaunch/j/leader").created);
    EXPECT_EQ(won.address, "10.0.0.1");
    EXPECT_EQ(won.last, std::nullopt);
    EXPECT_EQ(won.until, world.now + 6s);
    EXPECT_THAT(all<FollowLeader>(1), ElementsAre(FollowLeader{won.term, {"a", "a-i", "10.0.0.1", 4711}}));
    EXPECT_FALSE(leads(1));
}

TEST_F(EtcdCandidate, NothingIsSaidBeforeTheStart) {
    EtcdElection election(settings_of("a"));
    EXPECT_THAT(election.step(EtcdTime{}, world.now), IsEmpty());
    EXPECT_EQ(election.next_deadline(), std::nullopt);
    EXPECT_TRUE(election.idle());
}

TEST_F(EtcdCandidate, TheAddressIsThatOfTheConnectionToEtcd) {
    world.candidates.push_back(std::make_unique<Candidate>(settings_of("a")));
    world.step(at(0), EtcdStart{"", "10.1.1.1", 1});
    world.advance(0s);
    EXPECT_EQ(all<WonElection>(0)[0].address, "10.9.9.9");
}

TEST_F(EtcdCandidate, ALoopbackAddressIsOfNoUseToOthers) {
    EtcdElection election(settings_of("a"));
    (void)election.step(EtcdStart{"", "10.1.1.1", 1}, world.now);
    const auto effects = election.step(HttpReply{CallId{1}, 200, R"({"ID":"7","TTL":"6"})", "127.0.0.1"}, world.now);
    const auto request = wire::decode_etcd_txn("{}");
    ASSERT_TRUE(request.has_value());
    const auto* call = std::get_if<HttpCall>(&effects.at(0));
    ASSERT_NE(call, nullptr);
    EXPECT_THAT(call->body, HasSubstr(wire::base64(wire::encode(wire::LeaderRecord{"a", "a-i", "10.1.1.1", 1, 7}))));
}

TEST_F(EtcdCandidate, ALeaderStaysOneForAsLongAsEtcdAnswers) {
    start(2);
    world.advance(100s);
    EXPECT_THAT(all<LeadLost>(0), IsEmpty());
    EXPECT_THAT(all<FollowLeader>(1), SizeIs(1));
    EXPECT_EQ(*at(0).election.lead_until(), all<MayLeadUntil>(0).back().until);
    EXPECT_GT(*at(0).election.lead_until(), world.now + 3s);
    EXPECT_NEAR(static_cast<double>(calls(0, wire::kEtcdKeepAlive)), 50, 1) << "a third of the lease apart";
}

TEST_F(EtcdCandidate, TheLeaseIsWhatEtcdGranted) {
    world.etcd.shortest_lease = 30;
    start(1);
    EXPECT_EQ(*at(0).election.lead_until(), world.now + 30s);
    world.advance(29s);
    EXPECT_EQ(calls(0, wire::kEtcdKeepAlive), 2U);
}

TEST_F(EtcdCandidate, ARoundIsWrittenAndTheNextLeaderKnowsIt) {
    start(2);
    do_step(0, CommitRound{kRound});
    EXPECT_THAT(all<RoundWritten>(0), ElementsAre(RoundWritten{kRound.generation, true}));
    at(0).paused = true;
    world.advance(7s);
    ASSERT_THAT(all<WonElection>(1), SizeIs(1));
    EXPECT_EQ(all<WonElection>(1)[0].last, kRound);
    EXPECT_GT(all<WonElection>(1)[0].term, all<WonElection>(0)[0].term);
}

TEST_F(EtcdCandidate, TheRecordOutlivesManyLeasesOfItsOwn) {
    start(1);
    do_step(0, CommitRound{kRound});
    world.advance(500s);
    EXPECT_EQ(world.etcd.pairs.count("/ddlaunch/j/round"), 1U);
    at(0).paused = true;
    world.advance(70s);
    EXPECT_EQ(world.etcd.pairs.count("/ddlaunch/j/round"), 0U) << "but not the job";
}

TEST_F(EtcdCandidate, ARecordThatWasLostIsWrittenAgain) {
    start(1);
    do_step(0, CommitRound{kRound});
    world.etcd.end_lease(world.etcd.pairs.at("/ddlaunch/j/round").lease);
    world.advance(30s);
    ASSERT_EQ(world.etcd.pairs.count("/ddlaunch/j/round"), 1U);
    EXPECT_THAT(all<RoundWritten>(0), SizeIs(1)) << "nobody has asked for it twice";
}

TEST_F(EtcdCandidate, OnlyTheLeaderWritesRounds) {
    start(2);
    do_step(1, CommitRound{kRound});
    EXPECT_THAT(all<RoundWritten>(1), ElementsAre(RoundWritten{kRound.generation, false}));
    EXPECT_EQ(world.etcd.pairs.count("/ddlaunch/j/round"), 0U);
}

TEST_F(EtcdCandidate, ALaterRoundReplacesOneThatIsStillBeingWritten) {
    start(1);
    at(0).cut = true;
    do_step(0, CommitRound{kRound});
    RoundRecord later = kRound;
    later.generation.counter = 2;
    do_step(0, CommitRound{later});
    at(0).cut = false;
    world.advance(3s);
    EXPECT_THAT(all<RoundWritten>(0),
                ElementsAre(RoundWritten{kRound.generation, false}, RoundWritten{later.generation, true}));
}

TEST_F(EtcdCandidate, ALeaderThatCannotRenewItsLeaseLosesAtItsEnd) {
    start(1);
    world.advance(1s);
    at(0).cut = true;
    world.advance(4900ms);
    EXPECT_TRUE(leads(0));
    do_step(0, CommitRound{kRound});
    world.advance(200ms);
    EXPECT_FALSE(leads(0));
    ASSERT_THAT(all<LeadLost>(0), SizeIs(1));
    EXPECT_THAT(all<LeadLost>(0)[0].why, HasSubstr("could not be renewed in time: e:2379 does not answer"));
    EXPECT_THAT(all<RoundWritten>(0), ElementsAre(RoundWritten{kRound.generation, false}));
    at(0).cut = false;
    world.advance(8s);
    ASSERT_THAT(all<WonElection>(0), SizeIs(2)) << "it stands again";
    EXPECT_FALSE(all<WonElection>(0)[0].after_outage);
    EXPECT_TRUE(all<WonElection>(0)[1].after_outage);
}

TEST_F(EtcdCandidate, ALeadersDeathIsNoOutage) {
    start(2);
    at(0).paused = true;
    world.advance(7s);
    ASSERT_THAT(all<WonElection>(1), SizeIs(1));
    EXPECT_FALSE(all<WonElection>(1)[0].after_outage);
}

TEST_F(EtcdCandidate, APausedLeaderHasLostBeforeAnythingElse) {
    start(2);
    at(0).paused = true;
    world.advance(1s);
    world.step(at(0), CommitRound{kRound});
    world.advance(6s);
    EXPECT_TRUE(leads(1));
    world.resume(at(0));
    world.advance(0s);
    ASSERT_GE(at(0).seen.size(), 3U);
    EXPECT_TRUE(std::holds_alternative<LeadLost>(at(0).seen[1]));
    EXPECT_THAT(all<RoundWritten>(0), ElementsAre(RoundWritten{kRound.generation, false}));
    EXPECT_THAT(all<FollowLeader>(0), SizeIs(1));
    EXPECT_TRUE(leads(1));
}

TEST_F(EtcdCandidate, ALeaderWhoseLeaseWasEndedHasLost) {
    start(1);
    world.etcd.end_lease(world.etcd.pairs.at("/ddlaunch/j/leader").lease);
    world.advance(0s);
    ASSERT_THAT(all<LeadLost>(0), SizeIs(1));
    EXPECT_THAT(all<LeadLost>(0)[0].why, HasSubstr("deleted"));
}

TEST_F(EtcdCandidate, ADeadLeaseIsNoticedWithoutAWatch) {
    start(1);
    world.candidates[0]->watches.clear();  // deaf, and nobody tells
    world.etcd.end_lease(world.etcd.pairs.at("/ddlaunch/j/leader").lease);
    world.advance(2100ms);
    ASSERT_THAT(all<LeadLost>(0), SizeIs(1));
    EXPECT_THAT(all<LeadLost>(0)[0].why, HasSubstr("has ended its lease"));
}

TEST_F(EtcdCandidate, AStaleLeaderCannotWriteARound) {
    start(1);
    world.candidates[0]->watches.clear();
    world.etcd.erase("/ddlaunch/j/leader");
    world.etcd.put("/ddlaunch/j/leader", "{}", 0);
    do_step(0, CommitRound{kRound});
    EXPECT_THAT(all<RoundWritten>(0), ElementsAre(RoundWritten{kRound.generation, false}));
    EXPECT_THAT(all<LeadLost>(0), SizeIs(1));
    EXPECT_EQ(world.etcd.pairs.count("/ddlaunch/j/round"), 0U);
}

TEST_F(EtcdCandidate, AMajorityThatSawTheLeadersEndEndsItsLease) {
    start(3);
    at(0).paused = true;
    do_step(1, LeaderGone{3});
    EXPECT_FALSE(leads(1));
    do_step(2, LeaderGone{3});
    EXPECT_TRUE(leads(1) || leads(2));
    EXPECT_EQ(world.now, Instant{} + 1000s) << "no time has passed";
}

TEST_F(EtcdCandidate, WhoeverWasAwayAloneHasSeenNoOutage) {
    start(3);
    at(1).cut = true;
    at(0).paused = true;
    world.advance(13s);
    ASSERT_TRUE(leads(2));
    at(1).cut = false;
    world.advance(2s);
    at(2).paused = true;
    world.advance(6500ms);
    ASSERT_THAT(all<WonElection>(1), SizeIs(1));
    EXPECT_FALSE(all<WonElection>(1)[0].after_outage);
}

// Whether somebody may still run the last round.
TEST_F(EtcdCandidate, LeasesAreOverWhenTheLeadersOwnRanOut) {
    start(2);
    RoundRecord round = kRound;
    round.generation.term = all<WonElection>(0)[0].term;
    do_step(0, CommitRound{round});
    at(0).paused = true;
    do_step(1, LeaderGone{2});
    world.advance(7s);
    ASSERT_THAT(all<WonElection>(1), SizeIs(1));
    EXPECT_TRUE(all<WonElection>(1)[0].leases_over);
}

TEST_F(EtcdCandidate, LeasesMayGoOnAfterReportsHaveEndedTheLeaders) {
    start(3);
    RoundRecord round = kRound;
    round.generation.term = all<WonElection>(0)[0].term;
    do_step(0, CommitRound{round});
    at(0).paused = true;
    do_step(1, LeaderGone{2});
    do_step(2, LeaderGone{2});
    const std::size_t next = leads(1) ? 1 : 2;
    ASSERT_THAT(all<WonElection>(next), SizeIs(1));
    EXPECT_FALSE(all<WonElection>(next)[0].leases_over);
}

TEST_F(EtcdCandidate, LeasesOfAnEarlierLeadersRoundMayGoOn) {
    start(2);
    RoundRecord round = kRound;
    round.generation.term = 1;
    do_step(0, CommitRound{round});
    at(0).paused = true;
    world.advance(7s);
    ASSERT_THAT(all<WonElection>(1), SizeIs(1));
    EXPECT_FALSE(all<WonElection>(1)[0].leases_over);
}

TEST_F(EtcdCandidate, ExactlyHalfIsNoMajority) {
    start(3);
    do_step(1, LeaderGone{4});
    do_step(2, LeaderGone{4});
    do_step(2, LeaderGone{4});
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdCandidate, WhoReachesTheLeaderAgainTakesItsReportBack) {
    start(3);
    do_step(1, LeaderGone{3});
    do_step(1, LeaderReached{});
    do_step(2, LeaderGone{3});
    EXPECT_TRUE(leads(0));
    do_step(1, LeaderGone{3});
    EXPECT_FALSE(leads(0));
}

TEST_F(EtcdCandidate, TheReportOfOneThatIsGoneDoesNotCount) {
    start(3);
    do_step(1, LeaderGone{3});
    at(1).paused = true;
    world.advance(10s);
    do_step(2, LeaderGone{3});
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdCandidate, AReportIsAboutOneTermOnly) {
    start(3);
    do_step(1, LeaderGone{3});
    do_step(2, LeaderGone{3});
    world.advance(0s);
    const std::size_t leader = leads(1) ? 1 : 2;
    do_step(3 - leader, LeaderGone{3});
    EXPECT_TRUE(leads(leader)) << "the reports about the leader before are not counted";
}

TEST_F(EtcdCandidate, TheLateCountOfReportsDoesNotEndTheNextLeader) {
    start(2);
    world.step(at(1), LeaderGone{3});
    const CallId report = at(1).calls.back().id;
    const std::string next = R"({"create_revision":"90","mod_revision":"90","lease":"60","value":")" +
                             wire::base64(wire::encode(wire::LeaderRecord{"c", "c-i", "10.0.0.3", 1, 60})) + "\"}";
    world.step(at(1), StreamLine{at(1).watches.begin()->first, R"({"result":{"events":[{"kv":)" + next + "}]}}"});
    ASSERT_THAT(all<FollowLeader>(1), SizeIs(2));
    world.step(at(1), LeaderGone{3});
    const char* const two = R"({"header":{"revision":"4"},"succeeded":true,
                                "responses":[{"response_put":{}},{"response_range":{"count":"2"}}]})";
    world.step(at(1), HttpReply{report, 200, two, ""});
    EXPECT_EQ(calls(1, wire::kEtcdRevoke), 0U);
}

TEST_F(EtcdCandidate, WithoutAFormerRoundThereIsNoReport) {
    start(2);
    do_step(1, LeaderGone{0});
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdCandidate, ACandidacyWhoseReplyWasLostIsWonAllTheSame) {
    EtcdElection election(settings_of("a"));
    (void)election.step(EtcdStart{"10.0.0.1", "", 1}, world.now);
    const auto granted = world.etcd.post(wire::kEtcdGrant, R"({"TTL":"6"})", "", world.now);
    const auto first = election.step(HttpReply{CallId{1}, 200, granted.body, ""}, world.now);
    const auto& call = std::get<HttpCall>(first.at(0));
    ASSERT_EQ(world.etcd.post(call.path, call.body, "", world.now).status, 200);
    (void)election.step(HttpFailed{call.id, "lost"}, world.now);
    const Instant later = *election.next_deadline();
    const auto again = election.step(EtcdTime{}, later);
    const auto& second = std::get<HttpCall>(again.at(0));
    const auto reply = world.etcd.post(second.path, second.body, "", later);
    const auto effects = election.step(HttpReply{second.id, 200, reply.body, ""}, later);
    ASSERT_TRUE(std::holds_alternative<WonElection>(effects.at(0)));
    EXPECT_EQ(std::get<WonElection>(effects[0]).term, 2U);
}

TEST_F(EtcdCandidate, AnOldLeaseOfItsOwnIsEnded) {
    start(1);
    const std::int64_t lease = world.etcd.next_lease + 1000;  // not the id that it will be granted next
    world.etcd.leases[lease] = {600, world.now + 600s};
    const std::string own = wire::encode(wire::LeaderRecord{"a", "a-i", "10.0.0.1", 1, lease});
    world.etcd.erase("/ddlaunch/j/leader");
    world.etcd.put("/ddlaunch/j/leader", own, lease);
    world.advance(1s);
    EXPECT_TRUE(leads(0));
    EXPECT_EQ(world.etcd.leases.count(lease), 0U);
    EXPECT_THAT(all<FollowLeader>(0), IsEmpty()) << "nobody follows itself";
}

TEST_F(EtcdCandidate, AnUnreadableLeaderIsWaitedFor) {
    world.etcd.put("/ddlaunch/j/leader", "what", 0);
    start(1);
    EXPECT_FALSE(leads(0));
    EXPECT_THAT(all<Say>(0), SizeIs(1));
    world.etcd.erase("/ddlaunch/j/leader");
    world.advance(0s);
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdCandidate, AnUnreadableRoundIsGoneWithout) {
    world.etcd.put("/ddlaunch/j/round", "what", 0);
    start(1);
    EXPECT_EQ(all<WonElection>(0)[0].last, std::nullopt);
    EXPECT_THAT(all<Say>(0), SizeIs(1));
}

// A shared etcd gets there within weeks.
TEST_F(EtcdCandidate, RevisionsHave64Bits) {
    for (const std::int64_t revision : {4'294'967'294, 4'294'967'296, 1'000'000'000'000}) {
        World other;
        other.etcd.revision = revision;
        for (const char* node : {"a", "b"}) {
            other.add(settings_of(node));
            other.advance(0s);
        }
        const auto won = World::all<WonElection>(*other.candidates[0]);
        const auto followed = World::all<FollowLeader>(*other.candidates[1]);
        ASSERT_THAT(won, SizeIs(1)) << revision;
        ASSERT_THAT(followed, SizeIs(1)) << revision;
        EXPECT_EQ(won[0].term, static_cast<Term>(revision) + 1);
        EXPECT_EQ(followed[0].term, won[0].term);
        const Generation round{won[0].term, 1};
        other.step(*other.candidates[0], CommitRound{{round, 0, {{"a", 1}}}});
        other.advance(0s);
        EXPECT_THAT(World::all<RoundWritten>(*other.candidates[0]), ElementsAre(RoundWritten{round, true}));
        EXPECT_GT(round.number(), (Generation{won[0].term - 1, 999'999}.number()));
    }
}

TEST_F(EtcdCandidate, AWatchThatEndsMissesNothing) {
    start(2);
    world.end_watches(at(1));
    at(1).cut = true;
    world.advance(10ms);
    world.etcd.end_lease(world.etcd.pairs.at("/ddlaunch/j/leader").lease);
    at(0).paused = true;
    at(1).cut = false;
    world.advance(2s);
    EXPECT_TRUE(leads(1));
}

TEST_F(EtcdCandidate, ALeadersWatchEndsWithoutHarm) {
    start(1);
    world.end_watches(at(0));
    world.advance(1s);
    EXPECT_TRUE(leads(0));
    EXPECT_EQ(calls(0, wire::kEtcdRange), 1U) << "it looks whether it still leads";
    EXPECT_EQ(at(0).watches.size(), 1U);
}

TEST_F(EtcdCandidate, AfterAFailureTheWatchGoesWhereTheOtherCallsGo) {
    start(2);
    const std::size_t before = calls(1, wire::kEtcdWatch);
    at(1).cut = true;
    world.advance(2500ms);  // a renewal fails, while the watch says nothing
    at(1).cut = false;
    world.advance(2s);
    EXPECT_GT(calls(1, wire::kEtcdWatch), before);
    EXPECT_THAT(all<FollowLeader>(1), SizeIs(1)) << "no news";
}

TEST_F(EtcdCandidate, SilenceIsSaidOnceAMinute) {
    start(1);
    at(0).cut = true;
    world.advance(20s);
    ASSERT_THAT(all<Say>(0), SizeIs(1));
    EXPECT_EQ(all<Say>(0)[0].severity, Severity::kWarning);
    EXPECT_THAT(all<Say>(0)[0].message.line(), HasSubstr("e:2379 does not answer; retrying"));
    world.advance(60s);
    EXPECT_THAT(all<Say>(0), SizeIs(2));
    at(0).cut = false;
    world.advance(10s);
    ASSERT_THAT(all<Say>(0), SizeIs(3));
    EXPECT_THAT(all<Say>(0)[2].message.line(), HasSubstr("answers again"));
    world.advance(200s);
    EXPECT_THAT(all<Say>(0), SizeIs(3));
}

TEST_F(EtcdCandidate, AShortSilenceIsNotWorthALine) {
    start(1);
    at(0).cut = true;
    world.advance(3s);
    at(0).cut = false;
    world.advance(60s);
    EXPECT_THAT(all<Say>(0), IsEmpty());
    EXPECT_THAT(all<LeadLost>(0), IsEmpty());
}

TEST_F(EtcdCandidate, TriesAreNotTooMany) {
    start(1);
    at(0).cut = true;
    const std::size_t before = at(0).calls.size();
    world.advance(60s);
    EXPECT_LT(at(0).calls.size() - before, 120U);
}

TEST_F(EtcdCandidate, StandingDownLetsAnotherLead) {
    start(2);
    do_step(0, StandDown{});
    EXPECT_TRUE(leads(1));
    world.advance(2s);
    EXPECT_THAT(all<FollowLeader>(0), SizeIs(1));
    EXPECT_THAT(all<LeadLost>(0), IsEmpty()) << "it was asked to";
}

TEST_F(EtcdCandidate, WhoStandsDownAloneLeadsAgain) {
    start(1);
    do_step(0, StandDown{});
    EXPECT_FALSE(leads(0));
    world.advance(1s);
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdCandidate, StandingDownLeavesNoDeadlineDueDuringAPause) {
    start(1);
    world.step(at(0), StandDown{});
    EtcdElection& election = at(0).election;
    (void)election.step(HttpFailed{at(0).calls.back().id, "no answer"}, world.now + 490ms);
    (void)election.step(EtcdTime{}, world.now + 500ms);
    EXPECT_GT(election.next_deadline(), world.now + 500ms);
}

TEST_F(EtcdCandidate, LeavingLeavesNothing) {
    start(2);
    do_step(0, CommitRound{kRound});
    world.step(at(0), StandDown{true, true});
    EXPECT_FALSE(at(0).election.idle());
    world.advance(0s);
    EXPECT_TRUE(at(0).election.idle());
    EXPECT_TRUE(leads(1));
    EXPECT_EQ(all<WonElection>(1)[0].last, std::nullopt) << "the job was over";
    do_step(1, StandDown{true, false});
    EXPECT_THAT(world.etcd.pairs, IsEmpty());
    EXPECT_THAT(world.etcd.leases, IsEmpty());
    EXPECT_EQ(at(0).election.next_deadline(), std::nullopt);
}

TEST_F(EtcdCandidate, LeavingWithoutTheJobsEndKeepsItsRound) {
    start(2);
    do_step(0, CommitRound{kRound});
    do_step(0, StandDown{true, false});
    EXPECT_EQ(all<WonElection>(1)[0].last, kRound);
}

TEST_F(EtcdCandidate, LeavingDoesNotWaitForASilentEtcd) {
    start(1);
    at(0).cut = true;
    world.step(at(0), StandDown{true, false});
    world.advance(10s);
    EXPECT_TRUE(at(0).election.idle());
    EXPECT_EQ(at(0).election.next_deadline(), std::nullopt);
}

class EtcdUsers : public EtcdCandidate {
protected:
    void start_user(const std::string& password) {
        EtcdSettings settings = settings_of("a");
        settings.user = "root";
        settings.password = password;
        world.add(settings);
        world.advance(0s);
    }
};

TEST_F(EtcdUsers, SignInFirst) {
    world.etcd.password = "p";
    start_user("p");
    EXPECT_TRUE(leads(0));
    EXPECT_EQ(at(0).calls[0].path, wire::kEtcdAuthenticate);
    EXPECT_EQ(at(0).calls[0].token, "");
    EXPECT_EQ(at(0).calls[1].token, "t1");
}

// As etcd 3.4, 3.5 and 3.6 say it: of a simple token, and of a JWT after a change to users or roles.
TEST_F(EtcdUsers, SignInAgainWhenTheTokenIsTooOld) {
    world.etcd.password = "p";
    start_user("p");
    std::vector<RoundWritten> written;
    for (const auto& said : std::vector<std::pair<int, std::string>>{{401, "etcdserver: invalid auth token"},
                                                                     {400, "etcdserver: revision of auth store is old"},
                                                                     {500, "etcdserver: revision of auth store is old"},
                                                                     {500, "auth: revision in header is old"}}) {
        world.etcd.old_token = said;
        world.etcd.valid_token += "+";
        written.push_back({{kRound.generation.term, static_cast<std::uint32_t>(written.size()) + 1}, true});
        do_step(0, CommitRound{{written.back().generation, 0, {}}});
        EXPECT_EQ(all<RoundWritten>(0), written) << said.second;
        EXPECT_EQ(calls(0, wire::kEtcdAuthenticate), written.size() + 1);
    }
    EXPECT_EQ(world.now, Instant{} + 1000s) << "without a pause";
    EXPECT_THAT(all<EtcdTrouble>(0), IsEmpty());
}

TEST_F(EtcdUsers, CallsUnderWayWithAnOldTokenDoNotSpoilTheNext) {
    world.etcd.password = "p";
    start_user("p");
    world.etcd.valid_token = "t2";
    world.step(at(0), CommitRound{kRound});
    world.step(at(0), StandDown{true, true});  // ends two leases, one after the other
    world.advance(0s);
    EXPECT_TRUE(at(0).election.idle());
    EXPECT_LE(calls(0, wire::kEtcdAuthenticate), 2U);
}

TEST_F(EtcdUsers, SignInWhenAuthenticationIsSwitchedOnLater) {
    start_user("p");
    ASSERT_TRUE(leads(0));
    world.etcd.password = "p";
    do_step(0, CommitRound{kRound});
    EXPECT_THAT(all<RoundWritten>(0), ElementsAre(RoundWritten{kRound.generation, true}));
    EXPECT_EQ(world.now, Instant{} + 1000s) << "without a pause";
}

TEST_F(EtcdUsers, WhoHasNoUserIsToldThatOneIsWanted) {
    start(1);
    world.etcd.password = "p";
    do_step(0, CommitRound{kRound});
    world.advance(5s);
    ASSERT_FALSE(all<EtcdTrouble>(0).empty());
    EXPECT_THAT(all<EtcdTrouble>(0)[0].why, HasSubstr("--rdzv-conf user=NAME"));
}

TEST_F(EtcdUsers, AWrongPasswordIsSaidAndTriedAgain) {
    world.etcd.password = "p";
    start_user("wrong");
    world.advance(10s);
    ASSERT_THAT(all<Say>(0), SizeIs(1));
    EXPECT_THAT(all<Say>(0)[0].message.line(), HasSubstr("user root: etcdserver: authentication failed"));
    EXPECT_LT(at(0).calls.size(), 20U);
    world.etcd.password = "wrong";
    world.advance(2s);
    EXPECT_TRUE(leads(0));
}

TEST_F(EtcdUsers, AnEtcdWithoutUsersIsFine) {
    start_user("p");
    EXPECT_TRUE(leads(0));
    EXPECT_THAT(all<Say>(0), SizeIs(1));
}

TEST_F(EtcdUsers, ATokenThatIsNeverAcceptedIsNotTriedWithoutEnd) {
    world.etcd.password = "p";
    start_user("p");
    world.on_effect = nullptr;
    for (int i = 0; i < 200; ++i) {  // each token is outdated before it is used
        world.etcd.valid_token = "x" + std::to_string(i);
        world.advance(10ms);
    }
    EXPECT_LT(at(0).calls.size(), 100U);
}

}  // namespace
}  // namespace ddl::core
