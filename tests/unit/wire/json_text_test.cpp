// Parsing JSON that is whole, too deep or cut off.
#include "wire/json_text.hpp"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <vector>

namespace ddl::wire {
namespace {

using nlohmann::json;

TEST(JsonText, GivesTheTreeThatNlohmannGives) {
    for (const char* text : {R"({"a": [1, -2, 2.5, true, null, "\u00e9", [], {}, [[{"b": 18446744073709551615}], 3]]})",
                             R"({"a": {"b": 1}, "c": 2, "a": [3]})", "7", R"("text")", "null"}) {
        EXPECT_EQ(parse_json(text).dump(), json::parse(text).dump());
    }
    for (const char* text : {"", "{", R"({"a": 1} x)", "[1e999]"}) {
        EXPECT_TRUE(parse_json(text).is_discarded()) << text;
    }
}

TEST(JsonText, DepthHasALimit) {
    const auto nested = [](std::size_t depth) {
        return std::string(depth, '[') + std::string(depth, ']');
    };
    EXPECT_TRUE(parse_json(nested(kMaxJsonDepth)).is_array());
    EXPECT_TRUE(parse_json(nested(kMaxJsonDepth + 1)).is_discarded());
    EXPECT_TRUE(parse_cut_json(std::string(60'000, '[')).is_discarded());
}

TEST(CutJson, KeepsWhatIsWhole) {
    const std::vector<std::pair<std::string, std::string>> cases = {
        {R"x({"a": "b", "c": [1, {"d": "e)x", R"x({"a": "b", "c": [1, {"d": "e (cut here)"}]})x"},
        {R"x({"a": "b", "name": )x", R"x({"a": "b", "name": null})x"},
        {R"x({"a": ["b", "c"], )x", R"x({"a": ["b", "c"]})x"},
        {R"x({"a": ["b", tr)x", R"x({"a": ["b"]})x"},
        {R"x({"a": "b\)x", R"x({"a": "b (cut here)"})x"},
        {R"x({"a": "b\u00)x", R"x({"a": "b (cut here)"})x"},
        {R"x({"a": "b\ud83d\ude0)x", R"x({"a": "b (cut here)"})x"},
        {"{\"a\": \"b\xc3", R"x({"a": "b (cut here)"})x"},
        {R"x({"a": "b"})x", R"x({"a": "b"})x"},
        {"{", "{}"},
    };
    for (const auto& [cut, closed] : cases) {
        EXPECT_EQ(parse_cut_json(cut).dump(), json::parse(closed).dump()) << cut;
    }
    EXPECT_TRUE(parse_cut_json(R"({"a": "b" no JSON, "c": "d)").is_discarded());
}

TEST(CutJson, WhereverItIsCutItCanBeRead) {
    for (const bool is_ascii : {true, false}) {
        const std::string whole = json{
            {"message",
             {{"message", "a \"quoted\"\nline \xf0\x9f\x98\x80 \\ end"},
              {"extraInfo", {{"py_callstack", "x"}, {"numbers", {-1, 2.5e30, true}}}}}},
            {"timestamp", 17}}.dump(2, ' ', is_ascii);
        for (std::size_t size = 1; size <= whole.size(); ++size) {
            EXPECT_TRUE(parse_cut_json(whole.substr(0, size)).is_object()) << whole.substr(0, size);
        }
    }
}

}  // namespace
}  // namespace ddl::wire
