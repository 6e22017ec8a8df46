#include "wire/progress.hpp"

#include <gmock/gmock.h>

#include <memory>
#include <string_view>

#include "base/text.hpp"
#include "wire/rank_status.hpp"

namespace ddl::wire {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class PageTest : public ::testing::Test {
protected:
    void name(std::size_t index, std::string_view text, std::uint64_t limit = 0) {
        for (std::size_t i = 0; i < text.size(); ++i) {
            page_->sections[index].name[i] = text[i];
        }
        page_->sections[index].limit = limit;
    }
    [[nodiscard]] std::vector<std::string> names() const {
        std::vector<std::string> all;
        for (const OpenSection& section : read_progress(*page_).open) {
            all.push_back(section.name);
        }
        return all;
    }

    std::unique_ptr<ProgressPage> page_ = std::make_unique<ProgressPage>();
};

TEST_F(PageTest, AnEmptyOneSaysNothing) {
    EXPECT_EQ(read_progress(*page_), Progress{});
}

TEST_F(PageTest, PacksWhichAndSinceWhen) {
    const std::uint64_t open = open_section(13, 1'234'567'890'123);
    EXPECT_EQ(record_of_open(open), 13U);
    EXPECT_EQ(since_of_open(open), 1'234'567'890'123U);
    EXPECT_LT(record_of_open(~0ULL), kMostSections);
}

TEST_F(PageTest, SectionsOutermostFirst) {
    name(1, "epoch");
    name(2, "step", 10'000);
    page_->open[0] = open_section(0, 3);
    EXPECT_THAT(names(), ElementsAre("")) << "the time between heartbeats";
    page_->open[1] = open_section(1, 5);
    page_->open[2] = open_section(2, 7);
    page_->sections[2].count = 2;
    page_->sections[2].times[0] = 250;
    page_->sections[2].times[1] = 260;
    const Progress progress = read_progress(*page_);
    EXPECT_THAT(progress.open,
                ElementsAre(OpenSection{"epoch", 5, 0, false, {}}, OpenSection{"step", 7, 10'000, false, {250, 260}}));
}

TEST_F(PageTest, TheShortestLimitOfAll) {
    page_->sections[0].limit = 60'000;
    name(1, "load", 30'000);
    name(2, "step");
    EXPECT_EQ(read_progress(*page_).shortest_limit, 30'000U);
    EXPECT_THAT(names(), IsEmpty());
    name(2, "step", kLearnedLimit);
    page_->open[1] = open_section(2, 1);
    EXPECT_EQ(read_progress(*page_).shortest_limit, kShortestLearnedLimit);
    EXPECT_TRUE(read_progress(*page_).open.at(0).learns);
}

TEST_F(PageTest, BelievesNothing) {
    for (std::atomic<std::uint64_t>& open : page_->open) {
        open = ~0ULL;
    }
    SectionRecord& record = page_->sections[kMostSections - 1];
    for (std::atomic<char>& byte : record.name) {
        byte = '\n';
    }
    record.count = ~0ULL;
    record.limit = ~1ULL;
    const Progress progress = read_progress(*page_);
    ASSERT_THAT(progress.open, SizeIs(kDeepestSection - 1));
    EXPECT_EQ(progress.open[0].name, printable(std::string(kSectionNameBytes, '\n')));
    EXPECT_THAT(progress.open[0].times, SizeIs(kSectionTimes));
    EXPECT_LT(progress.open[0].limit, 1ULL << 40U) << "it can be added to without an overflow";
}

TEST_F(PageTest, MeansAndRatesAreOfTheLatestSections) {
    name(1, "load");
    std::uint64_t now = (std::uint64_t{1} << 32U) - 26'000;  // its low half wraps near the end
    for (std::uint64_t count = 0; count < 420; ++count) {
        const std::uint32_t time = count < 300 ? 10 : 200;
        now += time;
        page_->sections[1].times[count % kSectionTimes] = time;
        page_->ends[1].note(page_->sections[1].count = count + 1, now);
    }
    EXPECT_EQ(read_section_times(*page_, now).at(0).mean, std::chrono::milliseconds(200));
    EXPECT_EQ(read_section_times(*page_, now + 7).at(0).ended_ago, std::chrono::milliseconds(7));
    EXPECT_EQ(read_steps_per_second(*page_, now + 150), 5.0);
    EXPECT_LT(read_steps_per_second(*page_, now + 3000), 4.0);
    EXPECT_EQ(read_steps_per_second(*page_, now + 60'000), 0.0);
}

TEST_F(PageTest, SectionsWithoutTheTimesOfTheirEndsGiveMeansButNoRate) {
    name(1, "load");
    page_->sections[1].count = 2;
    page_->sections[1].times[0] = 10;
    EXPECT_EQ(read_section_times(*page_, 9).at(0).mean, std::chrono::milliseconds(5));
    EXPECT_FALSE(read_steps_per_second(*page_, 9));
}

}  // namespace
}  // namespace ddl::wire
