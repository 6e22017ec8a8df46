// Files of variables, row by row.
#include "plan/config/env_file.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "plan/config/shell_value.hpp"

namespace ddl::plan {
namespace {

using ::testing::HasSubstr;

std::string shown(std::string_view text) {
    const Result<std::vector<Variable>> variables = parse_env_file(text, "f");
    if (!variables) {
        return variables.error().message;
    }
    std::vector<std::string> texts;
    for (const Variable& variable : *variables) {
        EXPECT_THAT(variable.source, ::testing::StartsWith("f:"));
        texts.push_back(variable.name + "=" + variable.value + ";");
    }
    return join(texts, " ");
}

std::string expanded(const std::string& value) {
    std::vector<std::string> environment = {"X=x", "EMPTY=", "RAW=$X"};
    const Result<Variable> variable = expand_variable({"A", value, "f:3"}, environment);
    return variable ? variable->value : variable.error().message;
}

TEST(ShellValue, ExpandsAsWithinDoubleQuotes) {
    EXPECT_EQ(expanded("/a:$X/${X}y:$Xy:$RAW"), "/a:x/xy::$X");
    EXPECT_EQ(expanded("${X:-d},${EMPTY:-d},${EMPTY-d},${NONE-${X}d}"), "x,d,,xd");
    EXPECT_EQ(expanded("${X:+:$X},${EMPTY:+d},${EMPTY+d},${NONE+d}"), ":x,,d,");
    EXPECT_EQ(expanded(R"("$X"y '$X' \$X \" \n ~ $ a$)"), R"(xy 'x' $X " \n ~ $ a$)");
    EXPECT_EQ(expanded("$X${ddlaunch.RANK}"), "x${ddlaunch.RANK}");
    EXPECT_EQ(expanded(R"({"a": 1})"), R"({"a": 1})");
}

TEST(ShellValue, RefusesOtherSyntaxByItsLine) {
    for (const char* value :
         {"$(id)", "`id`", "$((1))", "$$", "$1", "${X%y}", "${X:1}", "${X", "${X:-", "${}", "$UID"}) {
        EXPECT_THAT(expanded(value), HasSubstr("f:3: cannot expand A")) << value;
    }
}

TEST(EnvFile, TakesLines) {
    struct Row {
        std::string text;
        std::string variables;
    };
    const std::vector<Row> rows = {
        {"", ""},
        {"A=1", "A=1;"},
        {"A=1\nB=2\n", "A=1; B=2;"},
        {"\n# A=0\n  \n\tA=1\r\n", "A=1;"},
        {"A=", "A=;"},
        {"A=b=c", "A=b=c;"},
        {" A = b c ", "A=b c;"},
        {"A=\"b c\"", "A=b c;"},
        {"A='b'", "A=b;"},
        {"A=\"", "A=\";"},
        {"A=\"b'", "A=\"b';"},
        {"export A=1", "A=1;"},
        {"export=1", "export=1;"},
        {"A=$HOME/x", "A=$HOME/x;"},
        {"A=0  # why", "A=0;"},
        {"A=0\t# why", "A=0;"},
        {"A= # why", "A=;"},
        {"A=#fff", "A=#fff;"},
        {"A=b#c # d # e", "A=b#c;"},
        {"A=\"b # c\"  # d", "A=b # c;"},
        {"A='b # c'", "A=b # c;"},
        {"A=\"it\"s\"", "A=it\"s;"},
        {"A=\"b # c", "A=\"b;"},
        {"A=1\rB=2\r", "A=1; B=2;"},
        {"A=1\r\nB=2\n\n\nC=3\r", "A=1; B=2; C=3;"},
        {"\u00A0A\u00A0=\u20021 2\u00A0", "A=1 2;"},
        {"A=0\u00A0# why", "A=0;"},
        {"A=1\u200B", "A=1;"},
        {"A=\u00FC \u00A0b", "A=\u00FC \u00A0b;"},
        {"A=1\nA=2", "A=1; A=2;"},
        {"_a9=x", "_a9=x;"},
    };
    for (const Row& row : rows) {
        EXPECT_EQ(shown(row.text), row.variables) << row.text;
    }
}

TEST(EnvFile, NamesTheLineThatIsNone) {
    EXPECT_EQ(shown("A=1\n\nB"), "f:3: \"B\" is not a variable; expected NAME=VALUE, a comment or a blank line");
    for (const char* text : {"=1", "9A=1", "A B=1", "A-B=1", "export", "$A=1"}) {
        EXPECT_THAT(shown(text), HasSubstr("f:1: ")) << text;
    }
    EXPECT_THAT(shown("\uFF21=1"), HasSubstr("; character 1 is U+FF21"));
    EXPECT_EQ(shown("BIG=" + std::string(131'067, 'x')).size(), 131'072U);
    EXPECT_EQ(shown("\nBIG=" + std::string(131'068, 'x')),
              "f:2: BIG has 131068 bytes, but Linux allows at most 131067 in a variable of that name");
    EXPECT_THAT(shown(std::string_view("A=1\0002", 5)), HasSubstr("f:1: the value of A has a zero byte"));
}

}  // namespace
}  // namespace ddl::plan
