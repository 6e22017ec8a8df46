#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using testing::ElementsAre;

CoordinatorSettings strict_settings(int min_nodes = 2) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.min_nodes = min_nodes;
    settings.terms.max_nodes = 2;
    settings.terms.max_restarts = 99;
    settings.terms.node_failure_limit = 3;
    return settings;
}

// n0 and n1 run, with a rank each.
class SickJob : public CoordinatorHarness {
public:
    explicit SickJob(const CoordinatorSettings& settings = strict_settings()) : CoordinatorHarness(settings) {
        join(0);
        join(1);
    }

    // Each returns the peers of the next round, by rank.
    std::vector<int> fail_rank(int rank, int times) {
        for (int i = 0; i < times; ++i) {
            say(members_.at(static_cast<std::size_t>(rank)), failed(rank, round_));
            next_round();
        }
        return members_;
    }
    std::vector<int> next_round() {
        for (const int peer : std::exchange(members_, {})) {
            if (members_.empty()) {
                wire::Ready word = ready(peer, round_);
                word.hardware = faults[peer];
                say(peer, word);
                read_assignments();
            }
        }
        ++round_;
        return members_;
    }
    void add_spare(const wire::Hello& hello) {
        arrive(2);
        say(2, hello);
        say(2, ready(2));
    }

    wire::JobRecord record;
    std::map<int, wire::HardwareFault> faults;  // by peer

private:
    void read_assignments() {
        for (int peer = 0; peer < 4; ++peer) {
            if (count_sent<wire::Assignment>(peer) > 0) {
                const auto place = sent<wire::Assignment>(peer);
                members_.resize(static_cast<std::size_t>(place.group_world_size));
                members_.at(static_cast<std::size_t>(place.group_rank)) = peer;
                record = place.record.value();
            }
        }
    }

    std::vector<int> members_{0, 1};
    std::uint32_t round_ = 1;
};

TEST(SickNodes, ASpareTakesThePlaceAtTheLimit) {
    SickJob job;
    job.join(2);
    EXPECT_THAT(job.fail_rank(1, 2), ElementsAre(0, 1));
    EXPECT_THAT(job.fail_rank(1, 1), ElementsAre(0, 2));
    EXPECT_THAT(job.record.account.nodes, ElementsAre(wire::NodeFailures{"n1", 3, 3, true}));
    EXPECT_THAT(job.fail_rank(0, 4), ElementsAre(0, 2)) << "one sick node does not replace another";
}

TEST(SickNodes, ByDefaultASpareComesAfterTwoFailuresButTheJobShrinksAfterThree) {
    CoordinatorSettings settings = strict_settings(1);
    settings.terms.auto_failure_limit = settings.terms.shrink_on_sick_node = true;
    SickJob job(settings);
    job.join(2);
    EXPECT_THAT(job.fail_rank(1, 1), ElementsAre(0, 1));
    EXPECT_THAT(job.fail_rank(1, 1), ElementsAre(0, 2));

    SickJob without_spare(settings);
    EXPECT_THAT(without_spare.fail_rank(1, 2), ElementsAre(0, 1));
    EXPECT_THAT(without_spare.fail_rank(1, 1), ElementsAre(0));
}

TEST(SickNodes, ANewHardwareFaultIsTheCauseAndASpareComesAtOnce) {
    SickJob job;
    job.join(2);
    job.join(3);
    job.faults[1] = job.faults[2] = {"GPU 0 is on fire", true, 0};
    EXPECT_THAT(job.fail_rank(0, 1), ElementsAre(0, 2));
    EXPECT_THAT(job.record.account.nodes, ElementsAre(wire::NodeFailures{"n1", 1, 1, true}));
    EXPECT_THAT(job.fail_rank(0, 1), ElementsAre(0, 3));
    EXPECT_EQ(job.record.account.program_fault_rank, std::nullopt) << "the same rank has met two broken nodes";
}

TEST(SickNodes, WithoutASpareTheJobGoesOnAndAnOldFaultExplainsNothingElsewhere) {
    SickJob job;
    job.faults[1] = {"a port is down", false, -1};
    EXPECT_THAT(job.fail_rank(0, 1), ElementsAre(0, 1));
    EXPECT_THAT(job.record.account.nodes, ElementsAre(wire::NodeFailures{"n0", 1, 1, false}));
}

