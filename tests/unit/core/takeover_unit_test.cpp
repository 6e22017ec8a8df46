// One agent's vote and candidacy: the table at the top of core/election/voter_election.hpp, row by row.
#include <gmock/gmock.h>

#include "core/election/voter_election.hpp"
#include "unit/core/effect_text.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Not;

wire::JobConfig terms() {
    wire::JobConfig terms{{3}, "job", true, 1, 5, "c10d", "digest"};
    terms.lease = seconds(5);
    terms.takeover = true;
    return terms;
}

wire::Contact contact(const std::string& name) {
    return {name, name, "10.0.0." + name.substr(1), 1000};
}

// "call n1", "n1: trial 1", "reply 7: vote 2", "lead 1", …: what matters of each effect but texts for people.
std::string text_of(const ElectionEffect& effect) {
    struct Text {
        std::string operator()(const Call& e) const {
            return "call " + e.contact.name;
        }
        std::string operator()(const HangUp& e) const {
            return "hang up" + (e.incarnation.empty() ? "" : " " + e.incarnation);
        }
        std::string operator()(const SayTo& e) const {
            return e.incarnation + ": " + core::text_of(e.message);
        }
        std::string operator()(const Reply& e) const {
            return "reply " + std::to_string(static_cast<int>(e.caller)) + ": " + core::text_of(e.message);
        }
        std::string operator()(const ToLeader& e) const {
            return "to leader: " + core::text_of(e.message);
        }
        std::string operator()(const Lead& e) const {
            return std::string("lead ") + std::to_string(e.term) + (e.predecessor.excused ? " handed over" : "");
        }
        std::string operator()(const Follow& e) const {
            return "follow " + e.leader.name;
        }
        std::string operator()(const LookElsewhere&) const {
            return "look elsewhere";
        }
        std::string operator()(const StepDown&) const {
            return "step down";
        }
        std::string operator()(const Abandon&) const {
            return "abandon";
        }
        std::string operator()(const VoterEnded& e) const {
            return e.incarnation + " has ended";
        }
        std::string operator()(const MayLeadUntil&) const {
            return "may lead";
        }
        std::string operator()(const LeaderGone&) const {
            return "leader gone";
        }
        std::string operator()(const StandDown&) const {
            return "stand down";
        }
        std::string operator()(const Say&) const {
            return "say";
        }
    };
    return std::visit(Text{}, effect);
}

constexpr auto kCaller = static_cast<PeerId>(7);

// Node `name` of a job whose round 1 had the voters n0 (the coordinator) to n4.
class Voter {
public:
    explicit Voter(const std::string& name, int voters = 5)
        : takeover_(terms(), contact(name), {}), incarnation_(contact(name).incarnation) {
        step(wire::Welcome{"job", 0, contact("n0")});
        wire::Assignment assignment;
        assignment.config.generation = {0, 1};
        assignment.config.nodes = voters;
        for (int i = 0; i < voters; ++i) {
            assignment.config.voters.push_back(contact("n" + std::to_string(i)));
        }
        round_ = assignment.config;
        step(LeaderSaid{assignment});
    }

    [[nodiscard]] const wire::RoundConfig& round() const {
        return round_;
    }

    std::vector<std::string> step(const ElectionEvent& event) {
        std::vector<std::string> texts;
        for (const ElectionEffect& effect : takeover_.step(event, now_)) {
            if (const auto* say = std::get_if<Say>(&effect)) {
                said_ += say->message.line() + "\n";
            } else {
                texts.push_back(text_of(effect));
            }
        }
        return texts;
    }
    std::vector<std::string> time() {
        now_ = std::max(now_, takeover_.next_deadline().value_or(now_));
        return step(ElectionTime{});
    }
    std::vector<std::string> asked(const std::string& candidate, Term term, bool trial = false,
                                   Generation last = {0, 1}) {
        return step(CallerSaid{kCaller, wire::VoteRequest{"job", term, trial, last, contact(candidate), incarnation_}});
    }
    std::vector<std::string> voted(const std::string& voter, Term term, bool trial) {
        return step(CallSaid{voter, wire::Vote{term, trial, true, 0}});
    }
    void advance(Duration by) {
        now_ += by;
    }
    [[nodiscard]] const std::string& said() const {
        return said_;
    }
    [[nodiscard]] Instant now() const {
        return now_;
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return takeover_.next_deadline();
    }

private:
    VoterElection takeover_;
    std::string incarnation_;
    wire::RoundConfig round_;
    std::string said_;
    Instant now_{};
};

