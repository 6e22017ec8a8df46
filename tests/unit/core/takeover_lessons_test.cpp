// What the simulation has taught: one short test for each fault that a random history has shown.
#include <gmock/gmock.h>

#include "core/election/voter_election.hpp"
#include "core/election/voter_mandate.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;
using ::testing::Not;

wire::Contact voter(int node) {
    const std::string name = "n" + std::to_string(node);
    return {name, "process of " + name, CoordinatorHarness::address(node), 29400};
}

// Round 1 had the voters n9 (its coordinator, now lost) and the given ones.
wire::RoundConfig round_of(const std::vector<int>& nodes) {
    wire::RoundConfig round{{0, 1}, {voter(9)}, static_cast<int>(nodes.size()) + 1};
    for (const int node : nodes) {
        round.voters.push_back(voter(node));
    }
    return round;
}

CoordinatorSettings settings_for(int max_nodes) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.min_nodes = 1;
    settings.terms.max_nodes = max_nodes;
    settings.terms.lease = seconds(5);
    settings.terms.takeover = true;
    settings.self = voter(0);
    return settings;
}

// n0 coordinates, and hears of round 1 by those who were in it.
class After : public CoordinatorHarness {
public:
    explicit After(const CoordinatorSettings& settings) : CoordinatorHarness(settings) {
    }
    After(const CoordinatorSettings& settings, const Predecessor& former,
          const std::optional<Claim>& elsewhere = std::nullopt)
        : CoordinatorHarness(settings, std::make_unique<VoterMandate>(settings.terms.lease, settings.self.incarnation,
                                                                      2, former, elsewhere)) {
    }

    std::string comes(int node, const wire::RoundConfig& config, Term promised = 0, int group_rank = -1) {
        arrive(node);
        wire::Hello greeting = hello(node);
        greeting.node.hub_port = 1;
        greeting.config = config;
        greeting.promised = promised;
        greeting.last = config.generation;
        greeting.last_group_rank = group_rank;
        const std::string welcome = say(node, greeting);
        here_.push_back(node);
        return welcome + " / " + say(node, wire::Ready{config.generation, port(node), {}, {}});
    }
    // A node of an earlier round, with an agent that knows nothing of it.
    void returns(int node, const std::string& address, const std::string& name = "") {
        step(PeerArrived{id(node), address});
        wire::Hello greeting = hello(node);
        greeting.node.name = name.empty() ? greeting.node.name : name;
        greeting.node.incarnation += " anew";
        greeting.node.hub_port = 1;
        here_.push_back(node);
        say(node, greeting);
        say(node, ready(node));
    }
    // Everybody who has come beats; all that is said meanwhile.
    std::string pass(Duration time) {
        std::string text;
        for (const Instant end = now() + time; now() < end;) {
            advance(std::chrono::milliseconds(250));
            for (const int node : here_) {
                text += say(node, wire::Beat{++beats_}) + ", ";
            }
            text += this->text(TimePassed{}) + ", ";
        }
        return text;
    }

private:
    std::vector<int> here_;
    std::uint64_t beats_ = 0;
};

After elected(const std::vector<wire::RoundConfig>& last, int max_nodes, const std::string& handed_over_by = "") {
    return {settings_for(max_nodes), {last, !handed_over_by.empty(), {handed_over_by}}};
}

After elected(const wire::RoundConfig& last, int max_nodes, const std::string& handed_over_by = "") {
    return elected(std::vector{last}, max_nodes, handed_over_by);
}

// It would find the hole taken away, and the ranks of all survivors moved.
TEST(Lessons, AfterAHandoverTheSparesComeToo) {
    const wire::RoundConfig last = round_of({0, 1});
    for (const int agents : {2, 3}) {
        After coordinator(settings_for(3), {{last}, true, {last.voters.front().incarnation}, agents});
        coordinator.comes(0, last, 0, 1);
        const std::string second = coordinator.comes(1, last, 0, 2);
        EXPECT_EQ(second.find("assignment") != std::string::npos, agents == 2) << second;
        EXPECT_EQ(coordinator.pass(std::chrono::milliseconds(500)).find("assignment") != std::string::npos, agents == 3)
            << "but not for long";
    }
}