TEST(SickNodes, ABrokenSpareIsTheLastChoice) {
    SickJob job;
    job.join(2);
    job.join(3);
    wire::Ready again = SickJob::ready(2);
    again.hardware.text = "GPU 0 is on fire";
    job.say(2, again);
    job.gone(1);
    EXPECT_THAT(job.next_round(), ElementsAre(0, 3));
    job.gone(3);
    EXPECT_THAT(job.next_round(), ElementsAre(0, 2));
}

TEST(SickNodes, TheCoordinatorsNodeIsReplacedUnlessRank0IsFixedThere) {
    for (const std::string_view backend : {"c10d", "static"}) {
        CoordinatorSettings settings = strict_settings();
        settings.terms.backend = backend;
        SickJob job(settings);
        job.join(2);
        EXPECT_THAT(job.fail_rank(0, 3), ElementsAre(backend == "static" ? 0 : 2, 1));
    }
}

TEST(SickNodes, ALimitOfZeroOrAnUnequalSpareChangesNothing) {
    CoordinatorSettings settings = strict_settings();
    settings.terms.node_failure_limit = 0;
    SickJob tolerant(settings);
    tolerant.join(2);
    EXPECT_THAT(tolerant.fail_rank(1, 5), ElementsAre(0, 1));

    SickJob job;
    wire::Hello larger = job.hello(2);
    larger.node.workers = 8;
    job.add_spare(larger);
    EXPECT_THAT(job.fail_rank(1, 5), ElementsAre(0, 1));
}

TEST(SickNodes, AJobShrinksOnlyIfAskedAndNeverBelowItsMinimum) {
    CoordinatorSettings settings = strict_settings(1);
    EXPECT_THAT(SickJob(settings).fail_rank(1, 5), ElementsAre(0, 1));
    settings.terms.shrink_on_sick_node = true;
    SickJob job(settings);
    EXPECT_THAT(job.fail_rank(1, 3), ElementsAre(0));
    job.step(Resized{2});
    EXPECT_EQ(job.time(), text_of(std::vector<CoordinatorEffect>())) << "it does not grow by the excluded node";
    EXPECT_THAT(job.fail_rank(0, 4), ElementsAre(0));
}

TEST(SickNodes, AnExcludedNodeIsTheLastResort) {
    SickJob job;
    job.join(2);
    job.join(3);
    job.fail_rank(1, 3);
    job.gone(2);
    EXPECT_THAT(job.next_round(), ElementsAre(0, 3));
    job.gone(3);
    EXPECT_THAT(job.next_round(), ElementsAre(0, 1));
    EXPECT_FALSE(job.record.account.nodes.front().excluded);
}

TEST(SickNodes, AFailureThatFollowsTheRankClearsTheNodeAndCostsNoOther) {
    SickJob job;
    job.join(2);
    job.join(3);
    EXPECT_THAT(job.fail_rank(1, 9), ElementsAre(0, 2));
    EXPECT_EQ(job.record.account.program_fault_rank, 1);
    EXPECT_THAT(job.record.account.nodes, ElementsAre(wire::NodeFailures{"n2", 6}, wire::NodeFailures{"n1", 3}));
}

TEST(SickNodes, ASpareRepeatsItsCheckBeforeItIsUsed) {
    SickJob job;
    wire::Hello checked = job.hello(2);
    checked.node.has_check = true;
    job.add_spare(checked);
    job.gone(1);
    EXPECT_EQ(job.count_sent<wire::Stop>(2), 1);
    EXPECT_THAT(job.next_round(), ElementsAre());
    job.say(2, SickJob::ready(2));
    EXPECT_EQ(job.count_sent<wire::Assignment>(2), 1);
}

TEST(SickNodes, ASpareThatFailsItsCheckIsNotBlamedForTheNextFailure) {
    SickJob job;
    job.greet(2);
    job.say(2, wire::Leaving{SIGTERM, "no GPU"});
    EXPECT_EQ(job.count_sent<wire::Stop>(0), 0);
    job.gone(2);
    job.fail_rank(1, 1);
    EXPECT_EQ(job.record.streak.node, "n1");
}

}  // namespace
}  // namespace ddl::core