wire::Redirect redirect(const std::string& leader, Term term, bool opened = true) {
    return {terms(), term, opened, contact(leader), {}};
}

TEST(Takeover, TheFirstVoterThatIsLeftCampaignsAtOnce) {
    Voter first("n1");
    EXPECT_THAT(first.step(LeaderLost{true}), ElementsAre("call n0", "call n2", "call n3", "call n4"));
    EXPECT_EQ(first.next_deadline(), first.now());
    Voter third("n3");
    third.step(LeaderLost{true});
    EXPECT_EQ(third.next_deadline(), third.now() + milliseconds(300));
}

TEST(Takeover, ATrialComesBeforeTheVoteAndMoreThanHalfMustAgree) {
    Voter voter("n1");
    voter.step(LeaderLost{true});
    voter.step(CallUp{"n2"});
    voter.step(CallUp{"n3"});
    EXPECT_THAT(voter.time(), ElementsAre("n2: trial 1", "n3: trial 1"));
    EXPECT_THAT(voter.voted("n2", 1, true), IsEmpty()) << "two of five";
    EXPECT_THAT(voter.voted("n3", 1, true), ElementsAre("n2: request 1", "n3: request 1"));
    EXPECT_THAT(voter.voted("n2", 1, false), IsEmpty());
    EXPECT_THAT(voter.voted("n2", 1, false), IsEmpty()) << "once each";
    EXPECT_THAT(voter.voted("n3", 1, false), Contains("lead 1"));
}

TEST(Takeover, WhoLeadsTellsThoseThatAsk) {
    Voter voter("n1");
    voter.step(LeaderLost{true});
    EXPECT_THAT(voter.step(CallerSaid{kCaller, wire::Seek{"job", "x"}}), IsEmpty()) << "later";
    voter.step(CallUp{"n2"});
    voter.step(CallUp{"n3"});
    voter.time();
    voter.voted("n2", 1, true);
    voter.voted("n3", 1, true);
    voter.voted("n2", 1, false);
    const auto led = voter.voted("n3", 1, false);
    EXPECT_THAT(led, Contains("reply 7: redirect to n1"));
    EXPECT_THAT(led, Contains("n2: redirect to n1"));
    EXPECT_THAT(voter.time(), Contains("n2: redirect to n1")) << "until its first round is open, again and again";
    EXPECT_THAT(voter.step(LeadsIn{1, true}), Contains("hang up n2"));
}

TEST(Takeover, AFollowerVotesForNobodyAndPointsToItsLeader) {
    Voter voter("n2");
    EXPECT_THAT(voter.asked("n1", 2, true), ElementsAre("reply 7: no vote 2", "reply 7: redirect to n0"));
    EXPECT_THAT(voter.step(CallerSaid{kCaller, wire::Seek{"job", "x"}}), ElementsAre("reply 7: redirect to n0"));
}

TEST(Takeover, AVoterFollowsNoLeaderOfAnotherReleaseAndSaysSoOnce) {
    Voter voter("n2");
    voter.step(LeaderLost{true});
    wire::Redirect other = redirect("n7", 3);
    other.release = "9.0.0";
    EXPECT_THAT(voter.step(CallSaid{"n0", other}), IsEmpty());
    EXPECT_THAT(voter.step(CallerSaid{kCaller, other}), IsEmpty());
    EXPECT_EQ(voter.said(), "node n7 cannot coordinate this job: " +
                                wire::release_mismatch("it", "9.0.0", "this node").line() + "\n");
    EXPECT_THAT(voter.step(CallSaid{"n0", redirect("n7", 3)}), Contains("follow n7"));
}

