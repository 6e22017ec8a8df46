// Where an election elsewhere (etcd) decides who coordinates: what its outage costs, and what it does not.
#include <gmock/gmock.h>

#include "core/election/service_election.hpp"
#include "core/node.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr Generation kLast{4, 3};

CoordinatorSettings outside() {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.lease = seconds(5);
    settings.terms.max_restarts = 0;
    settings.self = {"n0", "process of n0", "10.0.0.1", 29400};
    settings.terms.backend = "etcd";
    return settings;
}

// The agents n0, n1, … of which n0 coordinates; no restart is allowed.
class OutsideCoordinator : public CoordinatorHarness {
public:
    explicit OutsideCoordinator(const Predecessor& former = {}, const CoordinatorSettings& settings = outside())
        : CoordinatorHarness(settings, std::make_unique<ServiceMandate>(former.rounds.empty() ? 0 : 6, former,
                                                                        Instant{} + seconds(5))) {
    }
    void run_three() {
        for (const int peer : {0, 1, 2}) {
            join(peer);
        }
        agreed(1);
    }
    std::string agreed(std::uint32_t counter, Term term = 0) {
        return text(RoundWritten{{term, counter}, true});
    }
    std::string until(Duration left) {
        return text(MayLeadUntil{now() + left});
    }
    // One of the last round's nodes, after another coordinator.
    std::string survivor(int peer) {
        arrive(peer);
        wire::Hello again = hello(peer);
        again.last = kLast;
        again.last_group_rank = peer;
        say(peer, again);
        wire::Ready is_ready = ready(peer);
        is_ready.ended = kLast;
        return say(peer, is_ready);
    }
};

// ---- the coordinator whose claim is not renewed -----------------------------------------------------------------

TEST(OutsideAuthority, WhoeverLeavesForWantOfALeaseIsNotLost) {
    OutsideCoordinator coordinator;
    coordinator.run_three();
    coordinator.advance(milliseconds(3600));
    EXPECT_THAT(coordinator.gone(1), HasSubstr("0:stop failure, 2:stop failure"));
    coordinator.say(0, OutsideCoordinator::ready(0, 1));
    EXPECT_THAT(coordinator.gone(2), Not(HasSubstr("job_over")));
}

TEST(OutsideAuthority, WhoeverLeavesBeforeThatIs) {
    OutsideCoordinator coordinator;
    coordinator.run_three();
    coordinator.advance(seconds(1));
    coordinator.gone(1);
    coordinator.say(0, OutsideCoordinator::ready(0, 1));
    EXPECT_THAT(coordinator.say(2, OutsideCoordinator::ready(2, 1)), HasSubstr("job_over 65"));
}

TEST(OutsideAuthority, AClaimThatIsRenewedAtTheLastMomentGoesOnWithAll) {
    OutsideCoordinator coordinator;
    coordinator.run_three();
    coordinator.advance(milliseconds(3600));
    coordinator.gone(1);
    coordinator.gone(2);
    coordinator.say(0, OutsideCoordinator::ready(0, 1));
    coordinator.until(seconds(5));
    const auto back = [&coordinator](int peer) {
        coordinator.arrive(peer + 10);
        wire::Hello again = coordinator.hello(peer);
        again.last = {0, 1};
        again.last_group_rank = peer;
        coordinator.say(peer + 10, again);
        return coordinator.say(peer + 10, OutsideCoordinator::ready(peer, 1));
    };
    EXPECT_EQ(back(1), "-") << "MIN, but the third will come";
    EXPECT_EQ(back(2), "agree on 2");
}

TEST(OutsideAuthority, ARoundOpensOnlyWithTimeToRunIt) {
    OutsideCoordinator coordinator;
    for (const int peer : {0, 1, 2}) {
        coordinator.join(peer);
    }
    coordinator.advance(milliseconds(3600));
    EXPECT_EQ(coordinator.agreed(1), "-");
    EXPECT_THAT(coordinator.until(seconds(5)), HasSubstr("0:assignment 1, 1:assignment 1, 2:assignment 1"));
}

// ---- the coordinator after it -----------------------------------------------------------------------------------

Predecessor after(const std::vector<wire::Contact>& former) {
    return {.rounds = {{kLast, former, 3}}, .may_be_alive = true};
}

wire::Contact contact(int peer) {
    const std::string name = "n" + std::to_string(peer);
    return {name, "process of " + name, OutsideCoordinator::address(peer), 29400};
}

TEST(OutsideAuthority, AfterAnOutageAllAreAwaitedAndNobodyIsLost) {
    Predecessor former = after({contact(1)});
    former.is_expected = true;
    OutsideCoordinator coordinator(former);
    coordinator.survivor(0);
    EXPECT_EQ(coordinator.survivor(2), "-");
    EXPECT_EQ(coordinator.survivor(1), "agree on " + std::to_string(Generation{6, 4}.number()));
}

TEST(OutsideAuthority, ACoordinatorThatDoesNotComeBackIsALostNode) {
    OutsideCoordinator coordinator(after({contact(1)}));
    coordinator.survivor(0);
    EXPECT_THAT(coordinator.survivor(2), HasSubstr("job_over 65"));
}