TEST(Lessons, ASpareDoesNotStandForASurvivorWhoseLeaseMayRun) {
    const wire::RoundConfig last = round_of({0, 1, 2, 3});
    After coordinator = elected(last, 5);
    coordinator.comes(0, last, 0, 1);
    coordinator.comes(1, last, 0, 2);
    coordinator.comes(2, last, 0, 3);
    EXPECT_THAT(coordinator.comes(4, {}), Not(HasSubstr("propose"))) << "four are here, but n3 may still run";
    EXPECT_THAT(coordinator.pass(std::chrono::milliseconds(4500)), Not(HasSubstr("propose")));
    EXPECT_THAT(coordinator.pass(seconds(1)), HasSubstr("propose")) << "its lease is over by now";
}

TEST(Lessons, WhoWasInAnEarlierRoundIsNoSurvivorOfTheLast) {
    wire::RoundConfig last = round_of({0, 1, 2});
    last.generation = {2, 7};
    After coordinator = elected(last, 5);
    wire::RoundConfig as_late = round_of({3});  // of a coordinator that was replaced
    as_late.generation = {0, 7};
    coordinator.comes(3, as_late, 0, 1);
    coordinator.comes(0, last, 0, 1);
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), Not(HasSubstr("propose"))) << "n2 may still run";
    EXPECT_THAT(coordinator.comes(2, last, 0, 3), HasSubstr("propose"));
}

TEST(Lessons, AFormerCoordinatorThatLivesStandsForNoSurvivor) {
    const wire::RoundConfig last = round_of({0, 1});
    After coordinator = elected(last, 5);
    coordinator.comes(9, last, 0, 0);
    EXPECT_THAT(coordinator.comes(0, last, 0, 1), Not(HasSubstr("propose"))) << "n1 may still run";
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), HasSubstr("propose"));
}

TEST(Lessons, AnElectedCoordinatorNeedsNoVotersOfAFormerJob) {
    wire::RoundConfig former = round_of({3, 5, 6});
    former.generation = {0, 7};
    const wire::RoundConfig last = round_of({0, 1});
    After coordinator = elected(last, 5);
    coordinator.comes(3, former, 0, 1);
    coordinator.comes(0, last, 0, 1);
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), HasSubstr("propose"));
}

// The endpoint's owner had forgotten the job and begun another, whose nodes came to the one that goes on.
TEST(Lessons, AJobBegunBesideBringsNoSurvivors) {
    wire::RoundConfig last = round_of({0, 1, 2, 3});
    last.generation = {2, 5};
    wire::RoundConfig beside = round_of({4, 5});
    beside.voters.front() = voter(8);
    for (const Generation generation : {Generation{0, 1}, Generation{2, 5}, Generation{2, 9}}) {
        beside.generation = generation;
        After coordinator = elected(last, 5);
        std::string text = coordinator.comes(4, beside, 0, 1) + coordinator.comes(5, beside, 0, 2);
        for (const int node : {0, 1, 2}) {
            text += coordinator.comes(node, last, 0, node + 1);
        }
        EXPECT_THAT(text, Not(HasSubstr("propose"))) << "n3 may still run; beside was round " << generation.number();
        EXPECT_THAT(coordinator.pass(seconds(6)), HasSubstr("propose"));
    }
}

TEST(Lessons, ACoordinatorWaitsForItsOwnWorkersToo) {
    wire::RoundConfig last = round_of({1, 2});
    last.voters.front() = voter(0);  // it had the office before, lost it, and was elected again
    After coordinator = elected(last, 3);
    coordinator.arrive(0);
    for (const int node : {1, 2, 3}) {
        EXPECT_THAT(coordinator.comes(node, last, 0, node), Not(HasSubstr("propose"))) << "its own agent ends workers";
    }
    EXPECT_THAT(coordinator.comes(0, last, 0, 0), HasSubstr("propose"));
}

// n2 died together with the coordinator: its host says that nobody listens there any more.
TEST(Lessons, NobodyWaitsForAVoterWhosePortIsClosed) {
    const wire::RoundConfig last = round_of({0, 1, 2, 3});
    After coordinator = elected(last, 5);
    coordinator.comes(0, last, 0, 1);
    coordinator.comes(1, last, 0, 2);
    coordinator.comes(3, last, 0, 4);
    EXPECT_EQ(coordinator.text(VoterEnded{voter(9).incarnation}), "-")
        << "the former coordinator is expected by nobody";
    EXPECT_EQ(coordinator.text(VoterEnded{"endpoint h9:29400"}), "-");
    EXPECT_THAT(coordinator.text(VoterEnded{voter(2).incarnation}), HasSubstr("propose"));
}

