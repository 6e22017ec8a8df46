// The time between two snapshots, and how their copies share a link with the training.
#include "state/engine/pacing.hpp"

#include <gtest/gtest.h>

#include <cmath>
#include <fstream>
#include <string>

#include "state/peers/link_sharing.hpp"
#include "support/source_path.hpp"

namespace ddl::state {
namespace {

using namespace std::chrono_literals;

TEST(RecurringCost, IgnoresASlowSnapshotUnlessItRecurs) {
    RecurringCost cost;
    EXPECT_EQ(cost.add(20s), 0s);
    EXPECT_EQ(cost.add(40ms), 40ms);
    EXPECT_EQ(cost.add(50ms), 50ms);
    EXPECT_EQ(cost.add(4s), 50ms);
    EXPECT_EQ(cost.add(60ms), 60ms);
    EXPECT_EQ(cost.add(3s), 3s);
}

TEST(StallAccount, SpreadsASlowSnapshotAndChargesItOnce) {
    StallAccount account;
    EXPECT_EQ(account.add(300ms), 300ms);
    EXPECT_EQ(account.add(40ms), 40ms) << "the first is paid for";
    std::chrono::nanoseconds paid = account.add(200ms);
    EXPECT_EQ(paid, 80ms);
    for (int turn = 0; turn < 99; ++turn) {
        paid += account.add(40ms);
    }
    EXPECT_EQ(std::chrono::round<std::chrono::milliseconds>(paid), 200ms + 99 * 40ms);
}

TEST(StallAccount, DoesNotChargeASuspension) {
    StallAccount account;
    account.add(40ms);
    EXPECT_LT(account.add(1h), 300ms);
    EXPECT_LT(account.add(40ms), 300ms);
}

double interval_of(const PaceFacts& facts) {
    return PaceFacts::Seconds(snapshot_interval(facts)).count();
}

TEST(SnapshotInterval, KeepsATypedBudgetFromTheStartAndAfterFaults) {
    EXPECT_NEAR(interval_of({.cost = 300ms, .budget = 0.03}), 10, 0.001);
    EXPECT_NEAR(interval_of({.cost = 300ms, .budget = 0.1}), 3, 0.001);
    EXPECT_NEAR(interval_of({.cost = 300ms, .budget = 0.001, .job_age = 1min, .faults = 50}), 300, 0.001);
}

TEST(SnapshotInterval, SparesTheStore) {
    for (const double budget : {0.0, 0.03}) {
        EXPECT_NEAR(interval_of({.cost = 1us, .budget = budget}), 1, 0.01);
        EXPECT_NEAR(interval_of({.cost = 1us, .budget = budget, .world_size = 16'000}), 17, 0.01);
        EXPECT_NEAR(interval_of({.cost = 1us, .budget = budget, .failures = 3}), 8, 0.1);
        EXPECT_NEAR(interval_of({.cost = 1us, .budget = budget, .failures = 1000}), 300, 0.01);
    }
}

// The manual gives this formula. Like Pacer, the loop asks again as the job ages.
TEST(SnapshotInterval, CostsAJobWithoutFaultsTheRootOfItsCostOverItsAge) {
    for (const PaceFacts::Seconds cost : {100ms, 500ms, 1400ms}) {
        PaceFacts::Seconds spent{};
        PaceFacts::Seconds idle_since{};
        for (PaceFacts facts{.cost = cost}; facts.job_age < 4h; facts.job_age += 100ms) {
            if (facts.job_age - idle_since >= snapshot_interval(facts)) {
                spent += cost;
                idle_since = facts.job_age + cost;
            }
        }
        EXPECT_LT(spent / 4h, std::sqrt(cost / 4h));
        EXPECT_GT(spent / 4h, 0.9 * std::sqrt(cost / 4h));
    }
}

TEST(SnapshotInterval, ShrinksWithEachFault) {
    for (PaceFacts facts{.cost = 1s, .job_age = 10h}; facts.faults < 20;) {
        const double before = interval_of(facts);
        ++facts.faults;
        EXPECT_LT(interval_of(facts), before);
    }
}

TEST(SnapshotInterval, IsThatOfTheProjection) {
    std::ifstream table(source_path("tests/data/snapshot_intervals.txt"));
    std::string heading;
    ASSERT_TRUE(std::getline(table, heading));
    PaceFacts facts;
    for (double cost = 0, age = 0, interval = 0;
         table >> cost >> age >> facts.faults >> facts.world_size >> interval;) {
        facts.cost = cost * 1s;
        facts.job_age = age * 1s;
        EXPECT_NEAR(interval_of(facts), interval, 0.01);
    }
    EXPECT_TRUE(table.eof());
}

class Contention : public ::testing::Test {
protected:
    void steps(int count, std::chrono::milliseconds length, std::chrono::milliseconds on_link = {}) {
        for (int step = 0; step < count; ++step) {
            sample_.now += length;
            sample_.link_time += on_link;
            meter_.on_step(sample_);
        }
    }

    // The copy is on the link for 100 ms in each of five steps. A plain step takes a second.
    double after_copy(std::chrono::milliseconds step) {
        meter_.on_snapshot(sample_);
        steps(5, step, 100ms);
        steps(20, 1s);
        return meter_.contention();
    }

    ContentionMeter meter_;
    ContentionMeter::Sample sample_;
};

TEST_F(Contention, FallsGraduallyAndRisesAtOnce) {
    EXPECT_DOUBLE_EQ(after_copy(1s), 0.25);
    EXPECT_DOUBLE_EQ(after_copy(900ms), 0.0625);
    EXPECT_DOUBLE_EQ(after_copy(1080ms), 0.8);
    EXPECT_FALSE(meter_.wants_steps());
}

TEST_F(Contention, ChargesACopyNoMoreThanItsTimeOnTheLink) {
    EXPECT_DOUBLE_EQ(after_copy(1min), 1);
}

TEST_F(Contention, IsNotHiddenByAnEvaluationAfterTheCopy) {
    meter_.on_snapshot(sample_);
    steps(5, 1050ms, 100ms);
    steps(1, 10min);
    EXPECT_DOUBLE_EQ(meter_.contention(), 1);
    steps(20, 1s);
    EXPECT_DOUBLE_EQ(meter_.contention(), 0.5);
}

TEST_F(Contention, CountsTheStepsWithinABurst) {
    meter_.on_snapshot(sample_);
    sample_.is_copying = true;
    steps(49, 2ms);
    sample_.is_copying = false;
    steps(1, 2ms, 100ms);
    steps(20, 1ms);
    EXPECT_DOUBLE_EQ(meter_.contention(), 0.5);
}

TEST(LinkShare, SlowsTheStepsByATenthOrByAGreaterBudget) {
    EXPECT_DOUBLE_EQ(link_share(1, 0), 0.1);
    EXPECT_DOUBLE_EQ(link_share(0.25, 0.03), 0.4);
    EXPECT_DOUBLE_EQ(link_share(0, 0), 1);
    EXPECT_DOUBLE_EQ(link_share(1, 0.5), 0.5);
    EXPECT_EQ(pause_after_burst(1, 1s, 1s, 1234ms), 0s);
}

TEST(LinkShare, HoldsForBurstsThatOverrunAndAllBeginAtWholePeriods) {
    constexpr std::chrono::nanoseconds kBegan = 1234ms;
    for (const auto burst : {20ms, 23ms, 450ms}) {
        std::chrono::nanoseconds now = kBegan;
        for (int bursts = 1; bursts <= 100; ++bursts) {
            now += burst;
            now += pause_after_burst(0.1, bursts * burst, now - kBegan, now);
            ASSERT_EQ(now % kBurstPeriod, 0s);
        }
        EXPECT_NEAR(100.0 * burst / (now - kBegan), 0.099, 0.001);
    }
}

}  // namespace
}  // namespace ddl::state
