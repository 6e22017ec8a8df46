#include "run/output/standstill.hpp"

#include <gtest/gtest.h>

namespace ddl::run {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart{1000s};

TEST(Standstill, WhoTakesALittleIsSlowAndWhoTakesNothingHangs) {
    Standstill reader;
    EXPECT_FALSE(reader.hangs(kStart + 1h)) << "nothing waits for him";
    reader.something_waits(kStart);
    reader.something_waits(kStart + 900ms);
    EXPECT_FALSE(reader.hangs(kStart + 999ms));
    EXPECT_TRUE(reader.hangs(kStart + 1s)) << "since the first byte that waits";
    reader.has_taken(kStart + 1s, true);
    EXPECT_FALSE(reader.hangs(kStart + 1900ms));
    EXPECT_TRUE(reader.hangs(kStart + 2s));
    reader.has_taken(kStart + 2s, false);
    EXPECT_FALSE(reader.is_waiting());
    EXPECT_FALSE(reader.hangs(kStart + 1h));
}

}  // namespace
}  // namespace ddl::run