// n3 had died, and the coordinator while the voters agreed to a round without it.
TEST(Lessons, NobodyWaitsForWhoHadDiedBeforeTheCoordinator) {
    const wire::RoundConfig last = round_of({0, 1, 2, 3});
    wire::RoundConfig next = round_of({0, 1, 2});
    next.generation = {0, 2};
    After coordinator = elected({last, next}, 5);
    for (const int node : {0, 1, 2}) {
        EXPECT_THAT(coordinator.comes(node, last, 0, node + 1), Not(HasSubstr("propose"))) << "n3 may still run";
    }
    EXPECT_THAT(coordinator.text(VoterEnded{voter(3).incarnation}), HasSubstr("propose"));
}

// They agreed to a round with n3 in place of n2, which may have begun.
TEST(Lessons, WhoDiedBeforeTheCoordinatorDoesNotStandForItsReplacement) {
    const wire::RoundConfig last = round_of({0, 1, 4, 2});
    wire::RoundConfig next = round_of({0, 1, 4, 3});
    next.generation = {0, 2};
    After coordinator = elected({last, next}, 5);
    coordinator.comes(0, last, 0, 1);
    coordinator.comes(1, last, 0, 2);
    coordinator.comes(4, last, 0, 3);
    EXPECT_THAT(coordinator.text(VoterEnded{voter(2).incarnation}), Not(HasSubstr("propose"))) << "n3 may run";
    EXPECT_THAT(coordinator.text(VoterEnded{voter(3).incarnation}), HasSubstr("propose"));
}

// The coordinator died while it told the nodes of the next round: n0 has begun it, n1 and n2 have not.
TEST(Lessons, WhoWasToBeInTheLastRoundAndIsHereDoesNotRunIt) {
    const wire::RoundConfig last = round_of({0, 1, 2, 3});
    wire::RoundConfig next = round_of({0, 1, 2});
    next.generation = {0, 2};
    After coordinator = elected({last, next}, 5);
    coordinator.comes(0, next, 0, 1);
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), Not(HasSubstr("propose"))) << "n2 may run it";
    EXPECT_THAT(coordinator.comes(2, last, 0, 3), HasSubstr("propose"));
}

TEST(Lessons, WhoComesAfterAllStandsForItselfAlone) {
    const wire::RoundConfig last = round_of({0, 1, 2});
    After coordinator = elected(last, 5);
    coordinator.comes(0, last, 0, 1);
    coordinator.step(VoterEnded{voter(1).incarnation});
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), Not(HasSubstr("propose"))) << "n2 may still run";
}

// An election found no restart left; the others are on their way to whom it has elected.
TEST(Lessons, TheOthersAreToldOfAnEndThatCameBeforeThem) {
    const wire::RoundConfig last = round_of({0, 1, 2});
    CoordinatorSettings settings = settings_for(5);
    settings.terms.max_restarts = 0;
    settings.restart_grace = seconds(2);
    const std::string over = "job_over 65";
    After coordinator(settings, {{last}});
    EXPECT_THAT(coordinator.comes(0, last, 0, 1), HasSubstr("0:" + over));
    EXPECT_EQ(coordinator.gone(0), "-") << "its agent leaves, but nobody else knows";
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), HasSubstr("1:" + over));
    EXPECT_EQ(coordinator.gone(1), "-");
    After alone(settings, {{last}});
    for (const int node : {0, 1}) {
        alone.comes(node, last, 0, node + 1);
        alone.gone(node);
    }
    coordinator.comes(2, last, 0, 3);
    EXPECT_EQ(coordinator.gone(2), "ended") << "all have heard it";
    EXPECT_EQ(alone.text(VoterEnded{voter(2).incarnation}), "ended") << "the last one died, too";
}

TEST(Lessons, WhoWasElectedMayHearOfTheEndByAnother) {
    const wire::RoundConfig last = round_of({0, 1});
    CoordinatorSettings settings = settings_for(5);
    settings.terms.max_restarts = 0;
    After coordinator(settings, {{last}});
    coordinator.arrive(0);
    EXPECT_THAT(coordinator.comes(1, last, 0, 2), HasSubstr("0:job_over 65, 1:job_over 65"));
    coordinator.gone(0);
    EXPECT_EQ(coordinator.gone(1), "ended");
}

TEST(Lessons, AnEndIsNotKeptForThoseWhoDoNotCome) {
    const wire::RoundConfig last = round_of({0, 1});
    CoordinatorSettings settings = settings_for(5);
    settings.terms.max_restarts = 0;
    After coordinator(settings, {{last}});
    coordinator.comes(0, last, 0, 1);
    coordinator.gone(0);
    const Instant over = coordinator.now();
    std::string text;
    while (text.find("ended") == std::string::npos && coordinator.now() < over + seconds(60)) {
        text = coordinator.time();
    }
    EXPECT_LE(coordinator.now(), over + seconds(2));
}

