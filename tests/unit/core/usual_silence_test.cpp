#include "core/agent/usual_silence.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using std::chrono::seconds;

constexpr Instant kBegin{seconds(1000)};

// Drives the rule as the driver does: it looks only when the deadline has come.
class Job {
public:
    Job() {
        silence_.begin_round(now_);
    }
    void write(int times, Duration every) {
        for (int i = 0; i < times; ++i) {
            pass(every);
            silence_.heard(now_);
            look();
        }
    }
    void pass(Duration time) {
        const Instant until = now_ + time;
        while (silence_.next_deadline() && *silence_.next_deadline() <= until) {
            now_ = std::max(now_, *silence_.next_deadline());
            look();
        }
        now_ = until;
    }
    std::vector<UsualSilence::News> news;

private:
    void look() {
        if (silence_.next_deadline() && *silence_.next_deadline() <= now_) {
            if (const auto one = silence_.look(now_)) {
                news.push_back(*one);
            }
        }
    }
    UsualSilence silence_;
    Instant now_ = kBegin;
};

TEST(UsualSilence, IsNamedOnceAndSoIsItsEnd) {
    Job job;
    job.write(100, seconds(4));
    EXPECT_TRUE(job.news.empty());
    job.pass(seconds(3600));
    ASSERT_EQ(job.news.size(), 1U);
    EXPECT_FALSE(job.news[0].over);
    EXPECT_EQ(job.news[0].lasted, seconds(60));
    EXPECT_EQ(job.news[0].usual, seconds(4));
    job.write(1, seconds(1));
    ASSERT_EQ(job.news.size(), 2U);
    EXPECT_TRUE(job.news[1].over);
    EXPECT_EQ(job.news[1].lasted, seconds(3601));
    job.write(10, seconds(4));
    job.pass(seconds(3 * 3601 - 10));
    EXPECT_EQ(job.news.size(), 2U) << "such a silence is known by now";
}

struct Habit {
    const char* name;
    int early;         // lines in a row at the start, one a second
    int later;         // then lines
    Duration every;    // so far apart
    Duration silence;  // and then
    bool named;
};

TEST(UsualSilence, IsMeasuredByWhatWasSeen) {
    const Habit kHabits[] = {
        {"a step a second", 0, 600, seconds(1), seconds(61), true},
        {"a step a second, a short pause", 0, 600, seconds(1), seconds(59), false},
        {"an epoch every 5 minutes", 0, 60, seconds(300), seconds(890), false},
        {"an epoch every 5 minutes, three missing", 0, 60, seconds(300), seconds(910), true},
        {"writes while it starts, then never", 50, 0, seconds(1), seconds(36'000), false},
        {"nothing at all", 0, 0, seconds(1), seconds(36'000), false},
        {"three lines", 0, 3, seconds(600), seconds(36'000), false},
    };
    for (const Habit& habit : kHabits) {
        Job job;
        job.write(habit.early, seconds(1));
        job.write(habit.later, habit.every);
        EXPECT_TRUE(job.news.empty()) << habit.name;
        job.pass(habit.silence);
        EXPECT_EQ(job.news.size(), habit.named ? 1U : 0U) << habit.name;
    }
}

TEST(UsualSilence, LooksAtMostOnceAMinuteWhileNothingIsWrong) {
    UsualSilence silence;
    EXPECT_EQ(silence.next_deadline(), std::nullopt);
    silence.begin_round(kBegin);
    EXPECT_EQ(silence.next_deadline(), kBegin + seconds(60));
    EXPECT_EQ(silence.look(kBegin + seconds(60)).has_value(), false);
    EXPECT_EQ(silence.next_deadline(), kBegin + seconds(120));
    silence.end_round();
    EXPECT_EQ(silence.next_deadline(), std::nullopt);
    EXPECT_FALSE(silence.heard(kBegin + seconds(130)));
}

}  // namespace
}  // namespace ddl::core
