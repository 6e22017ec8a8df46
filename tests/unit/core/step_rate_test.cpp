#include "core/live/step_rate.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

struct Rank {
    StepRate rate;
    Instant now{};
    std::uint64_t step = 0;

    double run(int times, Duration pause, std::uint64_t stride) {
        for (int i = 0; i < times; ++i) {
            rate.record(step += stride, now += pause);
        }
        return rate.per_second(now).value_or(-1);
    }
};

TEST(StepRate, NeedsTwoStepsAndForgetsAnOldPace) {
    Rank rank;
    EXPECT_EQ(rank.run(1, 1s, 10), -1);
    EXPECT_DOUBLE_EQ(rank.run(100, 1s, 10), 10);
    EXPECT_DOUBLE_EQ(rank.run(30, 1s, 4), 4);
}

TEST(StepRate, FallsToZeroInAStandstill) {
    Rank rank;
    rank.run(20, 1s, 10);
    EXPECT_DOUBLE_EQ(rank.run(1, 1s, 0), 10);
    EXPECT_DOUBLE_EQ(rank.run(2, 1s, 0), 5);
    EXPECT_EQ(rank.run(3, 1s, 0), 0);
}

TEST(StepRate, HoldsBetweenRareReports) {
    Rank rank;
    rank.run(3, 50s, 100);
    EXPECT_DOUBLE_EQ(rank.run(49, 1s, 0), 2);
}

TEST(StepRate, BeginsAnewWhenTheProgramGoesBack) {
    Rank rank;
    rank.run(20, 1s, 10);
    rank.step = 0;
    EXPECT_EQ(rank.run(1, 1s, 3), -1);
    EXPECT_DOUBLE_EQ(rank.run(1, 1s, 3), 3);
}

}  // namespace
}  // namespace ddl::core