TEST(Lessons, AShortRejoinTimeoutDoesNotCutTheWaitForASurvivor) {
    const wire::RoundConfig last = round_of({0, 1, 2, 3});
    CoordinatorSettings settings = settings_for(5);
    settings.terms.rejoin_timeout = seconds(1);
    After coordinator(settings, {{last}});
    for (const int node : {0, 1, 2}) {
        coordinator.comes(node, last, 0, node + 1);
    }
    EXPECT_THAT(coordinator.pass(std::chrono::milliseconds(4500)), Not(HasSubstr("propose")));
    EXPECT_THAT(coordinator.pass(seconds(1)), HasSubstr("propose"));
}

TEST(Lessons, ACoordinatorsOwnBallotLearnsOfARoundThatItsNodeIsNotReadyFor) {
    const wire::RoundConfig last = round_of({0, 1});
    After coordinator = elected(last, 3);
    coordinator.arrive(0);
    coordinator.comes(1, last, 0, 2);
    coordinator.pass(seconds(6));
    coordinator.say(1, wire::Accepted{{2, 2}, true, 2});
    EXPECT_TRUE(coordinator.sent<wire::Propose>(0).agreed);
}

TEST(Lessons, AllSurvivorsGoOnAtOnce) {
    const wire::RoundConfig last = round_of({0, 1, 2});
    After coordinator = elected(last, 5);
    coordinator.comes(0, last, 0, 1);
    coordinator.comes(1, last, 0, 2);
    EXPECT_THAT(coordinator.comes(2, last, 0, 3), HasSubstr("propose"));
}

TEST(Lessons, TheVoteOfACoordinatorThatRetiredCounts) {
    const wire::RoundConfig last = round_of({0});
    After lost = elected(last, 2);
    EXPECT_THAT(lost.comes(0, last, 0, 1), Not(HasSubstr("assignment"))) << "one of two voters";
    After retired = elected(last, 2, voter(9).incarnation);
    EXPECT_THAT(retired.comes(0, last, 0, 1), HasSubstr("assignment"));
}

// The successor is the only one that is left of round 1. The owner of the endpoint was known to all by the endpoint's
// name, not by an address.
TEST(Lessons, WhenEveryHostIsBackNobodyIsLeftToGoOnElsewhere) {
    wire::RoundConfig last = round_of({0, 1});
    last.voters.front().address = "h9";
    After coordinator = elected(last, 3);
    coordinator.comes(0, last, 0, 1);
    coordinator.returns(9, CoordinatorHarness::address(9));
    EXPECT_THAT(coordinator.pass(seconds(6)), Not(HasSubstr("assignment"))) << "n1 may live";
    coordinator.returns(1, CoordinatorHarness::address(5));
    EXPECT_THAT(coordinator.pass(seconds(6)), HasSubstr("assignment"));
}

TEST(Lessons, VotersThatWereReplacedStaySoWhenANodeGoesAgain) {
    const wire::RoundConfig last = round_of({0, 1});
    After coordinator = elected(last, 3);
    coordinator.comes(0, last, 0, 1);
    coordinator.returns(9, CoordinatorHarness::address(9));
    coordinator.returns(1, CoordinatorHarness::address(1));
    coordinator.gone(9);
    EXPECT_THAT(coordinator.pass(seconds(6)), HasSubstr("assignment"));
}

// A spare that took over later is no voter of the last round that is known here. It may be suspended, and go on.
TEST(Lessons, WhoeverWasElectedLastMustBeBackToo) {
    const wire::RoundConfig last = round_of({0, 1});
    for (const int elected_last : {1, 5}) {
        After coordinator(settings_for(3), {{last}}, Claim{voter(elected_last), 1});
        coordinator.comes(0, last, 0, 1);
        for (const int node : {9, 1}) {
            coordinator.returns(node, CoordinatorHarness::address(node));
        }
        EXPECT_EQ(coordinator.pass(seconds(6)).find("assignment") != std::string::npos, elected_last == 1);
    }
}

TEST(Lessons, OfNodesWithOneNameTheAddressTellsWhoIsBack) {
    for (const int returned : {1, 2}) {
        wire::RoundConfig last = round_of({0, 1});
        last.voters[0].name = last.voters[2].name = "localhost";
        After coordinator = elected(last, 3);
        coordinator.comes(0, last, 0, 1);
        for (const int node : {9, returned}) {
            coordinator.returns(node, CoordinatorHarness::address(node), "localhost");
        }
        EXPECT_EQ(coordinator.pass(seconds(6)).find("assignment") != std::string::npos, returned == 1);
    }
}

