// Which nodes may join a job without its token.
#include "core/access/join_rules.hpp"

#include <gmock/gmock.h>

namespace ddl::core {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using wire::Joining;
using wire::KeyKind;

class RulesOfJoining : public testing::Test {
protected:
    PeerId arrive(KeyKind kind, const std::string& address = "10.0.0.9") {
        const PeerId peer{++sessions_};
        rules.on_session(peer, address, kind);
        return peer;
    }
    PeerId admit(KeyKind kind, const std::string& name, const std::string& address,
                 Joining told = Joining::kGathering) {
        const PeerId peer = arrive(kind, address);
        rules.on_welcomed(peer, name, told);
        return peer;
    }
    // Opens the first round with the node h1 at 10.0.0.1, and returns its session.
    PeerId begin_with(KeyKind kind) {
        const PeerId peer = admit(kind, "h1", "10.0.0.1");
        static_cast<void>(rules.on_first_round());
        return peer;
    }
    PlaceClaim claim(const std::string& name, const std::string& address = "10.0.0.9") {
        return rules.claim_of(arrive(KeyKind::kMeeting, address), name);
    }
    bool has_no_claim(const std::string& name, const std::string& address = "10.0.0.9") {
        const PlaceClaim made = claim(name, address);
        return !made.has_lost_address && made.names.empty() && !made.is_taken;
    }

