// Which edits of a Python module change its tokens.
#include "state/format/python_tokens.hpp"

#include <gtest/gtest.h>

#include <initializer_list>
#include <utility>

namespace ddl::state {
namespace {

using Edits = std::initializer_list<std::pair<std::string_view, std::string_view>>;

TEST(PythonTokens, CommentsAndLayoutDoNotCount) {
    for (const auto& [before, after] : Edits{
             {"", "# it's empty\n\n"},
             {"a=f(1,-2.e-3)**.5", "\xef\xbb\xbf# -*- coding: utf-8 -*-\r\na = f(1,  # (\r\n  - 2.e-3) \\\n ** .5\r\n"},
             {"if a:\n\tif b:\n\t\tc\nd", "if a:\n  if b:\n# no\n\n       c\n\f\nd\n"},
             {"a = '''\n#'''", "a = '''\r\n#'''  # '''"},
             {R"(a = r'\'#', '{')", R"(a = r'\'#' , '{' # })"},
             {R"(f"{a["#"]:#x}{{\N{EM DASH}{b:'>{c}}")", R"(f"{a["#"]:#x}{{\N{EM DASH}{b:'>{c}}" # ")"},
             {R"(if"{"in a:b)", R"(if "{" in a: b)"},
             {"0xe+1", "0xe + 1"},
         }) {
        EXPECT_EQ(python_tokens(before), python_tokens(after)) << after;
    }
}

TEST(PythonTokens, EveryOtherEditCounts) {
    for (const auto& [before, after] : Edits{
             {"not a", "nota"},
             {"a\n-b", "a -b"},
             {"a ** b", "a * * b"},
             {"1e-3", "1e - 3"},
             {"r'a'", "r 'a'"},
             {"if a:\n  b\n  c", "if a:\n  b\nc"},
             {"if a:\n    b\n    c", "if a:\n    b\n  c"},
             {"if a:\n\tb\n\tc", "if a:\n\tb\n c"},
             {"'a # b'", "'a # c'"},
             {R"('\' # a')", R"('\' # b')"},
             {"'''\n a'''", "'''\n  a'''"},
             {"f'{a=}'", "f'{a = }'"},
             {R"(f"{a["#"]} b")", R"(f"{a["#"]} c")"},
             {R"(rf"\{a["#"]} b")", R"(rf"\{a["#"]} c")"},
             {R"(t"{a:{b["#"]}} b")", R"(t"{a:{b["#"]}} c")"},
             {"f'''{# '''\na} # b'''", "f'''{# '''\na} # c'''"},
             {"# a\rb", "# a\rc"},
             {"'\xe9'", "# coding: latin-1\n'\xe9'"},
             {"# coding: utf-7\n#+AAo-a", "# coding: utf-7\n#+AAo-b"},
             {"'a # b", "'a # c"},
         }) {
        EXPECT_NE(python_tokens(before), python_tokens(after)) << after;
    }
}

TEST(PythonTokens, DeepNestingNeedsLittleStack) {
    std::string source;
    for (int level = 0; level < 100'000; ++level) {
        source += "f'{";
    }
    EXPECT_NE(python_tokens(source + "a"), python_tokens(source + "b"));
}

}  // namespace
}  // namespace ddl::state
