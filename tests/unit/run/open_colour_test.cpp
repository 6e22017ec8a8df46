#include "run/output/console_lines.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace ddl::run {
namespace {

TEST(OpenColour, KnowsWhatOpensItAgain) {
    const std::vector<std::pair<std::string, std::string>> cases = {
        {"plain", ""},
        {"\x1b[31mred", "\x1b[31m"},
        {"\x1b[31mred\x1b[0m", ""},
        {"\x1b[31mred\x1b[m", ""},
        {"\x1b[1m\x1b[31mbold red", "\x1b[1m\x1b[31m"},
        {"\x1b[31mred\x1b[0;32mgreen", "\x1b[0;32m"},
        {"\x1b[38;5;200mpink", "\x1b[38;5;200m"},
        {"\x1b[2K\x1b[1Gno colour", ""},
        {"\x1b[31", ""},
        {"\x1b", ""},
    };
    for (const auto& [text, codes] : cases) {
        OpenColour colour;
        colour.follow(text);
        EXPECT_EQ(colour.codes(), codes) << text.substr(1);
    }
}

TEST(OpenColour, IsBounded) {
    OpenColour colour;
    for (int i = 0; i < 10'000; ++i) {
        colour.follow("\x1b[31m");
    }
    EXPECT_LT(colour.codes().size(), 200U);
}

}  // namespace
}  // namespace ddl::run
