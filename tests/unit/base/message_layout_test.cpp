#include "base/message_layout.hpp"

#include <gmock/gmock.h>

#include <random>

#include "base/text.hpp"

namespace ddl {
namespace {

using Depth = ReportLine::Depth;
using testing::HasSubstr;
using testing::Not;

const UserMessage kFailure{"rank 1 exited", "KeyError: 'label'", "restart 1 of 3", "run `ddlaunch status --stacks`"};

TEST(MessageLayout, AFileGetsOnePlainLine) {
    EXPECT_EQ(render("ddlaunch: ", LogLevel::kWarning, kFailure, {}),
              "ddlaunch: warning: rank 1 exited: KeyError: 'label'; restart 1 of 3; run `ddlaunch status --stacks`\n");
    EXPECT_EQ(render("", LogLevel::kInfo, {"two\nlines\x1b[2J"}, {}), "two\\nlines\\x1b[2J\n");
}

TEST(MessageLayout, ATerminalGetsWrappedTextAndTheRemedyOnItsOwnLine) {
    EXPECT_EQ(render("ddlaunch: ", LogLevel::kInfo, kFailure, {.columns = 36}),
              "ddlaunch: rank 1 exited: KeyError:\n"
              "  'label'; restart 1 of 3\n"
              "  hint: run\n"
              "        `ddlaunch status --stacks`\n");
}

TEST(MessageLayout, OnlyOurOwnColoursReachATerminalAndTheCauseHasOne) {
    const TerminalStyle style{.columns = 200, .has_colour = true};
    EXPECT_THAT(render("", LogLevel::kError, kFailure, style), HasSubstr("\x1b[1;31mKeyError: 'label'\x1b[0m"));
    EXPECT_THAT(render("", LogLevel::kInfo, {"\x1b[32mquoted"}, style), Not(HasSubstr("\x1b")));
}

TEST(MessageLayout, AReportKeepsItsDepthsThroughPlainText) {
    const ReportLines report{{.message = {"first failure"}},
                             {Depth::kDetail, {"its lines:"}},
                             {Depth::kQuotation, {"  File \"a.py\""}},
                             {Depth::kDetail, {.remedy = "free some memory"}}};
    const std::string plain = render(report);
    EXPECT_EQ(plain,
              "ddlaunch: first failure\nddlaunch:   its lines:\nddlaunch:       File \"a.py\"\n"
              "ddlaunch:   hint: free some memory\n");
    EXPECT_EQ(render(parse_plain_report(plain)), plain);
    EXPECT_EQ(render(parse_plain_report(plain), {.columns = 80}),
              "ddlaunch: first failure\n  its lines:\n      File \"a.py\"\n  hint: free some memory\n");
}

TEST(MessageLayout, ACommandOfAReportIsNeverBroken) {
    const ReportLine line{.depth = Depth::kDetail, .message = {"ddlaunch --resume=200 train.py"}, .is_command = true};
    EXPECT_EQ(render({line}, {.columns = 20}), "  ddlaunch --resume=200 train.py\n");
}

TEST(MessageLayout, WrappingKeepsEveryWordAndFitsEveryRow) {
    std::mt19937 dice(1);
    for (int round = 0; round < 500; ++round) {
        std::vector<std::string> words(1 + dice() % 30);
        for (std::string& word : words) {
            word = std::string(1 + dice() % 9, 'x') + (dice() % 5 == 0 ? "\x1b[1m" : dice() % 5 == 0 ? "`" : "");
        }
        const std::size_t columns = 14 + dice() % 60;
        const std::string wrapped = wrap_words(join(words, " "), columns, 4);
        std::vector<std::string> rows;
        for (const std::string_view row : split(wrapped, '\n')) {
            EXPECT_LE(columns_of(row), columns) << wrapped;
            rows.emplace_back(trim(row));
        }
        EXPECT_EQ(join(rows, " "), join(words, " "));
    }
}

TEST(UserMessage, ARemedyComesBackFromAnErrorUnlessItsLengthIsWrong) {
    const Result<int> result = fail_with_remedy("a; b", "try c; or d");
    EXPECT_EQ(result.error().message, "a; b; try c; or d");
    EXPECT_EQ(message_of(result.error()), (UserMessage{.what = "a; b", .remedy = "try c; or d"}));
    for (const std::size_t bytes : {0U, 3U, 17U, 1000U}) {
        EXPECT_EQ(with_remedy_at_end("a; b; try c; or d", bytes), UserMessage{"a; b; try c; or d"});
    }
}

}  // namespace
}  // namespace ddl