TEST(Takeover, ACandidateOfAnotherReleaseGetsNoVoteAndUnseatsNobody) {
    Voter voter("n2");
    voter.step(LeaderSaid{wire::Lease{3, seconds(0)}});
    wire::VoteRequest request{"job", 2, false, {0, 1}, contact("n1"), "n2"};
    request.release = "9.0.0";
    EXPECT_THAT(voter.step(CallerSaid{kCaller, request}), ElementsAre("reply 7: redirect to n0"));
}

TEST(Takeover, AVoteIsGivenOnceInATerm) {
    Voter voter("n2");
    voter.step(LeaderLost{true});
    EXPECT_THAT(voter.asked("n1", 2), ElementsAre("reply 7: vote 2"));
    EXPECT_THAT(voter.asked("n3", 2), ElementsAre("reply 7: no vote 2"));
    EXPECT_THAT(voter.asked("n1", 2), ElementsAre("reply 7: vote 2")) << "the same again";
    EXPECT_THAT(voter.asked("n3", 4), ElementsAre("reply 7: vote 4"));
    EXPECT_THAT(voter.asked("n1", 2), ElementsAre("reply 7: no vote 2"));
}

TEST(Takeover, WhoKnowsLessIsNotElected) {
    Voter voter("n2");
    voter.step(LeaderLost{true});
    EXPECT_THAT(voter.asked("n1", 2, false, {0, 0}), ElementsAre("reply 7: no vote 2"));
    EXPECT_THAT(voter.time(), IsEmpty()) << "nobody is on a call yet, but it campaigns itself";
    EXPECT_THAT(voter.step(CallUp{"n3"}), Contains("n3: trial 2"));
}

TEST(Takeover, APromiseOutlastsASilentLeaderByTheLeaseTimeout) {
    Voter voter("n2");
    voter.step(LeaderSaid{wire::Lease{3, seconds(4)}});
    voter.advance(seconds(3));
    voter.step(LeaderLost{false});
    EXPECT_THAT(voter.asked("n1", 2), IsEmpty()) << "it is answered when the promise ends";
    EXPECT_EQ(voter.next_deadline(), voter.now() + seconds(2));
    EXPECT_THAT(voter.time(), Contains("reply 7: vote 2"));
}

TEST(Takeover, ALeaderWithoutAQuorumIsLeftForACandidate) {
    Voter voter("n2");
    voter.step(LeaderSaid{wire::Lease{3, seconds(0)}});
    EXPECT_THAT(voter.asked("n1", 2, true), Contains("abandon"));
    EXPECT_THAT(voter.time(), Contains("reply 7: vote 2"));
}

TEST(Takeover, ANewLeaderIsNotLeftForTheRivalThatItHasBeaten) {
    Voter voter("n4");
    voter.step(LeaderLost{true});
    voter.step(wire::Welcome{"job", 1, contact("n1")});
    voter.step(LeaderSaid{wire::Lease{3, seconds(0)}});
    EXPECT_THAT(voter.asked("n2", 1, true), ElementsAre("reply 7: no vote 1", "reply 7: redirect to n1"));
    EXPECT_THAT(voter.asked("n2", 2, true), Contains("abandon"));
}

TEST(Takeover, NorIsAnInterimLeaderThatHasThisNodesVote) {
    Voter voter("n4");
    voter.step(LeaderLost{true});
    voter.step(wire::Welcome{"job", 1, contact("n9"), false, true});
    voter.step(LeaderSaid{wire::Lease{3, seconds(0)}});
    EXPECT_THAT(voter.step(LeaderSaid{wire::VoteRequest{"job", 1, false, {0, 1}, contact("n9"), "n4"}}),
                ElementsAre("to leader: vote 1"));
    EXPECT_THAT(voter.asked("n2", 1, true), Not(Contains("abandon")));
}

TEST(Takeover, ALeaderThatHasJustOpenedARoundHasItsQuorumAgain) {
    Voter voter("n4");
    voter.step(LeaderSaid{wire::Lease{3, seconds(0)}});
    wire::Assignment round;
    round.lease_limit = seconds(4);
    voter.step(LeaderSaid{round});
    EXPECT_THAT(voter.asked("n1", 2, true), Not(Contains("abandon")));
}

