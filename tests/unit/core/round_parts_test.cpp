// Each part of the coordinator by itself.
#include <gmock/gmock.h>

#include "core/rounds/coordinator.hpp"
#include "unit/core/job_fixture.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr PeerId kN1{1};
constexpr PeerId kN2{2};

std::string last_notice(const Job& job) {
    return std::get<wire::Notice>(std::get<SendTo>(job.effects.at(job.effects.size() - 1)).message).message.line();
}

TEST(Roster, CountsNeitherStrangersNorThoseWhoLeave) {
    Job job = job_of(3);
    job.roster.add(PeerId{9}, "10.0.0.9");
    job.roster.update(kN2, [](PeerState& peer) { peer.leaving = true; });
    EXPECT_EQ(job.roster.counts().present, 2);
    EXPECT_FALSE(job.roster.is_present("n2"));
    EXPECT_EQ(job.roster.find("n2"), kN2);
    EXPECT_EQ(job.roster.remove(kN2).node().name, "n2");
    EXPECT_THAT(job.roster.remote(), ElementsAre(kN1, PeerId{9}));
}

TEST(Leases, EndBeforeTheMandateAndBeforeTheNodeIsLost) {
    Leases leases(5s, second(0));
    leases.on_message(PeerId::kLocal, second(0));
    leases.on_message(kN1, second(0));
    EXPECT_EQ(leases.grant(kN1, std::nullopt, second(0)), 4s);
    EXPECT_EQ(leases.grant(kN1, second(3), second(0)), 2s);
    EXPECT_EQ(leases.grant(kN1, second(3), second(9)), 0s);
    EXPECT_THAT(leases.silent(second(4.9)), IsEmpty());
    EXPECT_THAT(leases.silent(second(5)), ElementsAre(kN1));
    leases.excuse_all(second(5));
    EXPECT_THAT(leases.silent(second(9)), IsEmpty());
}

TEST(Leases, OnlyTheNextBeatConfirmsOne) {
    Leases leases(5s, second(0));
    EXPECT_EQ(leases.on_beat(kN1, 1, second(1)), std::nullopt);
    EXPECT_EQ(leases.on_beat(kN1, 2, second(2)), second(1));
    EXPECT_EQ(leases.on_beat(kN1, 4, second(3)), std::nullopt);
}

TEST(Admission, RefusesABannedNodeAndFallsSilentAfterEight) {
    Job job = job_of(2);
    Admission admission;
    EXPECT_EQ(admission.objection(job, job.roster.at(kN1).hello.value()).line(), "");
    admission.ban("n1", "ECC errors");
    EXPECT_EQ(admission.objection(job, job.roster.at(kN1).hello.value()).line(),
              "n1 was removed as faulty: ECC errors");
    for (int i = 1; i <= 9; ++i) {
        admission.refuse(job, kN1, "n1", {"why"}, false);
        EXPECT_EQ(take_effects(job), i <= 8 ? "say, 1:refused" : "1:refused");
    }
}

TEST(Absences, WaitsForThoseOnTheirWayBeforeItGivesUp) {
    Job job = job_of(1);
    job.settings.node_names = {"n0", "n1", "n2"};
    job.settings.terms.min_nodes = 3;
    Absences absences;
    absences.note_unable(job, "n2", "no such file; try this", kExitUsage);
    EXPECT_FALSE(absences.give_up(job));
    job.now = absences.next_deadline().value();
    EXPECT_EQ(absences.give_up(job).value().why,
              "too few nodes can take part: 1 of 4 nodes present (minimum 3); missing 2 nodes: n2 (no such file), n1");
    absences.note_present("n2");
    EXPECT_FALSE(absences.give_up(job));
    EXPECT_FALSE(absences.next_deadline());
}

TEST(SilentNodes, NamesAMachineWithSeveralTasksOnce) {
    Job job = job_of(1);
    job.settings.node_names = {"n0", "n0"};
    job.roster.add(kN1, "");
    job.roster.greet(kN1, job.roster.at(PeerId::kLocal).hello.value());
    EXPECT_TRUE(SilentNodes().overdue(job, {PeerId::kLocal, kN1}, 5s).empty());
    EXPECT_TRUE(std::get<Say>(job.effects.at(0)).message.line().starts_with("node n0 is silent"));
}

TEST(Gathering, TheLastCallBeginsAnewWhenMinIsReachedAgain) {
    Gathering gathering(second(600));
    const auto with = [](int ready) {
        return Turnout{ready, ready, 2, 4, false, true, 30s};
    };
    EXPECT_FALSE(gathering.is_complete(with(2), true, second(0)));
    EXPECT_FALSE(gathering.is_complete(with(1), true, second(10)));
    EXPECT_FALSE(gathering.is_complete(with(2), true, second(20)));
    EXPECT_EQ(gathering.next_deadline(), second(50));
    EXPECT_FALSE(gathering.is_complete(with(3), false, second(50)));
    EXPECT_EQ(gathering.next_deadline(), second(600)) << "no deadline stays due";
    EXPECT_TRUE(gathering.is_complete(with(3), true, second(51)));
}

TEST(Gathering, MaxNodesWaitForAHoldAndForSurvivors) {
    Gathering gathering(second(600));
    gathering.hold(second(1));
    EXPECT_FALSE(gathering.is_complete({4, 4, 2, 4}, true, second(0)));
    EXPECT_FALSE(gathering.is_complete({4, 4, 2, 4, true, false, 5s}, true, second(1)));
    EXPECT_TRUE(gathering.is_complete({4, 4, 2, 4}, true, second(2)));
}

