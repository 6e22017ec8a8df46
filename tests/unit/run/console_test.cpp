// The launcher's own lines: their form, what quiet leaves out, and a stderr that nobody reads any more.
#include "run/output/console.hpp"

#include <gtest/gtest.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <regex>
#include <string>

#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

std::string without_times(const std::string& text) {
    return std::regex_replace(text, std::regex("(^|\n)(ddlaunch[^ ]* )[0-2][0-9]:[0-5][0-9]:[0-6][0-9] "), "$1$2TIME ");
}

TEST(Console, LinesNameTimeHostAndKind) {
    testing::CapturedConsole captured;
    const Console console("n1", LogLevel::kInfo, captured.output());
    console.note("2 of 4 nodes");
    console.warn("log files are off");
    console.error("cannot start");
    EXPECT_EQ(without_times(captured.take()),
              "ddlaunch[n1]: TIME 2 of 4 nodes\nddlaunch[n1]: TIME warning: log files are off\nddlaunch[n1]: TIME "
              "error: cannot "
              "start\n");
}

TEST(Console, QuietLeavesOutNotesOnly) {
    testing::CapturedConsole captured;
    const Console console("n1", LogLevel::kWarning, captured.output());
    console.note("unheard");
    EXPECT_EQ(captured.take(), "");
    console.warn("heard");
    console.error("heard, too");
    console.print({{.message = {"a report"}}});
    EXPECT_EQ(without_times(captured.take()),
              "ddlaunch[n1]: TIME warning: heard\nddlaunch[n1]: TIME error: heard, too\nddlaunch: a report\n");
}

TEST(Console, EachLevelShowsWhatMattersAsMuch) {
    for (const auto& [least, lines] : {std::pair{LogLevel::kDebug, 4}, std::pair{LogLevel::kInfo, 3},
                                       std::pair{LogLevel::kWarning, 2}, std::pair{LogLevel::kError, 1}}) {
        testing::CapturedConsole captured;
        const Console console("n1", least, captured.output());
        console.debug("a");
        console.note("b");
        console.warn("c");
        console.error("d");
        const std::string text = captured.take();
        EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), lines) << text;
    }
}

TEST(Console, TheFileHasEveryLineWithDateLevelNodeAndRound) {
    testing::CapturedConsole captured;
    Console console("n1", LogLevel::kError, captured.output());
    console.expect_file();
    std::string first;
    std::string second;
    console.debug("before any round");
    console.begin_round(1, [&first](std::string_view lines) { first += lines; });
    console.warn("100% {} of it\nin one line");
    console.print({{.message = {"a report"}}, {.message = {"of two lines"}}});
    console.begin_round(1000002, [&second](std::string_view lines) { second += lines; });
    console.note("again");
    EXPECT_EQ(captured.take(), "ddlaunch: a report\nddlaunch: of two lines\n");
    const auto matches = [](const std::string& text, const std::string& rest) {
        const std::string time = "20..-..-..T..:..:..\\....[+-]..:.. ";
        return std::regex_match(text, std::regex(std::regex_replace(rest, std::regex("TIME "), time)));
    };
    EXPECT_TRUE(matches(first,
                        "TIME debug n1 no round: before any round\n"
                        "TIME warning n1 round 1: 100% \\{\\} of it\\\\nin one line\n"
                        "TIME error n1 round 1: ddlaunch: a report\nTIME error n1 round 1: ddlaunch: of two lines\n"))
        << first;
    EXPECT_TRUE(matches(second, "TIME info n1 round 1000002: again\n")) << second;
}

TEST(Console, WhatIsSaidBeforeTheFirstRoundIsBounded) {
    testing::CapturedConsole captured;
    Console console("n1", LogLevel::kError, captured.output());
    console.expect_file();
    for (int i = 0; i < 1000; ++i) {
        console.debug(std::string(1000, 'x'));
    }
    std::size_t bytes = 0;
    console.begin_round(1, [&bytes](std::string_view lines) { bytes += lines.size(); });
    EXPECT_GT(bytes, 60'000U);
    EXPECT_LE(bytes, 65'536U);
}

TEST(Console, AClosedReaderIsNoTrouble) {
    ::signal(SIGPIPE, SIG_IGN);
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe(ends.data()), 0);
    ::close(ends[0]);
    ConsoleOutput output(ends[1]);
    const Console console("n1", LogLevel::kInfo, output);
    console.error("to nobody");
    ::close(ends[1]);
    console.error("to no descriptor at all");
    ::signal(SIGPIPE, SIG_DFL);
}

TEST(Console, ALongTextArrivesWholeThroughASmallPipe) {
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe(ends.data()), 0);
    const os::Fd reader(ends[0]);
    const std::string text(300'000, 'x');
    const pid_t child = ::fork();
    if (child == 0) {
        ConsoleOutput output(ends[1]);
        Console("n1", LogLevel::kInfo, output).print({{.message = {text}}});
        drain({output, output});
        ::_exit(0);
    }
    ::close(ends[1]);
    std::string received;
    std::array<char, 65536> bytes{};
    for (ssize_t got = 1; got > 0;) {
        got = ::read(reader.get(), bytes.data(), bytes.size());
        received.append(bytes.data(), static_cast<std::size_t>(got > 0 ? got : 0));
    }
    EXPECT_EQ(received, "ddlaunch: " + text + "\n");
    ::waitpid(child, nullptr, 0);
}

}  // namespace
}  // namespace ddl::run