TEST(Takeover, AcceptsARoundOnlyFromALeaderThatKnowsEnough) {
    Voter voter("n2");
    wire::Propose propose;
    propose.config.generation = {0, 2};
    propose.config.voters = {contact("n0"), contact("n2")};
    propose.basis = {voter.round()};
    EXPECT_THAT(voter.step(LeaderSaid{propose}), ElementsAre("to leader: accepted"));
    wire::Propose stale = propose;
    stale.config.generation = {1, 2};
    stale.basis = {wire::RoundConfig{}};
    EXPECT_THAT(voter.step(LeaderSaid{stale}), ElementsAre("to leader: not accepted"))
        << "its coordinator does not know of round 1, which was opened";
    voter.step(LeaderLost{true});
    voter.asked("n1", 4, false, {0, 2});
    propose.config.generation = {0, 3};
    EXPECT_THAT(voter.step(LeaderSaid{propose}), ElementsAre("to leader: not accepted")) << "term 4 is promised";
}

TEST(Takeover, BothRoundsMustElectWhoHasAcceptedOne) {
    Voter voter("n1", 3);
    wire::Propose propose;
    propose.config.generation = {0, 2};
    propose.config.voters = {contact("n0"), contact("n1"), contact("n8"), contact("n9")};
    propose.basis = {voter.round()};
    voter.step(LeaderSaid{propose});
    EXPECT_THAT(voter.step(LeaderLost{true}), ElementsAre("call n0", "call n2", "call n8", "call n9"));
    for (const char* other : {"n2", "n8", "n9"}) {
        voter.step(CallUp{other});
    }
    voter.time();
    EXPECT_THAT(voter.voted("n2", 1, true), IsEmpty()) << "enough of round 1, not of round 2";
    EXPECT_THAT(voter.voted("n8", 1, true), IsEmpty()) << "half of round 2";
    EXPECT_THAT(voter.voted("n9", 1, true), Contains("n2: request 1"));
}

TEST(Takeover, ARetiringCoordinatorsVoteComesWithItsWord) {
    Voter of_two("n1", 2);
    EXPECT_THAT(of_two.step(LeaderSaid{wire::Retire{2, contact("n1"), "why"}}), Contains("lead 2 handed over"));
    Voter other("n2");
    EXPECT_THAT(other.step(LeaderSaid{wire::Retire{2, contact("n1"), "why"}}), Not(Contains("lead 2 handed over")));
    EXPECT_THAT(other.asked("n1", 2), ElementsAre("reply 7: vote 2"));
}

TEST(Takeover, ARetiringCoordinatorHandsOnTheVotesOfThoseThatHaveLeft) {
    Voter alone("n4");
    EXPECT_THAT(alone.step(LeaderSaid{wire::Retire{2, contact("n4"), "why"}}), Not(Contains("lead 2 handed over")));
    Voter last("n4");
    EXPECT_THAT(last.step(LeaderSaid{wire::Retire{2, contact("n4"), "why", {"n1", "n2"}}}),
                Contains("lead 2 handed over"));
}

// Its link was down while round 2 opened, whose other voters could elect somebody by themselves.
TEST(Takeover, ASuccessorNeedsTheVotersOfARoundThatItHasMissed) {
    const wire::RoundConfig missed{
        {0, 2}, {contact("n0"), contact("n1"), contact("n2"), contact("n3"), contact("n4")}, 5};
    Voter voter("n1", 3);
    EXPECT_THAT(voter.step(LeaderSaid{wire::Retire{1, contact("n1"), "why", {}, 0, {missed}}}),
                ElementsAre("call n0", "call n2", "call n3", "call n4"));
    EXPECT_THAT(voter.voted("n4", 1, false), Contains("lead 1 handed over"));
    Voter unsure("n1", 3);
    EXPECT_THAT(unsure.step(LeaderSaid{wire::Retire{1, contact("n1"), "why", {}, 0, {unsure.round(), missed}}}),
                ElementsAre("call n0", "call n2"));
}

