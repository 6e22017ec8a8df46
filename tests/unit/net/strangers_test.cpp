// Who is evicted when connections from outside the job take too much.
#include "net/strangers.hpp"

#include <gmock/gmock.h>

#include <string>
#include <vector>

namespace ddl::net {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class StrangersAtAPort : public testing::Test {
protected:
    Strangers::Id add(const std::string& address, const std::string& name) {
        return strangers_.add(address, [this, name] { evicted_.push_back(name); });
    }

    Strangers strangers_;
    std::vector<std::string> evicted_;
};

TEST_F(StrangersAtAPort, AFloodDisplacesOnlyItself) {
    strangers_.set_limits(3, 1000);
    add("node", "agent");
    for (const char* name : {"a", "b", "c", "d"}) {
        add("flood", name);
    }
    EXPECT_THAT(evicted_, ElementsAre("a", "b"));
    EXPECT_EQ(strangers_.count(), 3U);
}

TEST_F(StrangersAtAPort, AmongEqualAddressesTheOldestGoes) {
    strangers_.set_limits(2, 1000);
    for (const char* name : {"c", "a", "b"}) {
        add(name, name);
    }
    EXPECT_THAT(evicted_, ElementsAre("c"));
}

TEST_F(StrangersAtAPort, TheLargestGoesWhenAllTogetherHaveTooManyBytes) {
    strangers_.set_limits(10, 100);
    const auto small = add("x", "small");
    strangers_.charge(add("y", "large"), 90);
    strangers_.charge(small, 10);
    EXPECT_THAT(evicted_, IsEmpty());
    strangers_.charge(small, 1);
    EXPECT_THAT(evicted_, ElementsAre("large"));
}

TEST_F(StrangersAtAPort, WhoHasLeftCountsNoMore) {
    strangers_.set_limits(1, 100);
    const auto first = add("x", "first");
    strangers_.charge(first, 100);
    strangers_.remove(first);
    strangers_.remove(first);
    strangers_.charge(first, 500);
    strangers_.charge(add("x", "second"), 100);
    EXPECT_THAT(evicted_, IsEmpty());
}

TEST_F(StrangersAtAPort, AFloodIsServedTenTimesASecond) {
    int served = 0;
    for (int millisecond = 0; millisecond < 3000; ++millisecond) {
        served += strangers_.take_flood_turn(Instant{} + std::chrono::milliseconds(millisecond)) ? 1 : 0;
    }
    EXPECT_EQ(served, 30);
}

TEST(StrangersCount, IsPerAddress) {
    Strangers strangers;
    const Strangers::Id first = strangers.add("a", [] {});
    static_cast<void>(strangers.add("a", [] {}));
    EXPECT_EQ(strangers.count_from("a"), 2U);
    EXPECT_EQ(strangers.count_from("b"), 0U);
    strangers.remove(first);
    EXPECT_EQ(strangers.count_from("a"), 1U);
}

}  // namespace
}  // namespace ddl::net
