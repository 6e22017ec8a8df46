#include "run/workers/cut_json.hpp"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <vector>

namespace ddl::run {
namespace {

TEST(CutJson, KeepsWhatIsWhole) {
    const std::vector<std::pair<std::string, std::string>> cases = {
        {R"x({"a": "b", "c": [1, {"d": "e)x", R"x({"a": "b", "c": [1, {"d": "e (cut here)"}]})x"},
        {R"x({"a": "b", "na)x", R"x({"a": "b"})x"},
        {R"x({"a": "b", "name")x", R"x({"a": "b"})x"},
        {R"x({"a": "b", "name": )x", R"x({"a": "b"})x"},
        {R"x({"a": ["b", "c"], )x", R"x({"a": ["b", "c"]})x"},
        {R"x({"a": "b\)x", R"x({"a": "b (cut here)"})x"},
        {R"x({"a": "b\u00)x", R"x({"a": "b (cut here)"})x"},
        {"{\"a\": \"b\xc3", R"x({"a": "b (cut here)"})x"},
        {R"x({"a": "b"})x", R"x({"a": "b"})x"},
        {"{", "{}"},
        {"", ""},
    };
    for (const auto& [cut, closed] : cases) {
        EXPECT_EQ(close_cut_json(cut), closed);
    }
}

TEST(CutJson, WhereverItIsCutItCanBeRead) {
    const std::string whole = nlohmann::json{
        {"message",
         {{"message", "a \"quoted\"\nline \xf0\x9f\x98\x80 \\ end"},
          {"extraInfo", {{"py_callstack", "x"}, {"numbers", {1, 2.5, true}}}}}},
        {"timestamp", 17}}.dump(2, ' ', true);
    for (std::size_t size = 1; size <= whole.size(); ++size) {
        const std::string closed = close_cut_json(std::string_view(whole).substr(0, size));
        EXPECT_FALSE(nlohmann::json::parse(closed, nullptr, false).is_discarded()) << closed;
    }
}

}  // namespace
}  // namespace ddl::run
