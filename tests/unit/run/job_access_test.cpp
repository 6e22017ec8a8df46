// How a JobAccess hands over the job's key, and which messages it lets through. The test plays the hub and the core.
//
// The nodes' names are numeric addresses or localhost, so that they resolve without a name server.
#include "run/access/job_access.hpp"

#include <gmock/gmock.h>

#include "unit/net/raw_session.hpp"

namespace ddl::run {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using wire::JobKey;
using wire::Joining;
using wire::KeyKind;
using wire::KeyRefused;

class AccessToAJob : public ::testing::Test {
protected:
    struct Node {
        PeerId id{};
        std::vector<wire::Message> passed_on{};
        std::vector<wire::Message> received{};
        std::optional<std::string> fault{};  // It is set once the session has been refused.
    };

    void SetUp() override {
        keys->job_key = "first";
        keys->how_to_get_token = "copy it";
        plan::LaunchPlan plan;
        plan.node_name = "h0";
        plan.rendezvous.node_names = {"h0", "localhost", "127.0.0.5"};
        AccessCallbacks callbacks;
        callbacks.pass_on = [this](PeerId peer, const wire::Message& message) {
            nodes_.at(peer).passed_on.push_back(message);
        };
        callbacks.send = [this](PeerId peer, const wire::Message& message) {
            nodes_.at(peer).received.push_back(message);
        };
        callbacks.refuse = [this](PeerId peer, const std::string& /*address*/, const std::string& fault) {
            nodes_.at(peer).fault = fault;
        };
        callbacks.coordinates = [this] {
            return coordinates;
        };
        callbacks.key_changed = [this] {
            ++key_changes;
        };
        access.emplace(loop, plan, keys, std::move(callbacks));
    }

    Node& arrive(KeyKind kind, const std::string& address = "127.0.0.9") {
        const PeerId id{static_cast<std::uint32_t>(nodes_.size() + 1)};
        access->on_session(id, address, kind);
        return nodes_[id] = {id};
    }
    static wire::Message hello_of(const std::string& name) {
        wire::Hello hello;
        hello.node.name = name;
        return hello;
    }
    // Lets a node greet, and welcomes it. `known` is what the node has been told in an earlier round.
    Node& join(KeyKind kind, const std::string& name = "h1", const std::optional<JobKey>& known = std::nullopt) {
        Node& node = arrive(kind, "127.0.0.2");
        if (known) {
            access->on_message(node.id, *known);
        }
        access->on_message(node.id, hello_of(name));
        EXPECT_THAT(node.passed_on, ElementsAre(hello_of(name)));
        EXPECT_TRUE(access->before_sending(node.id, wire::Welcome{}));
        return node;
    }
    Node& begin_with(KeyKind kind) {
        Node& member = join(kind);
        EXPECT_TRUE(access->before_sending(member.id, wire::Assignment{}));
        return member;
    }
    // Lets a node come by a meeting, and waits until it has been admitted or refused.
    Node& ask_for_place(const std::string& name, const std::string& address) {
        Node& node = arrive(KeyKind::kMeeting, address);
        access->on_message(node.id, hello_of(name));
        EXPECT_TRUE(net::test::run_until(loop, [&node] { return node.fault || !node.passed_on.empty(); }));
        return node;
    }
    static void expect_refusal(const Node& node) {
        EXPECT_THAT(node.passed_on, IsEmpty());
        ASSERT_EQ(node.received.size(), 1U);
        const auto& refusal = std::get<KeyRefused>(node.received.front());
        EXPECT_THAT(refusal.remedy, HasSubstr("copy it"));
        EXPECT_FALSE(refusal.may_retry);
        EXPECT_THAT(node.fault.value_or(""), HasSubstr("copy it"));
    }
    // The session is ended, but neither end reports a refusal.
    static void expect_retry(const Node& node) {
        EXPECT_THAT(node.passed_on, IsEmpty());
        EXPECT_THAT(node.received, ElementsAre(wire::Message(KeyRefused{"copy it", true})));
        EXPECT_EQ(node.fault, "");
    }
    static wire::Message key(const std::string& text, Joining joining) {
        return JobKey{text, joining};
    }