TEST(Takeover, SaysOnceThatTooFewAreLeft) {
    Voter voter("n1");
    voter.step(LeaderLost{true});
    voter.step(CallUp{"n2"});
    const Instant lost = voter.now();
    while (voter.now() < lost + seconds(20)) {
        voter.time();
        voter.voted("n2", 1, true);
        EXPECT_EQ(voter.said().empty(), voter.now() < lost + seconds(5)) << "by then all have noticed the loss";
    }
    EXPECT_EQ(voter.said(),
              "cannot elect a new coordinator: 2 of the 5 voters are left, 3 are needed; waiting for n0 "
              "to come back\n");
}

TEST(Takeover, WhoLeavesVotesButDoesNotCampaign) {
    Voter voter("n1");
    voter.step(LeavingJob{});
    voter.step(LeaderLost{true});
    EXPECT_EQ(voter.next_deadline(), std::nullopt);
    EXPECT_THAT(voter.asked("n2", 2), ElementsAre("reply 7: vote 2"));
}

TEST(Takeover, FollowsWhoIsPointedOutUnlessThatOneHasJustEnded) {
    Voter voter("n4");
    voter.step(LeaderLost{true});
    EXPECT_THAT(voter.step(CallSaid{"n3", redirect("n0", 0)}), IsEmpty()) << "n3 has not noticed yet";
    EXPECT_THAT(voter.step(CallSaid{"n3", redirect("n1", 2)}), ElementsAre("follow n1"));
    voter.advance(seconds(3));
    EXPECT_THAT(voter.step(ElectionTime{}), Contains("look elsewhere")) << "it did not answer";
}

TEST(Takeover, WhoWasVotedForAndDiesIsNotWaitedFor) {
    Voter voter("n3");
    voter.step(LeaderLost{true});
    voter.step(CallUp{"n1"});
    voter.asked("n1", 2);
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(1300)) << "n1 has a second to lead";
    voter.step(CallDown{"n2"});
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(1300)) << "n2 was not to lead";
    voter.step(CallDown{"n1"});
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(300));
    voter.advance(milliseconds(200));
    voter.step(CallDown{"n1"});
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(100)) << "nothing new";
}

TEST(Takeover, ACandidateWhoseRequestIsReadAfterItsDeathIsNotWaitedFor) {
    Voter voter("n2");
    voter.step(LeaderLost{true});
    voter.step(CallDown{"n1", true});
    voter.asked("n1", 2);
    voter.step(CallerGone{PeerId{99}});
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(1150)) << "that was another caller";
    voter.step(CallerGone{kCaller});
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(150));
}

TEST(Takeover, WhoWasElectedAndDiesAtOnceIsNotWaitedFor) {
    Voter voter("n2");
    voter.step(LeaderLost{true});
    voter.step(CallUp{"n1"});
    voter.step(CallUp{"n3"});
    voter.asked("n1", 2);
    EXPECT_THAT(voter.step(CallSaid{"n1", redirect("n1", 2, false)}), ElementsAre("follow n1"));
    EXPECT_THAT(voter.step(CallDown{"n1"}), ElementsAre("look elsewhere", "n3: seek"));
    EXPECT_THAT(voter.step(CallSaid{"n3", redirect("n1", 2, false)}), IsEmpty()) << "n3 has not noticed yet";
    EXPECT_EQ(voter.next_deadline(), voter.now() + milliseconds(150));
    EXPECT_THAT(voter.time(), ElementsAre("n3: trial 3"));
}

// Who has come before the owner of the first endpoint is connected to others that wait, and does not look further.
TEST(Takeover, AnOwnerTellsThoseWhoWaitAtTheOtherEndpoints) {
    VoterElection takeover(terms(), contact("n0"), {contact("n0"), contact("n1"), contact("n2")});
    const auto texts = [&](const ElectionEvent& event) {
        std::vector<std::string> all;
        for (const ElectionEffect& effect : takeover.step(event, Instant{})) {
            all.push_back(text_of(effect));
        }
        return all;
    };
    EXPECT_THAT(texts(BecameHost{}), ElementsAre("lead 0", "call n1", "call n2"));
    EXPECT_THAT(texts(CallUp{"n2"}), ElementsAre("n2: redirect to n0"));
    EXPECT_THAT(texts(LeadsIn{0, true}), ElementsAre("n2: redirect to n0", "hang up n1", "hang up n2"));
}

