// Ranks in threads that agree on numbers through a store.
#include "worker/snapshots/exchange.hpp"

#include <gmock/gmock.h>

#include <future>

#include "unit/worker/loopback.hpp"

namespace ddl::worker {
namespace {

using namespace std::chrono_literals;

TEST(Exchange, GivesAllTheGreatestAndLeavesOneKey) {
    constexpr std::uint64_t kRanks = 4;
    const test::LoopbackStore server;
    const auto take_part = [&server](std::uint64_t rank) {
        Exchange exchange(ddlaunch::Store("127.0.0.1", server.port()), kRanks);
        for (std::uint64_t call = 0; call < 50; ++call) {
            EXPECT_THAT(exchange.greatest({call + rank, ~rank}), testing::ElementsAre(call + kRanks - 1, UINT64_MAX));
        }
    };
    std::vector<std::future<void>> ranks(kRanks);
    for (std::uint64_t rank = 0; rank < kRanks; ++rank) {
        ranks[rank] = std::async(std::launch::async, take_part, rank);
    }
    ranks.clear();
    EXPECT_EQ(ddlaunch::Store("127.0.0.1", server.port()).num_keys(), 1);
}

TEST(Exchange, DoesNotWaitForARankThatHasLeft) {
    const test::LoopbackStore server;
    Exchange leaves(ddlaunch::Store("127.0.0.1", server.port()), 2);
    Exchange stays(ddlaunch::Store("127.0.0.1", server.port()), 2);
    auto first = std::async(std::launch::async, [&leaves] {
        static_cast<void>(leaves.greatest({1}));
        leaves.leave();
    });
    EXPECT_THAT(stays.greatest({2}), testing::ElementsAre(2));
    EXPECT_THROW(static_cast<void>(stays.greatest({2})), ddlaunch::StoreError);
}

TEST(Exchange, FailsForTheLateRankToo) {
    const test::LoopbackStore server;
    Exchange early(ddlaunch::Store("127.0.0.1", server.port()), 2);
    Exchange late(ddlaunch::Store("127.0.0.1", server.port()), 2);
    EXPECT_FALSE(early.greatest_within({0}, 0ms));
    EXPECT_FALSE(late.greatest_within({0}, 1h));
    auto next = std::async(std::launch::async, [&early] { return early.greatest({1}); });
    EXPECT_THAT(late.greatest({2}), testing::ElementsAre(2));
    EXPECT_THAT(next.get(), testing::ElementsAre(2));
}

}  // namespace
}  // namespace ddl::worker