// An owner of the endpoint that has forgotten everything: n0 has n9's address, and stands for its vote.
After owner(int max_nodes) {
    CoordinatorSettings settings = settings_for(max_nodes);
    settings.self.address = voter(9).address;
    return After(settings);
}

TEST(Lessons, AnOwnerAsksNobodyBeforeEnoughVotersAreHere) {
    const wire::RoundConfig last = round_of({1, 2, 3, 4});
    After coordinator = owner(5);
    coordinator.comes(0, {});
    coordinator.comes(1, last, 0, 1);
    EXPECT_THAT(coordinator.pass(seconds(50)), Not(HasSubstr("request"))) << "it and n1 are two of five";
}

TEST(Lessons, AnOwnerListensBeforeItGoesOnBelowMax) {
    const wire::RoundConfig last = round_of({1, 2});
    After coordinator = owner(5);
    coordinator.comes(0, {});
    coordinator.comes(1, last, 0, 1);
    EXPECT_THAT(coordinator.comes(2, last, 0, 2), Not(HasSubstr("request"))) << "its job may go on elsewhere";
    const std::string text = coordinator.pass(seconds(6));
    EXPECT_THAT(text, HasSubstr("1:request 1, 2:request 1"));
    EXPECT_THAT(text, Not(HasSubstr("propose"))) << "it is not elected yet";
    EXPECT_EQ(coordinator.say(1, wire::Vote{1, false, true}), "1:propose 1000002, 2:propose 1000002");
}

TEST(Lessons, AnOwnerDoesNotStandForAVoteThatMayHaveElectedAnother) {
    const wire::RoundConfig last = round_of({1, 2});
    for (const Term promised : {0U, 2U}) {
        After coordinator = owner(5);
        coordinator.comes(0, {});
        coordinator.comes(1, last, promised, 1);
        const std::string text = coordinator.pass(seconds(9));
        EXPECT_EQ(text.find("request") != std::string::npos, promised == 0) << text;
    }
}

TEST(Lessons, ALeavingNodesWorkersDieWithItsSession) {
    LeasedAgent agent;
    agent.run_with_lease();
    EXPECT_THAT(agent.text(SignalCame{SIGTERM}), HasSubstr("TERM to 0+1"));
    EXPECT_EQ(agent.text(SessionDown{"reset"}), "KILL to 0+1") << "the others begin without waiting for them";
}

// The switch has worked, and the next coordinator has been named.
TEST(Lessons, ACoordinatorThatWasReplacedIsNotLost) {
    AgentHarness agent;
    agent.wait();
    EXPECT_EQ(agent.text(SessionDown{"node n1 coordinates now", true}), "close");
}

TEST(Lessons, ASpareThatIsLeftAloneKnowsWhatIsLeftOfTheBudget) {
    AgentHarness spare;
    spare.wait();
    EXPECT_EQ(spare.hear(wire::Propose{round_of({1}), {}, true, 2, {seconds(9)}}), "-");
    spare.step(SessionDown{"reset"});
    spare.advance(seconds(1));
    spare.step(SessionUp{"10.0.0.2"});
    EXPECT_EQ(spare.last_message<wire::Hello>().restart_count, 2);
    EXPECT_EQ(spare.last_message<wire::Hello>().restart_ages, std::vector<Duration>{seconds(10)});
}

TEST(Lessons, AnOwnerWithoutTakeoverWaitsForSurvivorsToo) {
    CoordinatorSettings settings = settings_for(3);
    settings.terms.takeover = false;
    After coordinator(settings);
    const wire::RoundConfig last{{0, 2}, {}, 3};
    coordinator.comes(0, {});
    coordinator.comes(1, last, 0, 1);
    EXPECT_THAT(coordinator.comes(3, {}), Not(HasSubstr("assignment"))) << "three are here, but n2 may still run";
    EXPECT_THAT(coordinator.pass(std::chrono::milliseconds(4500)), Not(HasSubstr("assignment")));
    EXPECT_THAT(coordinator.pass(seconds(1)), HasSubstr("assignment")) << "its lease is over by now";
}

// It had begun a job of its own, ended that when it heard of the one that runs, and cannot reach that one.
TEST(Lessons, AnOwnerThatGaveWayDoesNotGoOnBeside) {
    wire::RoundConfig own = round_of({});
    own.voters = {voter(0)};
    for (const bool gave_way : {false, true}) {
        After coordinator(settings_for(5), {}, Claim{voter(1), 1, gave_way});
        coordinator.comes(0, own, 0, 0);
        const std::string text = coordinator.pass(seconds(40));
        EXPECT_EQ(text.find("assignment") != std::string::npos, !gave_way) << text;
    }
}

