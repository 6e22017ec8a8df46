#include "run/output/standstill.hpp"

#include <gtest/gtest.h>

namespace ddl::run {
namespace {

using namespace std::chrono_literals;

constexpr Instant kRoundStart{1000s};

TEST(Standstill, WhoTakesALittleIsSlowAndWhoTakesNothingHangs) {
    Standstill reader;
    EXPECT_FALSE(reader.hangs(kRoundStart + 1h)) << "nothing waits for him";
    reader.something_waits(kRoundStart);
    reader.something_waits(kRoundStart + 900ms);
    EXPECT_FALSE(reader.hangs(kRoundStart + 999ms));
    EXPECT_TRUE(reader.hangs(kRoundStart + 1s)) << "since the first byte that waits";
    reader.has_taken(kRoundStart + 1s, true);
    EXPECT_FALSE(reader.hangs(kRoundStart + 1900ms));
    EXPECT_TRUE(reader.hangs(kRoundStart + 2s));
    reader.has_taken(kRoundStart + 2s, false);
    EXPECT_FALSE(reader.is_waiting());
    EXPECT_FALSE(reader.hangs(kRoundStart + 1h));
}

}  // namespace
}  // namespace ddl::run