    JoinRules rules{JoinSettings{"h0"}};

private:
    std::uint32_t sessions_ = 0;
};

TEST_F(RulesOfJoining, EveryKeyCountsWhileTheJobGathers) {
    for (const KeyKind kind : {KeyKind::kToken, KeyKind::kJob, KeyKind::kMunge, KeyKind::kMeeting, KeyKind::kPublic}) {
        EXPECT_TRUE(rules.is_trusted(arrive(kind)));
    }
    EXPECT_FALSE(rules.is_trusted(PeerId{99}));
}

TEST_F(RulesOfJoining, AJobThatBeganWithOneTokenAdmitsNoNodeWithoutIt) {
    const PeerId early = arrive(KeyKind::kMeeting);
    const PeerId member = begin_with(KeyKind::kToken);
    EXPECT_EQ(rules.joining(), Joining::kByToken);
    EXPECT_FALSE(rules.is_trusted(early));
    for (const KeyKind kind : {KeyKind::kJob, KeyKind::kMunge, KeyKind::kMeeting}) {
        EXPECT_FALSE(rules.is_trusted(arrive(kind)));
    }
    EXPECT_TRUE(rules.is_trusted(arrive(KeyKind::kToken)));
    EXPECT_TRUE(rules.is_trusted(arrive(KeyKind::kPublic)));
    rules.on_session_ended(member);
    EXPECT_TRUE(has_no_claim("h1", "10.0.0.1"));
}

TEST_F(RulesOfJoining, AJobThatBeganAloneStillHasPlaces) {
    EXPECT_FALSE(rules.on_first_round());
    EXPECT_EQ(rules.joining(), Joining::kByPlace);
}

TEST_F(RulesOfJoining, AfterTheFirstRoundAMeetingNeedsAPlace) {
    const PeerId early = arrive(KeyKind::kMeeting);
    admit(KeyKind::kToken, "h2", "10.0.0.2");
    const PeerId member = begin_with(KeyKind::kMeeting);
    EXPECT_EQ(rules.joining(), Joining::kByPlace);
    EXPECT_TRUE(rules.is_trusted(member));
    EXPECT_FALSE(rules.is_trusted(early));
    EXPECT_TRUE(rules.is_trusted(arrive(KeyKind::kJob)));
    EXPECT_TRUE(rules.is_trusted(arrive(KeyKind::kMunge)));
    EXPECT_TRUE(has_no_claim("h9"));
    rules.on_place_found(early);
    EXPECT_TRUE(rules.is_trusted(early));
}

TEST_F(RulesOfJoining, ANodeThatLeftBeforeTheFirstRoundHasNoPlace) {
    rules.on_session_ended(admit(KeyKind::kMeeting, "h2", "10.0.0.2"));
    begin_with(KeyKind::kMeeting);
    EXPECT_TRUE(has_no_claim("h2", "10.0.0.2"));
}

TEST_F(RulesOfJoining, AJobWithOneTokenNeedsANewKeyOnlyIfAnotherNodeHasHadTheOldOne) {
    admit(KeyKind::kToken, "h1", "10.0.0.1");
    EXPECT_FALSE(JoinRules(rules).on_first_round());
    const PeerId guest = admit(KeyKind::kMeeting, "h2", "10.0.0.2");
    EXPECT_FALSE(JoinRules(rules).on_first_round()) << "that node is a member";
    rules.on_session_ended(guest);
    EXPECT_TRUE(rules.on_first_round());
}

TEST_F(RulesOfJoining, AJobWithoutOneTokenAlsoNeedsANewKeyIfAGuestHasLeft) {
    admit(KeyKind::kMeeting, "h1", "10.0.0.1");
    rules.on_session_ended(admit(KeyKind::kMeeting, "h2", "10.0.0.2"));
    EXPECT_TRUE(rules.on_first_round());
}

TEST_F(RulesOfJoining, AMeetingSteersNothingBeforeItsWelcome) {
    EXPECT_FALSE(rules.may_steer(arrive(KeyKind::kMeeting)));
    EXPECT_TRUE(rules.may_steer(arrive(KeyKind::kToken)));
    EXPECT_TRUE(rules.may_steer(admit(KeyKind::kMeeting, "h1", "10.0.0.1")));
}

TEST_F(RulesOfJoining, ARunningJobDoesNotGatherAgainAtANewCoordinator) {
    admit(KeyKind::kMeeting, "h1", "10.0.0.1", Joining::kByPlace);
    rules.on_voters({{"h1", "b", "10.0.0.1", 1}, {"h2", "c", "10.0.0.2", 1}});
    EXPECT_FALSE(rules.is_trusted(arrive(KeyKind::kMeeting)));
    EXPECT_TRUE(claim("h2", "10.0.0.2").has_lost_address);
    EXPECT_FALSE(claim("new", "10.0.0.1").has_lost_address);
    EXPECT_TRUE(rules.awaits_first_round()) << "a guest's word cannot keep the job from closing to its token";
}

TEST_F(RulesOfJoining, ALostMembersAddressIsAPlace) {
    const PeerId member = begin_with(KeyKind::kMeeting);
    EXPECT_TRUE(has_no_claim("new", "10.0.0.1"));
    EXPECT_TRUE(claim("h1", "10.0.0.1").is_taken);
    EXPECT_FALSE(claim("h1", "10.0.0.1").has_lost_address);
    rules.on_session_ended(member);
    EXPECT_TRUE(claim("h1", "10.0.0.1").has_lost_address);
    EXPECT_TRUE(claim("new", "10.0.0.1").has_lost_address);
    EXPECT_TRUE(has_no_claim("new", "10.0.0.10"));
}

TEST_F(RulesOfJoining, ALostMembersAddressAdmitsOnlyOneReplacement) {
    rules.on_session_ended(begin_with(KeyKind::kMeeting));
    const PeerId replacement = admit(KeyKind::kMeeting, "new", "10.0.0.1");
    EXPECT_TRUE(has_no_claim("another", "10.0.0.1"));
    rules.on_session_ended(replacement);
    EXPECT_TRUE(claim("another", "10.0.0.1").has_lost_address);
}

TEST_F(RulesOfJoining, ALostMembersNameMustResolveToTheNewAddress) {
    const PeerId member = begin_with(KeyKind::kMeeting);
    EXPECT_TRUE(claim("h1").is_taken);
    rules.on_session_ended(member);
    const PlaceClaim moved = claim("h1");
    EXPECT_FALSE(moved.has_lost_address || moved.is_taken);
    EXPECT_THAT(moved.names, ElementsAre("h1"));
    rules.on_session_ended(admit(KeyKind::kMeeting, "h1", "10.0.0.9"));
    EXPECT_TRUE(has_no_claim("new", "10.0.0.1")) << "the member has given up that address";
}

TEST_F(RulesOfJoining, AMemberWithTwoSessionsIsPresentUntilBothHaveEnded) {
    const PeerId first = begin_with(KeyKind::kMeeting);
    const PeerId second = admit(KeyKind::kJob, "h1", "10.0.0.1");
    rules.on_session_ended(first);
    EXPECT_FALSE(claim("h1", "10.0.0.1").has_lost_address);
    rules.on_session_ended(second);
    EXPECT_TRUE(claim("h1", "10.0.0.1").has_lost_address);
}

TEST_F(RulesOfJoining, MembersWithOneNameEachHaveAPlace) {
    const PeerId like_this_node = admit(KeyKind::kMeeting, "h0", "10.0.0.3");
    const PeerId namesake = admit(KeyKind::kMeeting, "h1", "10.0.0.2");
    rules.on_session_ended(begin_with(KeyKind::kMeeting));
    rules.on_session_ended(namesake);
    rules.on_session_ended(like_this_node);
    for (const auto& [name, address] : {std::pair("h1", "10.0.0.2"), {"h1", "10.0.0.1"}, {"h0", "10.0.0.3"}}) {
        EXPECT_TRUE(claim(name, address).has_lost_address) << address;
        admit(KeyKind::kMeeting, name, address);
        EXPECT_TRUE(has_no_claim("new", address)) << address;
    }
}

TEST_F(RulesOfJoining, ASchedulersListGivesPlaces) {
    rules = JoinRules(JoinSettings{"h0", {"h3", "h0", "h2", "h1"}});
    begin_with(KeyKind::kMeeting);
    EXPECT_THAT(claim("h3").names, ElementsAre("h3"));
    EXPECT_FALSE(claim("h3").is_taken);
    EXPECT_TRUE(claim("h0").is_taken) << "that is this node";
    EXPECT_TRUE(has_no_claim("h4"));
}

TEST_F(RulesOfJoining, AFurtherPodOfAnOperatorsJobHasAPlace) {
    rules = JoinRules(JoinSettings{"train-master-0", {}, "train-master-0"});
    begin_with(KeyKind::kMeeting);
    EXPECT_THAT(claim("train-worker-7").names, ElementsAre("train-worker-7"));
    for (const char* name : {"other-worker-7", "train-worker-x", "train-2-worker-7", "train-worker-7.elsewhere", ""}) {
        EXPECT_TRUE(has_no_claim(name)) << name;
    }
}

TEST_F(RulesOfJoining, APodOfAJobIsAlsoLookedUpBelowItsService) {
    rules = JoinRules(JoinSettings{"train-0", {}, "train-0.train"});
    begin_with(KeyKind::kMeeting);
    EXPECT_THAT(claim("train-3").names, ElementsAre("train-3", "train-3.train"));
}

TEST_F(RulesOfJoining, AnEndpointThatIsNoPodsNameGivesNoPlaces) {
    rules = JoinRules(JoinSettings{"h0", {}, "head"});
    begin_with(KeyKind::kMeeting);
    EXPECT_TRUE(has_no_claim("head-1"));
    EXPECT_TRUE(has_no_claim("head"));
}

TEST_F(RulesOfJoining, ANodeThatTakesOverKnowsThePlacesOfTheVoters) {
    rules.on_told(Joining::kByPlace);
    rules.on_voters({{"h0", "a", "10.0.0.100", 1}, {"h1", "b", "10.0.0.1", 1}});
    EXPECT_TRUE(claim("h1", "10.0.0.1").has_lost_address);
    admit(KeyKind::kJob, "h1", "10.0.0.1");
    EXPECT_TRUE(has_no_claim("new", "10.0.0.1"));
    EXPECT_TRUE(has_no_claim("new", "10.0.0.100")) << "that is this node's own address";
}

TEST_F(RulesOfJoining, AMemberNeverOpensAgain) {
    rules.on_told(Joining::kByToken);
    rules.on_told(Joining::kGathering);
    EXPECT_EQ(rules.joining(), Joining::kByToken);
}

TEST_F(RulesOfJoining, ANewCoordinatorLearnsOfTheTokenOnlyFromANodeThatHasProvedIt) {
    const PeerId guest = admit(KeyKind::kMeeting, "h2", "10.0.0.2", Joining::kByToken);
    EXPECT_EQ(rules.joining(), Joining::kGathering);
    admit(KeyKind::kToken, "h1", "10.0.0.1", Joining::kByToken);
    EXPECT_EQ(rules.joining(), Joining::kByToken);
    EXPECT_FALSE(rules.is_trusted(guest));
}

TEST_F(RulesOfJoining, AnEndedSessionIsForgotten) {
    const PeerId peer = admit(KeyKind::kToken, "h1", "10.0.0.1");
    arrive(KeyKind::kToken);
    EXPECT_THAT(rules.welcomed(), ElementsAre(peer));
    rules.on_session_ended(peer);
    rules.on_session_ended(peer);
    EXPECT_THAT(rules.welcomed(), IsEmpty());
    EXPECT_FALSE(rules.is_trusted(peer) || rules.is_welcomed(peer));
    EXPECT_EQ(rules.address_of(peer), "");
}

}  // namespace
}  // namespace ddl::core
