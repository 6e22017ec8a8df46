#include "run/output/console_lines.hpp"

#include <gtest/gtest.h>

#include <csignal>

#include "run/output/console.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

class ConsoleLinesTest : public ::testing::Test {
protected:
    testing::CapturedConsole console_;
    ConsoleLines lines_{console_.output()};
};

TEST_F(ConsoleLinesTest, OneStreamWithoutPrefixPassesByteByByte) {
    for (const char* piece : {"a\n", "50%\r", "100%\r", "\n", "no end", " still", "\n\n", "last"}) {
        EXPECT_TRUE(lines_.write(0, "", piece));
    }
    EXPECT_EQ(console_.take(), "a\n50%\r100%\r\nno end still\n\nlast");
}

TEST_F(ConsoleLinesTest, FragmentsOfTwoStreamsAreNeverGlued) {
    lines_.write(0, "", "zero");
    lines_.write(1, "", "one\n");
    lines_.write(0, "", " goes on\n");
    lines_.write(0, "", "10%\r");
    lines_.write(1, "", "two\n");
    EXPECT_EQ(console_.take(), "zero\none\n goes on\n10%\r\ntwo\n");
}

TEST_F(ConsoleLinesTest, EachLineGetsThePrefixOnce) {
    lines_.write(0, "[0]:", "a\nb\n\nc");
    lines_.write(0, "[0]:", "c\nd");
    lines_.write(1, "[1]:", "e");
    lines_.write(0, "[0]:", "d\n");
    EXPECT_EQ(console_.take(), "[0]:a\n[0]:b\n[0]:\n[0]:cc\n[0]:d\n[1]:e\n[0]:d\n");
}

TEST_F(ConsoleLinesTest, AColourEndsWithItsLineAndComesAgain) {
    lines_.write(0, "[0]:", "\x1b[31mred\r\nstill red\n");
    lines_.write(1, "[1]:", "plain\n");
    lines_.write(0, "[0]:", "\x1b[0mplain\nplain\n");
    EXPECT_EQ(console_.take(),
              "[0]:\x1b[31mred\x1b[0m\r\n[0]:\x1b[31mstill red\x1b[0m\n[1]:plain\n"
              "[0]:\x1b[31m\x1b[0mplain\n[0]:plain\n");
    lines_.write(0, "[0]:", "\x1b[32mgreen");
    lines_.end_line();
    EXPECT_EQ(console_.take(), "[0]:\x1b[32mgreen\x1b[0m\n") << "what ddlaunch says is not green";
}

TEST_F(ConsoleLinesTest, AProgressBarGetsThePrefixAgain) {
    lines_.write(0, "[0]:", "10%\r20%\r");
    lines_.write(0, "[0]:", "30%\r\nend\r\n");
    EXPECT_EQ(console_.take(), "[0]:10%\r[0]:20%\r[0]:30%\r\n[0]:end\r\n");
}

// What a console or a file shows of several streams that take turns; stream and text in each step.
TEST_F(ConsoleLinesTest, OneBarHasTheRowAndOfTheOthersTheLatestStateIsShown) {
    using Step = std::pair<int, const char*>;
    struct Row {
        const char* what;
        std::vector<Step> steps;
        const char* shown;
    };
    const std::vector<Row> table = {
        {"each ends with a newline of its own",
         {{0, "\r1/3"}, {1, "\r1/3"}, {0, "\r2/3"}, {1, "\r2/3"}, {0, "\r3/3"}, {1, "\r3/3"}, {0, "\n"}, {1, "\n"}},
         "\r1/3\r2/3\r3/3\n\r3/3\n"},
        {"a CR at the end",
         {{0, "1%\r"}, {1, "1%\r"}, {0, "2%\r"}, {1, "2%\r"}, {0, "\n"}, {1, "\n"}},
         "1%\r2%\r\n2%\r\n"},
        {"a line in between",
         {{0, "\r1/3"}, {1, "\r1/3"}, {1, "\nhello\n"}, {0, "\r2/3"}},
         "\r1/3\n\r1/3\nhello\n\r2/3"},
        {"a prompt is no bar", {{0, "\r1/3"}, {1, "name? "}}, "\r1/3\nname? "},
        {"a stream that ends", {{0, "\r1/3"}, {1, "\r2/3"}, {1, nullptr}, {0, nullptr}}, "\r1/3\n\r2/3\n"},
    };
    for (const Row& row : table) {
        ConsoleLines lines(console_.output());
        for (const auto& [stream, text] : row.steps) {
            EXPECT_TRUE(text == nullptr ? lines.finish(stream) : lines.write(stream, "", text));
        }
        EXPECT_EQ(console_.take(), row.shown) << row.what;
    }
}

TEST_F(ConsoleLinesTest, ABarThatStandsStillGivesTheRowAway) {
    lines_.write(0, "[0]:", "\rstuck");
    for (int i = 1; i <= ConsoleLines::kStandsStill + 1; ++i) {
        lines_.write(1, "[1]:", "\rstep " + std::to_string(i));
    }
    EXPECT_EQ(console_.take(), "\r[0]:stuck\n\r[1]:step 50\r[1]:step 51");
}

TEST_F(ConsoleLinesTest, EndsAnOpenLineForTheLauncher) {
    lines_.write(0, "", "prompt> ");
    EXPECT_TRUE(lines_.end_line());
    EXPECT_TRUE(lines_.end_line());
    lines_.write(0, "", "x\n");
    EXPECT_TRUE(lines_.end_line());
    EXPECT_EQ(console_.take(), "prompt> \nx\n");
}

TEST(ConsoleLinesOnAClosedPipe, SaysThatItIsGone) {
    ::signal(SIGPIPE, SIG_IGN);
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
    const os::Fd write_end(ends[1]);
    ::close(ends[0]);
    ConsoleOutput output(write_end.get());
    ConsoleLines lines(output);
    EXPECT_FALSE(lines.write(0, "", "x\n"));
    EXPECT_FALSE(lines.write(0, "", ""));
    EXPECT_FALSE(lines.end_line());
}

}  // namespace
}  // namespace ddl::run