TEST(OutsideAuthority, ACoordinatorThatHandedOverIsNone) {
    Predecessor former = after({contact(1)});
    former.excused = true;
    OutsideCoordinator coordinator(former);
    coordinator.survivor(0);
    EXPECT_THAT(coordinator.survivor(2), HasSubstr("agree on"));
}

TEST(OutsideAuthority, ACoordinatorThatNobodyKnowsIsMissedByNumber) {
    Predecessor former = after({});
    former.is_expected = true;
    OutsideCoordinator all(former);
    all.survivor(0);
    all.survivor(1);
    EXPECT_THAT(all.survivor(2), HasSubstr("agree on"));
    OutsideCoordinator two(after({}));
    two.survivor(0);
    EXPECT_THAT(two.survivor(2), HasSubstr("job_over 65"));
}

// The time that a survivor of three waits for the second, who does not come.
Duration waits_alone(std::optional<Duration> within) {
    Predecessor former = after({contact(1)});
    CoordinatorSettings settings = outside();
    settings.terms.min_nodes = 1;
    settings.terms.max_restarts = 3;
    former.lull = within;
    OutsideCoordinator coordinator(former, settings);
    coordinator.until(seconds(60));
    const Instant began = coordinator.now();
    std::string text = coordinator.survivor(0);
    while (text.find("agree on") == std::string::npos && coordinator.now() < began + seconds(50)) {
        text = coordinator.time();
    }
    return coordinator.now() - began;
}

TEST(OutsideAuthority, SurvivorsAreAwaitedWhileTheyMayRunTheLastRound) {
    EXPECT_EQ(waits_alone({}), seconds(5));
    EXPECT_EQ(waits_alone(milliseconds(200)), milliseconds(200));
}

// ---- an agent that looks for it ---------------------------------------------------------------------------------

TEST(OutsideAuthority, ARunningJobWaitsForTheElectionForEver) {
    AgentHarness agent;
    agent.seek_again();
    for (int i = 0; i < 200; ++i) {
        agent.advance(seconds(1));
        EXPECT_THAT(agent.text(AgentTime{}), Not(HasSubstr("finish")));
        agent.step(SessionRetry{"etcd does not answer", true});
    }
    agent.step(SessionRetry{"connection refused"});
    std::string text;
    const Instant answered = agent.now();
    while (text.find("finish") == std::string::npos && agent.now() < answered + seconds(100)) {
        text = agent.time();
    }
    EXPECT_THAT(text, HasSubstr("finish 65")) << "but not for a coordinator that it names";
}

// ---- the process as a whole -------------------------------------------------------------------------------------

class OutsideNode : public ::testing::Test {
protected:
    OutsideNode() : node({agent_settings(), outside(), {}}, Instant{}) {
        step(PortOpened{4711, true});
    }
    void step(const NodeEvent& event) {
        static_cast<void>(node.step(event, now));
    }
    template <class T>
    std::vector<T> all(const NodeEvent& event) {
        std::vector<T> found;
        for (const NodeEffect& effect : node.step(event, now)) {
            if (const T* one = std::get_if<T>(&effect)) {
                found.push_back(*one);
            }
        }
        return found;
    }
    static wire::Hello hello() {
        wire::Hello result;
        result.terms = outside().terms;
        result.node.name = "n2";
        result.node.incarnation = "process of n2";
        return result;
    }

    Instant now = Instant{} + seconds(1);
    Node node;
    const PeerId peer = static_cast<PeerId>(7);
};

TEST_F(OutsideNode, WhoeverWaitsAtItsPortIsWelcomedOnceItIsElected) {
    step(PortArrived{peer, "10.0.0.3"});
    EXPECT_EQ(all<ToPort>(PortSaid{peer, hello()}).size(), 0U);
    const auto said = all<ToPort>(WonElection{6, "10.0.0.1", std::nullopt, now + seconds(5)});
    ASSERT_FALSE(said.empty());
    EXPECT_EQ(text_of(said.front().message), "welcome");
}

TEST_F(OutsideNode, TellsWhyItCoordinatesNoMoreAndSendsNobodyToItself) {
    step(WonElection{6, "10.0.0.1", std::nullopt, now + seconds(5)});
    step(PortArrived{peer, "10.0.0.3"});
    step(PortSaid{peer, hello()});
    const auto said = all<ToPort>(LeadLost{"etcd is away"});
    ASSERT_EQ(said.size(), 1U);
    EXPECT_EQ(std::get<wire::Retire>(said.front().message).why, "etcd is away");
    const PeerId again = static_cast<PeerId>(8);
    step(PortArrived{again, "10.0.0.3"});
    EXPECT_EQ(all<ToPort>(PortSaid{again, hello()}).size(), 0U);
}

TEST_F(OutsideNode, KeepsTheSessionWithACoordinatorThatEtcdNamesLater) {
    step(FollowLeader{4, contact(1)});
    step(LinkUp{"10.0.0.2"});
    step(LinkSaid{wire::Welcome{"job", 6, contact(1)}});
    EXPECT_EQ(all<Dial>(FollowLeader{6, contact(1)}).size(), 0U);
    EXPECT_EQ(all<Dial>(FollowLeader{8, contact(2)}).size(), 1U) << "which ends the link";
}

}  // namespace
}  // namespace ddl::core