TEST(RoundHistory, IsRebuiltFromTheLatestHellos) {
    Job job = job_of(3);
    RoundHistory history({});
    for (const PeerId id : {kN1, kN2}) {
        wire::Hello hello = job.roster.at(id).hello.value();
        hello.last = {0, static_cast<std::uint32_t>(id)};
        hello.last_group_rank = 0;
        hello.config.largest_round = 4;
        job.roster.greet(id, hello);
        history.adopt(job, id, true);
    }
    EXPECT_EQ(job.roster.at(kN1).survivor_of, -1);
    EXPECT_THAT(history.places(), ElementsAre(FormerPlace{"n2", 1}));
    EXPECT_EQ(history.largest_round(), 4) << "the hole outlives the coordinator, whatever elects the next";
    EXPECT_EQ(history.next_generation(7), (Generation{7, 3}));
}

TEST(Proposal, CountsACoordinatorThatTakesNoPart) {
    Job job = job_of(3);
    job.roster.update(PeerId::kLocal, [](PeerState& peer) { peer.ready = false; });
    const Proposal round = draft_round(job, RoundHistory({}), {0, 1}, 0);
    EXPECT_EQ(round.config.nodes, 3);
    EXPECT_EQ(round.config.largest_round, 2);
    EXPECT_EQ(assignments_of(job, round).at(1).master_addr, "10.0.0.1");
}

TEST(Checkpoint, IsSharedAndFailsWithoutAnswers) {
    Job job = job_of(2, true);
    Checkpoint checkpoint;
    checkpoint.request(job, second(20));
    checkpoint.request(job, second(10));
    EXPECT_EQ(take_effects(job), "0:steps ask, 1:steps ask");
    job.now = checkpoint.next_deadline().value();
    EXPECT_EQ(checkpoint.on_time(job), Checkpoint::Outcome::kFailed);
    EXPECT_EQ(take_effects(job), "0:steps done, 1:steps done");
}

TEST(Growth, IsPutOffByEachNewcomerButNotForEver) {
    Job job = job_of(3, true);
    job.roster.update(kN2, [](PeerState& peer) {
        peer.member.reset();
        peer.ready = true;
    });
    Checkpoint checkpoint;
    Growth growth(2, 2);
    for (; job.now < second(5); job.now += 500ms) {
        growth.reconsider(job, checkpoint);
        EXPECT_EQ(growth.next_deadline(), std::min(job.now + 1s, second(5)));
    }
    job.roster.update(kN2, [](PeerState& peer) { peer.ready = false; });
    EXPECT_FALSE(growth.on_time(job, checkpoint)) << "they have left again";
    job.roster.update(kN2, [](PeerState& peer) { peer.ready = true; });
    growth.freeze();
    growth.reconsider(job, checkpoint);
    EXPECT_FALSE(growth.next_deadline());
}

TEST(Growth, AResizeEndsTheRoundUnlessItIsTakenBack) {
    Job job = job_of(3, true);
    Checkpoint checkpoint;
    Growth growth(3, 3);
    for (const int nodes : {2, 3, 4, 2}) {
        job.resized_to = nodes;
        growth.reconsider(job, checkpoint);
        EXPECT_EQ(growth.next_deadline().has_value(), nodes == 2);
    }
    job.now = second(1);
    EXPECT_TRUE(growth.on_time(job, checkpoint));
}

TEST(Stragglers, NamesANodeThatDoesNotEvenAnswer) {
    Job job = job_of(2, true);
    job.roster.update(PeerId::kLocal, [](PeerState& peer) { peer.finished = true; });
    Stragglers stragglers;
    stragglers.on_success(job.now);
    for (int i = 0; i < 2; ++i) {
        job.now = stragglers.next_deadline().value();
        stragglers.on_time(job);
    }
    EXPECT_EQ(last_notice(job), "waiting for 1 rank on n1, 61 s after the others finished");
}

TEST(RoundStandstill, CountsOnlyWhileAllNodesAreSilent) {
    Job job = job_of(2, true);
    job.settings.terms.hang_timeout = 10s;
    RoundStandstill silence(job);
    job.now = second(10);
    EXPECT_FALSE(silence.on_silent(job, PeerId::kLocal, 10s));
    job.now = second(15);
    EXPECT_FALSE(silence.on_silent(job, kN1, 10s)) << "five seconds in common";
    EXPECT_TRUE(silence.on_silent(job, PeerId::kLocal, 15s));
}

TEST(Settlement, CountsADeathOnceAndOnlyInARoundThatFailed) {
    for (const auto reason : {wire::StopReason::kFailure, wire::StopReason::kMembership}) {
        Job job = job_of(2, true);
        RestartPolicy policy({});
        Settlement settlement;
        wire::Death death;
        death.rank = 1;
        death.status = 7;
        settlement.note(death, job.now);
        settlement.stop(job, policy, reason, "why", false);
        settlement.note(job, kN1, {{0, 1}, 0, {death}, {}});
        EXPECT_EQ(settlement.deaths(job.now).size(), 1U);
        const auto decision = settlement.judge(job, policy, {{"n0"}, {"n1"}});
        EXPECT_EQ(decision ? decision->over.value().exit_code : 0, reason == wire::StopReason::kFailure ? 7 : 0);
    }
}

TEST(Farewell, GivesUpOnWhoDoesNotLeaveAndEndsOnce) {
    Job job = job_of(2);
    Farewell farewell(job, {}, 2s);
    farewell.proceed(job, false);
    EXPECT_EQ(take_effects(job), "0:job_over 0, 1:job_over 0");
    job.now = farewell.next_deadline().value();
    farewell.proceed(job, false);
    farewell.proceed(job, false);
    EXPECT_EQ(take_effects(job), "say, drop 1, ended");
}

}  // namespace

}  // namespace ddl::core