TEST(Lessons, AnOwnerThatHasBegunAnewIsToldOfTheRestLater) {
    CoordinatorSettings settings = settings_for(3);
    settings.terms.takeover = false;
    settings.terms.last_call_timeout = seconds(1);
    After coordinator(settings);
    coordinator.comes(0, {});
    EXPECT_THAT(coordinator.pass(seconds(4)), HasSubstr("assignment"));
    coordinator.arrive(1);
    wire::Hello survivor = coordinator.hello(1);
    survivor.last = {0, 7};
    survivor.restart_count = 2;
    survivor.accepted = {round_of({1})};  // it had agreed to that one, which nobody opened
    survivor.accepted.back().generation = {0, 9};
    coordinator.say(1, survivor);
    coordinator.say(1, wire::Ready{{0, 7}, CoordinatorHarness::port(1), {}, {}});
    coordinator.pass(seconds(2));
    coordinator.say(0, wire::Ready{{0, 1}, CoordinatorHarness::port(0), {}, {}});
    EXPECT_EQ(coordinator.sent<wire::Assignment>(0).restart_count, 2);
    EXPECT_EQ(coordinator.sent<wire::Assignment>(0).generation.counter, 10U) << "else it would be refused";
}

TEST(Lessons, WhoWasLeavingWhenItWasElectedHasNotFailed) {
    const wire::RoundConfig last = round_of({0, 1, 2});
    After coordinator = elected(last, 5);
    coordinator.arrive(0);
    coordinator.comes(7, {});  // a spare, which has no vote
    EXPECT_THAT(coordinator.text(PeerGone{PeerId::kLocal, "its agent has finished"}), HasSubstr("job_over 66"));
}

TEST(Lessons, NothingIsSaidBeforeHello) {
    AgentHarness agent;
    agent.run();
    agent.step(SessionDown{"reset"});
    agent.step(SessionUp{"10.0.0.2"});
    EXPECT_THAT(agent.text(SignalCame{SIGTERM}), Not(HasSubstr("leaving"))) << "its workers are still ending";
}

TEST(Lessons, OnlyANewcomerIsSentAwayByAWrongPassword) {
    AgentHarness newcomer;
    newcomer.step(JoinForbidden{"user x"});
    EXPECT_EQ(newcomer.last<Finish>().exit_code, 2);
    AgentHarness member;
    member.run();
    EXPECT_EQ(member.text(JoinForbidden{"user x"}), "-");
}

wire::Redirect redirect_to(int leader, Term term, bool opened) {
    const CoordinatorSettings settings = settings_for(5);
    return {settings.terms, term, opened, voter(leader), {}};
}

VoterElection follower_in_term(Term term) {
    VoterElection takeover(settings_for(5).terms, voter(4), {});
    static_cast<void>(takeover.step(wire::Welcome{"job", term, voter(1), true}, Instant{}));
    return takeover;
}

TEST(Lessons, AnOwnerThatHasOpenedNothingTakesNobodyAway) {
    VoterElection takeover = follower_in_term(2);
    const auto told = takeover.step(CallerSaid{PeerId{7}, redirect_to(0, 0, false)}, Instant{});
    ASSERT_EQ(told.size(), 1U);
    EXPECT_TRUE(std::holds_alternative<Reply>(told.front()));
    EXPECT_TRUE(std::holds_alternative<Follow>(
        takeover.step(CallerSaid{PeerId{7}, redirect_to(0, 5, true)}, Instant{}).back()));
}

TEST(Lessons, ALeaderOfAnEarlierTermIsToldOfTheLater) {
    VoterElection takeover = follower_in_term(6);
    const auto effects = takeover.step(CallerSaid{PeerId{7}, redirect_to(2, 2, true)}, Instant{});
    ASSERT_EQ(effects.size(), 1U);
    EXPECT_EQ(std::get<wire::Redirect>(std::get<Reply>(effects[0]).message).leader.name, "n1");
}

