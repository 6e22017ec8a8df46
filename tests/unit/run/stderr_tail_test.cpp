#include "run/output/stderr_tail.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/agent/last_words.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::vector<std::string> last(std::string_view text, std::size_t limit = 20, std::size_t bytes = 100) {
    return last_lines(text, limit, bytes);
}

TEST(LastLines, KeepsTheOrderAndTheLimit) {
    EXPECT_THAT(last("a\nb\nc\n", 2), ElementsAre("b", "c"));
    EXPECT_THAT(last("a\nb\nc", 2), ElementsAre("b", "c"));
    EXPECT_THAT(last("a\nb", 5), ElementsAre("a", "b"));
    EXPECT_THAT(last("", 5), IsEmpty());
    EXPECT_THAT(last("a", 0), IsEmpty());
}

TEST(LastLines, LeavesOutBlankLines) {
    EXPECT_THAT(last("\n\na\n \t\n\nb\n\n", 2), ElementsAre("a", "b"));
}

TEST(LastLines, OfAProgressBarTheLastStateCounts) {
    EXPECT_THAT(last("10%\r20%\r30%\nok\r\n5%\r"), ElementsAre("30%", "ok", "5%"));
}

TEST(LastLines, CutsAndCleansLines) {
    EXPECT_THAT(last("abcdef\n", 5, 3), ElementsAre("abc"));
    EXPECT_THAT(last(std::string_view("a\0b\tc\x7f\n", 7)), ElementsAre("a\\x00b\tc\\x7f"));
    EXPECT_THAT(last("\x1b[31mred\x1b[0m"), ElementsAre("\x1b[31mred\x1b[0m"));
    EXPECT_THAT(last("\x1b[31mred\nnext"), ElementsAre("\x1b[31mred\x1b[0m", "next"));
    EXPECT_THAT(last("\x1b]0;title\x07\n\x1b[2J"), ElementsAre("\\x1b]0;title\\x07", "\\x1b[2J"));
}

TEST(StderrTail, KeepsTheLastLinesOfALongStream) {
    StderrTail tail;
    for (int i = 0; i < 100'000; ++i) {
        tail.feed("line " + std::to_string(i) + "\n");
    }
    const auto lines = tail.lines();
    ASSERT_EQ(lines.size(), kLinesLookedAt);
    EXPECT_EQ(lines.front(), "line 99800");
    EXPECT_EQ(lines.back(), "line 99999");
}

TEST(StderrTail, DatesATracebackThatCameInPieces) {
    using std::chrono::seconds;
    StderrTail tail;
    tail.feed("Traceback (most", Instant(seconds(1)));
    EXPECT_EQ(tail.traceback_age(Instant(seconds(1))), std::nullopt);
    tail.feed(" recent call last)", Instant(seconds(2)));
    tail.feed(":\n", Instant(seconds(3)));
    tail.feed("", Instant(seconds(4)));
    EXPECT_EQ(tail.traceback_age(Instant(seconds(9))), seconds(7));
    EXPECT_EQ(tail.age(Instant(seconds(9))), seconds(6));
}

TEST(StderrTail, KeepsATracebackHoweverMuchFollows) {
    StderrTail tail;
    tail.feed("Traceback (most recent call last):\n  f()\nValueError: bad\n");
    for (int i = 0; i < 30'000; ++i) {
        tail.feed(std::string(99, 'x') + "\n");
    }
    const Instant later(std::chrono::seconds(5));
    tail.feed("Exception ignored in: <function f>\nTraceback (most recent call last):\n  f()\nKeyError\n", later);
    EXPECT_THAT(tail.lines(), ::testing::Contains("ValueError: bad"));
    EXPECT_EQ(tail.traceback_age(later), std::chrono::seconds(5));
}

TEST(StderrTail, JoinsPiecesAndSurvivesHugeOnes) {
    StderrTail tail;
    tail.feed("Value");
    tail.feed("Error: x");
    EXPECT_THAT(tail.lines(), ElementsAre("ValueError: x"));
    tail.feed("\n" + std::string(5'000'000, 'y') + "\nend\n");
    const auto lines = tail.lines();
    EXPECT_EQ(lines.back(), "end");
    EXPECT_EQ(lines[lines.size() - 2].size(), wire::kMaxLineBytes);
}

TEST(StderrTail, KeepsACheckpointsListOfRanksAboveTheirTracebacks) {
    StderrTail tail;
    tail.feed(
        "[rank0]: torch.distributed.checkpoint.api.CheckpointException: CheckpointException ranks:dict_keys([8, 9])\n");
    for (const std::string rank : {"8", "9"}) {
        tail.feed("[rank0]: Traceback (most recent call last): (RANK " + rank + ")\n");
        for (std::size_t i = 0; i < kLinesLookedAt / 2; ++i) {
            tail.feed("[rank0]:   File \"writer.py\", line 5, in put\n");
        }
        tail.feed("[rank0]: OSError: no room\n");
    }
    EXPECT_EQ(core::last_words("", tail.lines()).failed_ranks, (std::vector{8, 9}));
}

}  // namespace
}  // namespace ddl::run
