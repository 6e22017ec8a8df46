#include "core/agent/hang_watch.hpp"

#include <gmock/gmock.h>

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using wire::OpenSection;
using wire::Progress;

constexpr std::uint64_t kBegan = 1'000'000;

Progress in(const std::string& name, std::uint64_t since, std::uint64_t limit, std::vector<std::uint32_t> times = {}) {
    return {{OpenSection{name, kBegan + since, limit, false, std::move(times)}}, limit};
}

Progress learning(std::vector<std::uint32_t> times) {
    return {{OpenSection{"step", kBegan, 0, true, std::move(times)}}, wire::kShortestLearnedLimit};
}

Look at(std::uint64_t now, const Progress& progress, bool stopped = false) {
    return look_at(progress, stopped, kBegan + now, kBegan);
}

TEST(HangWatch, LooksAgainWhenTheLimitCouldBeMissed) {
    const Progress step = in("step", 4'000, 10'000);
    EXPECT_FALSE(at(9'000, step).overdue);
    EXPECT_EQ(at(9'000, step).again, milliseconds(5'000));
    EXPECT_EQ(at(4'000, step).again, milliseconds(10'000));
}

TEST(HangWatch, NamesTheSectionAndTheLimit) {
    const Progress step = in("step", 4'000, 10'000);
    const Look look = at(16'000, step);
    ASSERT_TRUE(look.overdue);
    EXPECT_EQ(look.overdue->what, "in section 'step' for 12.0 s, limit 10 s");
    EXPECT_EQ(look.overdue->ago, milliseconds(2'000));
    EXPECT_EQ(at(5'000, in("", 1'000, 2'500)).overdue->what, "without a heartbeat for 4.0 s, limit 2.5 s");
}

TEST(HangWatch, WhoMayOnlyWaitIsBlamedLater) {
    const Progress step = in("step", 0, 10'000);
    EXPECT_FALSE(at(10'000, step).overdue);
    EXPECT_EQ(at(10'000, step).again, Duration(kBenefitOfDoubt));
    EXPECT_TRUE(at(10'400, step).overdue);
    EXPECT_TRUE(at(10'000, step, true).overdue) << "stopped: the cause";
}

TEST(HangWatch, TheInnermostSectionTellsMost) {
    Progress both = in("epoch", 0, 10'000);
    both.open.push_back({"load", kBegan + 1'000, 5'000, false, {}});
    EXPECT_THAT(at(20'000, both).overdue->what, ::testing::HasSubstr("'load'"));
    both.open[1].limit = 0;
    EXPECT_THAT(at(20'000, both).overdue->what, ::testing::HasSubstr("'epoch'")) << "its time goes on";
}

TEST(HangWatch, NothingCountsBeforeTheRound) {
    EXPECT_FALSE(look_at(in("step", 0, 10'000), false, kBegan + 60'000, kBegan + 55'000).overdue);
    EXPECT_FALSE(at(5'000, in("step", 900'000, 10'000)).overdue) << "a time to come is a lie";
}

TEST(HangWatch, ASectionThatMayBeginAtAnyTime) {
    EXPECT_EQ(at(0, Progress{{}, 10'000}).again, milliseconds(10'000));
    EXPECT_EQ(at(0, Progress{}).again, std::nullopt) << "no limit, no look";
}

TEST(HangWatch, LearnsFromTwentyOnwards) {
    const std::vector<std::uint32_t> twenty(20, 6'000);
    EXPECT_FALSE(at(900'000, learning({twenty.begin(), twenty.end() - 1})).overdue);
    EXPECT_FALSE(at(900'000, in("step", 0, 0, twenty)).overdue) << "nobody asked for it";
    EXPECT_FALSE(at(18'000, learning(twenty)).overdue);
    EXPECT_EQ(at(18'400, learning(twenty)).overdue->what, "in section 'step' for 18.4 s, learned limit 18 s");
    const std::vector<std::uint32_t> quick(20, 5);
    EXPECT_FALSE(at(9'900, learning(quick)).overdue) << "never below 10 s";
    EXPECT_TRUE(at(11'000, learning(quick)).overdue);
}

TEST(HangWatch, OneSlowSectionOfAHundredTeachesNothing) {
    std::vector<std::uint32_t> times(200, 5'000);
    times[17] = times[117] = 600'000;
    EXPECT_TRUE(at(16'000, learning(times)).overdue);
    times[50] = 600'000;
    EXPECT_FALSE(at(16'000, learning(times)).overdue);
}

}  // namespace
}  // namespace ddl::core