    net::Loop loop;
    std::shared_ptr<net::Keys> keys = net::test::keys_with();
    std::optional<JobAccess> access;
    bool coordinates = true;
    int key_changes = 0;

private:
    std::map<PeerId, Node> nodes_;
};

TEST_F(AccessToAJob, OnlyAWelcomedNodeGetsTheKey) {
    const Node& unwelcome = arrive(KeyKind::kMeeting);
    access->on_message(unwelcome.id, hello_of("h2"));
    const Node& member = begin_with(KeyKind::kMeeting);
    EXPECT_THAT(member.received, ElementsAre(key("first", Joining::kGathering), key("first", Joining::kByPlace)));
    EXPECT_THAT(unwelcome.received, IsEmpty());
    EXPECT_THAT(join(KeyKind::kJob, "h3").received, ElementsAre(key("first", Joining::kByPlace)));
    EXPECT_EQ(member.received.size(), 2U) << "a later node costs the others no message";
    EXPECT_FALSE(keys->needs_token);
    EXPECT_EQ(key_changes, 0);
}

TEST_F(AccessToAJob, AFirstRoundWithOneTokenClosesTheJob) {
    EXPECT_EQ(begin_with(KeyKind::kToken).received.back(), key("first", Joining::kByToken));
    EXPECT_TRUE(keys->needs_token);
}

TEST_F(AccessToAJob, TheKeyChangesIfAGuestHasLeftBeforeTheFirstRound) {
    const Node& guest = join(KeyKind::kMeeting, "guest");
    access->on_session_ended(guest.id);
    const Node& member = begin_with(KeyKind::kToken);
    EXPECT_NE(keys->job_key, "first");
    EXPECT_EQ(member.received.back(), key(keys->job_key, Joining::kByToken));
    EXPECT_THAT(guest.received, ElementsAre(key("first", Joining::kGathering)));
    access->on_round();
    EXPECT_EQ(key_changes, 1);
}

TEST_F(AccessToAJob, ANodeTakesTheKeyOfItsCoordinatorAndBringsItToTheNextOneAfterARound) {
    EXPECT_TRUE(access->take_from_coordinator(key("given", Joining::kGathering)));
    EXPECT_EQ(keys->job_key, "given");
    EXPECT_EQ(access->key_for_coordinator(), std::nullopt);
    EXPECT_TRUE(access->take_from_coordinator(key("given", Joining::kByToken)));
    EXPECT_EQ(access->key_for_coordinator(), (JobKey{"given", Joining::kByToken}));
    EXPECT_TRUE(keys->needs_token);
    EXPECT_EQ(key_changes, 1);
    EXPECT_FALSE(access->take_from_coordinator(wire::Assignment{}));
}

TEST_F(AccessToAJob, AReplacedCoordinatorTakesOverTheKeyOfTheRunningJob) {
    const Node& newcomer = join(KeyKind::kMeeting, "new");
    const Node& member = join(KeyKind::kMeeting, "h1", JobKey{"running", Joining::kByPlace});
    EXPECT_EQ(keys->job_key, "running");
    EXPECT_EQ(key_changes, 1);
    EXPECT_THAT(member.received, ElementsAre(key("running", Joining::kByPlace)));
    EXPECT_EQ(newcomer.received.back(), member.received.back());
}

TEST_F(AccessToAJob, AGuestOfAReplacedCoordinatorNeverLearnsTheKeyOfAJobWithOneToken) {
    const Node& guest = join(KeyKind::kMeeting, "guest");
    join(KeyKind::kToken, "h1", JobKey{"running", Joining::kByToken});
    EXPECT_EQ(keys->job_key, "running");
    EXPECT_FALSE(access->before_sending(guest.id, wire::Assignment{}));
    EXPECT_THAT(guest.received, ElementsAre(key("first", Joining::kGathering), wire::Message(KeyRefused{"copy it"})));
}

TEST_F(AccessToAJob, AGuestCannotChooseTheKeyOfAJobWithOneToken) {
    join(KeyKind::kMeeting, "guest", JobKey{"the guest's", Joining::kByPlace});
    join(KeyKind::kToken, "h1", JobKey{"running", Joining::kByToken});
    EXPECT_TRUE(keys->needs_token);
    EXPECT_EQ(keys->job_key, "running");
}

TEST_F(AccessToAJob, AMeetingSendsNoCommandBeforeItsWelcome) {
    const Node& guest = arrive(KeyKind::kMeeting);
    const Node& owner = arrive(KeyKind::kToken);
    access->on_message(guest.id, wire::ControlChunk{});
    access->on_message(owner.id, wire::ControlChunk{});
    EXPECT_THAT(guest.passed_on, IsEmpty());
    EXPECT_EQ(owner.passed_on.size(), 1U);
}

TEST_F(AccessToAJob, NoNodeChangesTheKeyOfAJobThatHasBegun) {
    begin_with(KeyKind::kMeeting);
    const Node& node = join(KeyKind::kJob, "h2", JobKey{"another", Joining::kByToken});
    EXPECT_THAT(node.received, ElementsAre(key("first", Joining::kByPlace)));
    EXPECT_EQ(keys->job_key, "first");
}

TEST_F(AccessToAJob, ASessionThatWasNotWelcomedLosesItsRightsWithTheFirstRound) {
    const Node& speaker = arrive(KeyKind::kMeeting);
    const Node& listener = arrive(KeyKind::kMeeting);
    begin_with(KeyKind::kMeeting);
    access->on_message(speaker.id, wire::Leaving{});
    expect_retry(speaker);
    EXPECT_FALSE(access->before_sending(listener.id, wire::Welcome{}));
    EXPECT_FALSE(access->before_sending(listener.id, wire::Redirect{})) << "the session has ended";
    expect_refusal(listener);
}

TEST_F(AccessToAJob, AJobWithOneTokenHasNoPlaceForALostMemberWithoutIt) {
    access->on_session_ended(begin_with(KeyKind::kToken).id);
    expect_refusal(ask_for_place("h1", "127.0.0.2"));
}

TEST_F(AccessToAJob, AReplacementWaitsUntilTheMemberIsLost) {
    const Node& member = begin_with(KeyKind::kMeeting);
    expect_retry(ask_for_place("h1", "127.0.0.2"));
    access->on_session_ended(member.id);
    const Node& replacement = ask_for_place("h1", "127.0.0.2");
    EXPECT_THAT(replacement.passed_on, ElementsAre(hello_of("h1")));
    EXPECT_TRUE(access->before_sending(replacement.id, wire::Welcome{}));
    EXPECT_THAT(replacement.received, ElementsAre(key("first", Joining::kByPlace)));
}

TEST_F(AccessToAJob, AListedNameMustResolveToTheNodesAddress) {
    begin_with(KeyKind::kMeeting);
    EXPECT_THAT(ask_for_place("localhost", "127.0.0.1").passed_on, ElementsAre(hello_of("localhost")));
    EXPECT_THAT(ask_for_place("127.0.0.5", "127.0.0.5").passed_on, ElementsAre(hello_of("127.0.0.5")));
    expect_refusal(ask_for_place("127.0.0.5", "127.0.0.6"));
    expect_refusal(ask_for_place("127.0.0.6", "127.0.0.6"));
}

TEST_F(AccessToAJob, ASessionMayAskForAPlaceOnlyOnce) {
    begin_with(KeyKind::kMeeting);
    const Node& node = arrive(KeyKind::kMeeting, "127.0.0.5");
    access->on_message(node.id, hello_of("127.0.0.5"));
    access->on_message(node.id, hello_of("127.0.0.5"));
    net::test::run_for(loop, 5ms);
    expect_refusal(node);
}

TEST_F(AccessToAJob, TheResolverMayAnswerAfterTheEnd) {
    begin_with(KeyKind::kMeeting);
    const Node& node = arrive(KeyKind::kMeeting, "127.0.0.5");
    access->on_message(node.id, hello_of("127.0.0.5"));
    access.reset();
    net::test::run_for(loop, 5ms);
    EXPECT_THAT(node.passed_on, IsEmpty());
}

TEST_F(AccessToAJob, ANodeThatDoesNotCoordinateOnlyTellsAGuestWhereToAsk) {
    coordinates = false;
    EXPECT_TRUE(access->take_from_coordinator(key("given", Joining::kByPlace)));
    const Node& node = ask_for_place("h1", "127.0.0.2");
    EXPECT_THAT(node.passed_on, ElementsAre(wire::Message(wire::Seek{})));
    EXPECT_TRUE(access->before_sending(node.id, wire::Redirect{}));
    const Node& voter = arrive(KeyKind::kMeeting);
    access->on_message(voter.id, wire::VoteRequest{});
    expect_retry(voter);
}

}  // namespace
}  // namespace ddl::run