TEST(Takeover, WhoHasNotStartedYetFollowsWithoutAWord) {
    VoterElection takeover(terms(), contact("n1"), {});
    const auto effects = takeover.step(CallerSaid{kCaller, redirect("n0", 0, false)}, Instant{});
    ASSERT_EQ(effects.size(), 1U) << "this is how a job begins: nothing for people";
    EXPECT_EQ(text_of(effects.front()), "follow n0");
}

// All owners of endpoints listen on the same port: only their hosts tell them apart.
TEST(Takeover, TheOwnerOfAnotherEndpointIsNotItself) {
    wire::Contact self = contact("n2");
    self.address = contact("n0").address;  // the first endpoint's host, while nothing else is known
    VoterElection takeover(terms(), self, {contact("n0"), contact("n1"), contact("n2")});
    takeover.reached_at(contact("n2"));
    const auto effects = takeover.step(CallerSaid{kCaller, redirect("n0", 0, false)}, Instant{});
    ASSERT_EQ(effects.size(), 1U);
    EXPECT_EQ(text_of(effects.front()), "follow n0");
}

TEST(Takeover, OfTwoThatLeadTheLaterGoesOn) {
    VoterElection takeover(terms(), contact("n0"), {});
    static_cast<void>(takeover.step(BecameHost{}, Instant{}));
    const auto said = [&](const wire::Redirect& message) {
        std::vector<std::string> texts;
        for (const ElectionEffect& effect : takeover.step(CallerSaid{kCaller, message}, Instant{})) {
            texts.push_back(text_of(effect));
        }
        return texts;
    };
    static_cast<void>(takeover.step(LeadsIn{3, true}, Instant{}));
    EXPECT_THAT(said(redirect("n1", 2)), ElementsAre("reply 7: redirect to n0")) << "that one is told";
    EXPECT_THAT(said(redirect("n1", 0, false)), ElementsAre("reply 7: redirect to n0")) << "an owner that opened none";
    EXPECT_THAT(said(redirect("n1", 4, false)), Contains("step down")) << "elected";
}

TEST(Takeover, AnOwnerThatCameBackGivesWayToARunningJob) {
    VoterElection takeover(terms(), contact("n0"), {});
    static_cast<void>(takeover.step(BecameHost{}, Instant{}));
    bool stepped_down = false;
    for (const ElectionEffect& effect : takeover.step(CallerSaid{kCaller, redirect("n1", 2)}, Instant{})) {
        stepped_down = stepped_down || std::holds_alternative<StepDown>(effect);
    }
    EXPECT_TRUE(stepped_down);
    const auto again = takeover.step(ElectionTime{}, Instant{} + seconds(3));
    EXPECT_EQ(text_of(again.back()), "lead 3") << "nobody has answered there";
}

TEST(Takeover, FollowsAVoterWhoseArgumentsDiffer) {
    Voter voter("n4");
    voter.step(LeaderLost{true});
    wire::Redirect stranger = redirect("n9", 2);
    wire::Redirect known = redirect("n1", 2);
    stranger.terms.command_digest = known.terms.command_digest = "other arguments";
    EXPECT_THAT(voter.step(CallSaid{"n3", stranger}), IsEmpty());
    EXPECT_THAT(voter.step(CallSaid{"n3", known}), ElementsAre("follow n1"));
}

TEST(Takeover, IgnoresAnotherJob) {
    Voter voter("n4");
    voter.step(LeaderLost{true});
    wire::Redirect other = redirect("n1", 2);
    other.terms.job_id = "another";
    EXPECT_THAT(voter.step(CallSaid{"n3", other}), IsEmpty());
    EXPECT_THAT(voter.step(CallerSaid{kCaller, wire::VoteRequest{"another", 2, false, {0, 1}, contact("n1"), "n4"}}),
                ElementsAre("reply 7: no vote 2"));
}

}  // namespace
}  // namespace ddl::core
