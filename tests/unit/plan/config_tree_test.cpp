// Files of settings as trees: scalars as Python has them, lines, limits. The expected texts are PyYAML's and repr()'s.
#include "plan/config/config_tree.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "run/launch.hpp"

namespace ddl::plan {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;
using Kind = ConfigNode::Kind;

using Reader = Result<ConfigNode> (*)(std::string_view, const std::string&);

Result<ConfigNode> yaml_tree(std::string_view text, const std::string& file) {
    const Result<const DdlYamlModule*> module = run::yaml_module();
    return module ? read_yaml(**module, text, file) : unexpected(module.error());
}

std::string error_of(Reader read, const std::string& text) {
    const Result<ConfigNode> root = read(text, "f");
    return root ? "no error" : root.error().message;
}

TEST(ConfigTree, PlainScalarsAreWhatPyYamlMakesOfThem) {
    struct Row {
        const char* written;
        Kind kind;
        const char* text;
    };
    for (const Row& row : std::vector<Row>{{"", Kind::kNull, "None"},
                                           {"~", Kind::kNull, "None"},
                                           {"null", Kind::kNull, "None"},
                                           {"yes", Kind::kSwitch, "True"},
                                           {"On", Kind::kSwitch, "True"},
                                           {"NO", Kind::kSwitch, "False"},
                                           {"nO", Kind::kText, "nO"},
                                           {"0", Kind::kWhole, "0"},
                                           {"+12", Kind::kWhole, "12"},
                                           {"-3", Kind::kWhole, "-3"},
                                           {"100_000_000", Kind::kWhole, "100000000"},
                                           {"0x10", Kind::kWhole, "16"},
                                           {"-0b101", Kind::kWhole, "-5"},
                                           {"010", Kind::kWhole, "8"},
                                           {"08", Kind::kText, "08"},
                                           {"0o10", Kind::kText, "0o10"},
                                           {"0x", Kind::kText, "0x"},
                                           {"0x-1", Kind::kText, "0x-1"},
                                           {"-.INF", Kind::kDecimal, "-inf"},
                                           {".NaN", Kind::kDecimal, "nan"},
                                           {"1.0", Kind::kDecimal, "1.0"},
                                           {"1.", Kind::kDecimal, "1.0"},
                                           {".25", Kind::kDecimal, "0.25"},
                                           {"-1.5e-7", Kind::kDecimal, "-1.5e-07"},
                                           {"1.0e+8", Kind::kDecimal, "100000000.0"},
                                           {"1e8", Kind::kText, "1e8"},
                                           {"1.0e8", Kind::kText, "1.0e8"},
                                           {".", Kind::kText, "."},
                                           {"-.5", Kind::kText, "-.5"},
                                           {"10.0.0.1", Kind::kText, "10.0.0.1"},
                                           {"0,1", Kind::kText, "0,1"},
                                           {"-", Kind::kText, "-"}}) {
        const ConfigNode node = plain_scalar(row.written);
        EXPECT_EQ(node.kind, row.kind) << row.written;
        EXPECT_EQ(node.text, row.text) << row.written;
        EXPECT_EQ(node.written, row.written);
    }
}

TEST(ConfigTree, YamlAndJsonGiveTheSameTree) {
    const Result<ConfigNode> yaml = yaml_tree("# ours\na: 1\nb:\n  c: 'no'\n  d: [x, 2.0]\ne:\n", "f");
    const Result<ConfigNode> json =
        read_json("{\n\"a\": 1,\n\"b\": {\n  \"c\": \"no\",\n  \"d\": [\"x\",\n 2.0]}, \"e\": null}", "f");
    for (const Result<ConfigNode>& root : {yaml, json}) {
        ASSERT_TRUE(root) << root.error().message;
        ASSERT_EQ(root->items.size(), 3U);
        const ConfigNode& b = root->items[1];
        EXPECT_EQ(root->items[0].kind, Kind::kWhole);
        EXPECT_EQ(root->items[0].line, 2);
        EXPECT_EQ(b.key, "b");
        EXPECT_EQ(b.line, 3);
        ASSERT_EQ(b.items.size(), 2U);
        EXPECT_EQ(b.items[0].kind, Kind::kText);
        EXPECT_EQ(b.items[0].text, "no");
        EXPECT_EQ(b.items[0].line, 4);
        EXPECT_EQ(b.items[1].items[1].text, "2.0");
        EXPECT_EQ(root->items[2].kind, Kind::kNull);
    }
}

TEST(ConfigTree, ErrorsNameTheLine) {
    EXPECT_THAT(error_of(yaml_tree, "a: 1\nb: [1\n"), StartsWith("f:3: not YAML: "));
    EXPECT_THAT(error_of(yaml_tree, "a: 1\n\na: 2\n"), StartsWith("f:3: \"a\" is already set in line 1"));
    EXPECT_THAT(error_of(yaml_tree, "? [1]\n: 2\n"), HasSubstr("expected a name in front of the colon"));
    EXPECT_THAT(error_of(read_json, "{\"a\": 1,\n\"b\" 2}"), StartsWith("f:2: not JSON: "));
    EXPECT_THAT(error_of(read_json, "{\"a\": 1,\n\"a\": 2}"), StartsWith("f:2: \"a\" is already set"));
    EXPECT_THAT(error_of(read_json, ""), StartsWith("f:1: not JSON: "));
}

std::string texts_of(const Result<ConfigNode>& root) {
    std::string texts = root ? "" : root.error().message;
    for (const ConfigNode& entry : root ? root->items : std::vector<ConfigNode>()) {
        texts += entry.key + "=" + entry.text + " ";
    }
    return texts;
}

TEST(ConfigTree, LineEndsMakeNoDifference) {
    const std::string yaml = "a: 1\nb: x\n";
    const std::string json = "{\"a\": 1,\n\"b\": \"x\"}\n";
    for (const auto& [read, text] : {std::pair<Reader, std::string>(yaml_tree, yaml), {read_json, json}}) {
        std::string windows;
        std::string old_mac = text;
        for (const char c : text) {
            windows += c == '\n' ? "\r\n" : std::string(1, c);
        }
        std::replace(old_mac.begin(), old_mac.end(), '\n', '\r');
        for (const std::string& saved : {text, windows, old_mac, "\xEF\xBB\xBF" + windows}) {
            EXPECT_EQ(texts_of(read(saved, "f")), "a=1 b=x ");
            EXPECT_EQ(read(saved, "f")->items[1].line, 2);
        }
    }
    EXPECT_EQ(texts_of(yaml_tree("a: 1\n \t\n\t\nb: x\n\t", "f")), "a=1 b=x ");
    EXPECT_EQ(texts_of(yaml_tree("# caf\xE9\na: 1\n", "f")), "a=1 ");
    EXPECT_EQ(texts_of(yaml_tree("a: caf\xE9\n", "f")),
              "f:1: \"caf\xE9\" contains invalid UTF-8; save the file as UTF-8");
    EXPECT_EQ(texts_of(yaml_tree("a: caf\u00E9 \U0001F600\n", "f")), "a=caf\u00E9 \U0001F600 ");
}

TEST(ConfigTree, CharactersThatLookLikeOthersAreNamed) {
    const std::vector<std::pair<std::string, std::string>> rows = {
        {"a: 1\nb:\n\tc: 2\n", "line 3 has a tab in column 1"},
        {"```yaml\na: 1\n```\n", "line 1 has a Markdown code fence in column 1"},
        {"b:\n  c: 1\n\td: 2\n", "line 3 has a tab in column 1"},
        {"a:\u00A01\nb: 2\n", "line 1 has a no-break space (U+00A0) in column 3"},
        {"# \u00A0\n\u00E9: 1\na:\u20031\nb: 2\n", "line 3 has a typographic space (U+2003) in column 3"},
        {"a\uFF1A 1\nb: 2\n", "line 1 has a full-width character (U+FF1A) in column 2"}};
    for (const auto& [text, what] : rows) {
        EXPECT_THAT(error_of(yaml_tree, text), HasSubstr("not YAML"));
        EXPECT_THAT(error_of(yaml_tree, text), HasSubstr("; " + what));
    }
    EXPECT_THAT(error_of(read_json, "{\u201Ca\u201D: 1}"),
                HasSubstr("; line 1 has a curly quote (U+201C) in column 2"));
    EXPECT_THAT(error_of(yaml_tree, "a: [1\n"), Not(HasSubstr("; line")));
}

TEST(ConfigTree, SectionsTakeInOthers) {
    const std::string base = "base: &base {x: 1, y: 2}\nmore: &more {y: 3, z: 4}\n";
    const auto last = [&base](const std::string& text) {
        const Result<ConfigNode> root = yaml_tree(base + text, "f");
        return root ? texts_of(root->items.back()) : root.error().message;
    };
    EXPECT_EQ(last("a:\n  <<: *base\n  x: 5\n"), "x=5 y=2 ");
    EXPECT_EQ(last("a: {<<: [*base, *more]}\n"), "x=1 y=2 z=4 ");
    EXPECT_EQ(last("a: {<<: 3}\n"), "f:3: <<: expected a section, or a list of them");
}

TEST(ConfigTree, OneFileIsOneDocument) {
    EXPECT_EQ(texts_of(yaml_tree("---\na: 1\n...\n", "f")), "a=1 ");
    EXPECT_EQ(texts_of(yaml_tree("a: 1\n---\nb: 2\n", "f")),
              "f:2: not YAML: a second YAML document begins here; only one is allowed");
}

TEST(ConfigTree, SizeDepthAndAliasesHaveLimits) {
    const std::string deep(kMaxConfigDepth + 2, '[');
    const std::string closed = deep + std::string(deep.size(), ']');
    std::string aliases = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n";
    for (int i = 1; i < 8; ++i) {
        const std::string one = "*a" + std::to_string(i - 1) + ", ";
        aliases += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [";
        for (int j = 0; j < 10; ++j) {
            aliases += one;
        }
        aliases += "]\n";
    }
    EXPECT_THAT(error_of(yaml_tree, aliases), HasSubstr("more than"));
    for (const Reader read : {yaml_tree, read_json}) {
        EXPECT_THAT(error_of(read, closed), HasSubstr("levels"));
        EXPECT_THAT(error_of(read, std::string(kMaxConfigBytes + 1, ' ')), HasSubstr("larger than 1 MiB"));
    }
    std::string many = "[1";
    for (std::size_t i = 0; i < kMaxConfigNodes; ++i) {
        many += ",1";
    }
    EXPECT_THAT(error_of(read_json, many + "]"), HasSubstr("more than"));
}

}  // namespace
}  // namespace ddl::plan
