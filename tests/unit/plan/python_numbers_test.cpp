// Numbers as Python has them. The expected values are int()'s, float()'s and repr()'s.
#include "plan/launchers/python_numbers.hpp"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace ddl::plan {
namespace {

TEST(PythonNumbers, DecimalsAreAsShortAsPythons) {
    for (const auto& [value, text] : std::vector<std::pair<double, std::string>>{{1, "1.0"},
                                                                                 {0, "0.0"},
                                                                                 {0.1, "0.1"},
                                                                                 {-2.5, "-2.5"},
                                                                                 {1e-4, "0.0001"},
                                                                                 {1e-5, "1e-05"},
                                                                                 {123456.789, "123456.789"},
                                                                                 {1e15, "1000000000000000.0"},
                                                                                 {1e16, "1e+16"},
                                                                                 {1.0 / 3, "0.3333333333333333"},
                                                                                 {1e300 * 1e300, "inf"}}) {
        EXPECT_EQ(python_decimal(value), text);
    }
}

TEST(PythonNumbers, WholeOnes) {
    for (const auto& [text, value] :
         std::vector<std::pair<const char*, std::optional<std::int64_t>>>{{"2", 2},
                                                                          {" +1_000\n", 1'000},
                                                                          {"08", 8},
                                                                          {"-3", -3},
                                                                          {"2\u00A0", 2},
                                                                          {"", std::nullopt},
                                                                          {"2.0", std::nullopt},
                                                                          {"1__0", std::nullopt},
                                                                          {"_1", std::nullopt},
                                                                          {"1_", std::nullopt},
                                                                          {"1 0", std::nullopt},
                                                                          {"0x10", std::nullopt},
                                                                          {"auto", std::nullopt},
                                                                          {"99999999999999999999", std::nullopt}}) {
        EXPECT_EQ(python_int(text), value) << text;
    }
}

TEST(PythonNumbers, OthersToo) {
    for (const auto& [text, value] :
         std::vector<std::pair<const char*, std::optional<double>>>{{"1", 1.0},
                                                                    {"1e-3", 0.001},
                                                                    {"-.5", -0.5},
                                                                    {"+1_0.0 ", 10.0},
                                                                    {"1E8", 1e8},
                                                                    {"0x10", std::nullopt},
                                                                    {"1,5", std::nullopt},
                                                                    {"1e", std::nullopt},
                                                                    {".", std::nullopt},
                                                                    {"", std::nullopt},
                                                                    {"- 1", std::nullopt},
                                                                    {"auto", std::nullopt}}) {
        EXPECT_EQ(python_float(text), value) << text;
    }
    EXPECT_EQ(python_decimal(*python_float("-Infinity")), "-inf");
}

}  // namespace
}  // namespace ddl::plan