// Two jobs that began apart have elected n1 and n3 in the same term; whoever hears of both decides in the same way.
TEST(Lessons, OfTwoLeadersInOneTermOneGoesOn) {
    const auto leader = [](int node) {
        VoterElection takeover(settings_for(5).terms, voter(node), {});
        static_cast<void>(takeover.step(BecameHost{}, Instant{}));
        static_cast<void>(takeover.step(LeadsIn{2, true}, Instant{}));
        return takeover;
    };
    const auto steps_down = [](VoterElection takeover, const wire::Redirect& other) {
        const auto effects = takeover.step(CallSaid{"endpoint", other}, Instant{});
        return !effects.empty() && std::holds_alternative<StepDown>(effects.front());
    };
    EXPECT_TRUE(steps_down(leader(1), redirect_to(3, 2, true)));
    EXPECT_FALSE(steps_down(leader(3), redirect_to(1, 2, true)));
    EXPECT_FALSE(steps_down(leader(1), redirect_to(3, 2, false))) << "it has opened no round";

    VoterElection of_the_first = follower_in_term(2);
    EXPECT_EQ(of_the_first.step(CallerSaid{PeerId{7}, redirect_to(1, 2, true)}, Instant{}).size(), 0U)
        << "its own leader";
    const auto told = of_the_first.step(CallerSaid{PeerId{7}, redirect_to(0, 2, true)}, Instant{});
    ASSERT_EQ(told.size(), 1U) << "n0 must hear of n1, or both go on for ever";
    EXPECT_TRUE(std::holds_alternative<Reply>(told.front()));
    const auto drawn = of_the_first.step(CallerSaid{PeerId{7}, redirect_to(3, 2, true)}, Instant{});
    EXPECT_TRUE(std::any_of(drawn.begin(), drawn.end(),
                            [](const ElectionEffect& effect) { return std::holds_alternative<Follow>(effect); }));
}

// Neither has opened a round yet.
TEST(Lessons, OfTwoThatWaitInOneTermTheOneWithTheLaterRoundGoesOn) {
    const auto leader = [](int node, Generation last) {
        VoterElection takeover(settings_for(5).terms, voter(node), {});
        wire::RoundConfig round = round_of({node});
        round.generation = last;
        static_cast<void>(takeover.step(wire::Welcome{"job", 0, voter(9)}, Instant{}));
        static_cast<void>(takeover.step(LeaderSaid{wire::Propose{round, {}, true, 0, {}}}, Instant{}));
        static_cast<void>(takeover.step(LeaderSaid{wire::Retire{2, voter(node), "why"}}, Instant{}));
        return takeover;
    };
    const auto steps_down = [](VoterElection takeover, int other, Generation last) {
        const wire::Redirect theirs{settings_for(5).terms, 2, false, voter(other), last};
        const auto effects = takeover.step(CallSaid{"endpoint", theirs}, Instant{});
        return !effects.empty() && std::holds_alternative<StepDown>(effects.front());
    };
    EXPECT_TRUE(steps_down(leader(3, {0, 1}), 1, {0, 2}));
    EXPECT_FALSE(steps_down(leader(1, {0, 2}), 3, {0, 1}));
    EXPECT_TRUE(steps_down(leader(1, {0, 1}), 3, {0, 1})) << "the names decide";
    EXPECT_FALSE(steps_down(leader(3, {0, 1}), 1, {0, 1}));
}

TEST(Lessons, WhoAsksTooEarlyIsToldOfTheNextLeader) {
    VoterElection takeover = follower_in_term(2);
    const auto early = takeover.step(CallerSaid{PeerId{7}, wire::Seek{"job", "x"}}, Instant{});
    ASSERT_EQ(early.size(), 1U) << "pointed to the leader that has just ended";
    static_cast<void>(takeover.step(LeaderLost{true}, Instant{}));
    bool told = false;
    for (const ElectionEffect& effect : takeover.step(wire::Welcome{"job", 4, voter(2)}, Instant{})) {
        const auto* reply = std::get_if<Reply>(&effect);
        told = told || (reply != nullptr && std::get<wire::Redirect>(reply->message).leader.name == "n2");
    }
    EXPECT_TRUE(told);
}

bool grants(VoterElection& takeover, const wire::VoteRequest& request) {
    const auto effects = takeover.step(CallerSaid{PeerId{7}, request}, Instant{});
    return !effects.empty() && std::get<wire::Vote>(std::get<Reply>(effects[0]).message).granted;
}

// It listens where a voter did, and has forgotten which rounds that one agreed to.
TEST(Lessons, AProcessThatWasStartedAnewHasNoVoteOfItsForerunner) {
    VoterElection takeover(settings_for(5).terms, voter(4), {});
    EXPECT_FALSE(grants(takeover, {"job", 2, true, {0, 1}, voter(2), "process of n4 before"}));
    EXPECT_TRUE(grants(takeover, {"job", 2, true, {0, 1}, voter(2), voter(4).incarnation}));
}

// The welcome of the coordinator before was on its way when it voted for another.
TEST(Lessons, AVoteBetweenHelloAndWelcomeIsKept) {
    for (const bool trial : {true, false}) {
        VoterElection takeover(settings_for(5).terms, voter(4), {});
        ASSERT_TRUE(grants(takeover, {"job", 2, trial, {0, 1}, voter(2), voter(4).incarnation}));
        const auto effects = takeover.step(wire::Welcome{"job", 0, voter(1)}, Instant{});
        ASSERT_FALSE(effects.empty());
        EXPECT_EQ(std::holds_alternative<Abandon>(effects[0]), !trial) << "else it runs rounds that it cannot agree to";
    }
}

// Real processes have taught this one: the successor died when it had welcomed one of three.
TEST(Lessons, AnIdThatNobodyTypedSeparatesNoVoters) {
    for (const bool typed : {false, true}) {
        wire::JobConfig terms = settings_for(5).terms;
        terms.job_id_typed = typed;
        VoterElection takeover(terms, voter(4), {});
        static_cast<void>(takeover.step(wire::Welcome{"job", 0, voter(1)}, Instant{}));
        static_cast<void>(takeover.step(LeaderLost{true}, Instant{}));
        EXPECT_EQ(grants(takeover, {"another", 2, true, {0, 1}, voter(2), voter(4).incarnation}), !typed);
    }
}

// Who is not among the voters hears of the next leader by one of them.
TEST(Lessons, AVoterPassesOnWhomTheNextLeaderAwaits) {
    VoterElection takeover = follower_in_term(0);
    static_cast<void>(takeover.step(LeaderLost{true}, Instant{}));
    wire::Redirect elected = redirect_to(2, 2, false);
    elected.last = {0, 7};
    Follow follow;
    for (const ElectionEffect& effect : takeover.step(CallSaid{"n2", elected}, Instant{})) {
        follow = std::holds_alternative<Follow>(effect) ? std::get<Follow>(effect) : follow;
    }
    EXPECT_EQ(follow.awaits, (Generation{0, 7}));
    static_cast<void>(takeover.step(wire::Welcome{"job", 2, voter(2)}, Instant{}));
    const auto effects = takeover.step(CallerSaid{PeerId{7}, wire::Seek{"job", "x"}}, Instant{});
    ASSERT_EQ(effects.size(), 1U);
    EXPECT_EQ(std::get<wire::Redirect>(std::get<Reply>(effects[0]).message).last, (Generation{0, 7}));
}

TEST(Lessons, WhoHasJustComeLooksForTheSuccessorOfALeaderThatRetires) {
    VoterElection takeover = follower_in_term(0);
    const auto effects = takeover.step(LeaderSaid{wire::Retire{2, voter(2), "told to stop"}}, Instant{});
    ASSERT_EQ(effects.size(), 1U) << "else it begins another job with the owner of the endpoint that comes back";
    EXPECT_EQ(std::get<Call>(effects.front()).contact.name, "n2");
}

// It was in a round of a job that the endpoint's owner has forgotten, and is a spare of the one that it has begun.
TEST(Lessons, AnOldHandAsksTheNewRoundsVoters) {
    VoterElection takeover(settings_for(5).terms, voter(4), {});
    static_cast<void>(takeover.step(wire::Welcome{"job", 0, voter(0)}, Instant{}));
    wire::RoundConfig old = round_of({4});
    old.generation = {0, 7};
    static_cast<void>(takeover.step(LeaderSaid{wire::Propose{old, {}, true, 0, {}}}, Instant{}));
    static_cast<void>(takeover.step(LeaderSaid{wire::Propose{round_of({1, 2}), {}, true, 0, {}}}, Instant{}));
    std::string called;
    for (const ElectionEffect& effect : takeover.step(LeaderLost{true}, Instant{})) {
        if (const auto* call = std::get_if<Call>(&effect)) {
            called += call->contact.name + " ";
        }
    }
    EXPECT_EQ(called, "n9 n1 n2 ");
}

TEST(Lessons, WhoHasNeverSeenARoundOpensItsFirstWithoutAFormerCoordinator) {
    VoterElection takeover(settings_for(5).terms, voter(0), {voter(1)});
    static_cast<void>(takeover.step(BecameHost{}, Instant{}));
    static_cast<void>(takeover.step(CallUp{"endpoint"}, Instant{}));
    EXPECT_NO_FATAL_FAILURE(static_cast<void>(takeover.step(LeadsIn{0, true}, Instant{})));
}

}  // namespace
}  // namespace ddl::core
