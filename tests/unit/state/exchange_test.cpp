// Ranks in threads that agree on numbers through a store.
#include "state/peers/exchange.hpp"

#include <gmock/gmock.h>

#include <future>

#include "unit/worker/loopback.hpp"

namespace ddl::state {
namespace {

using namespace std::chrono_literals;

TEST(Exchange, GivesAllTheGreatestAndLeavesNoKey) {
    constexpr std::uint64_t kRanks = 4;
    const test::LoopbackStore server;
    const auto take_part = [&server](std::uint64_t rank) {
        Exchange exchange(ddlaunch::Store("127.0.0.1", server.port()), static_cast<int>(rank), kRanks);
        for (std::uint64_t call = 0; call < 50; ++call) {
            EXPECT_THAT(exchange.greatest({call + rank, ~rank}), testing::ElementsAre(call + kRanks - 1, UINT64_MAX));
        }
    };
    std::vector<std::future<void>> ranks(kRanks);
    for (std::uint64_t rank = 0; rank < kRanks; ++rank) {
        ranks[rank] = std::async(std::launch::async, take_part, rank);
    }
    ranks.clear();
    EXPECT_EQ(ddlaunch::Store("127.0.0.1", server.port()).num_keys(), 0);
}

TEST(Exchange, DoesNotWaitForARankThatHasLeft) {
    const test::LoopbackStore server;
    Exchange leaves(ddlaunch::Store("127.0.0.1", server.port()), 0, 2);
    Exchange stays(ddlaunch::Store("127.0.0.1", server.port()), 1, 2);
    auto first = std::async(std::launch::async, [&leaves] {
        static_cast<void>(leaves.greatest({1}));
        leaves.leave();
    });
    EXPECT_THAT(stays.greatest({2}), testing::ElementsAre(2));
    EXPECT_THROW(static_cast<void>(stays.greatest({2})), ddlaunch::StoreError);
}

TEST(Exchange, FailsForTheLateRankToo) {
    const test::LoopbackStore server;
    Exchange early(ddlaunch::Store("127.0.0.1", server.port()), 0, 2);
    Exchange late(ddlaunch::Store("127.0.0.1", server.port()), 1, 2);
    EXPECT_FALSE(early.greatest_within({0}, 0ms));
    EXPECT_FALSE(late.greatest_within({0}, 1h));
    auto next = std::async(std::launch::async, [&early] { return early.greatest({1}); });
    EXPECT_THAT(late.greatest({2}), testing::ElementsAre(2));
    EXPECT_THAT(next.get(), testing::ElementsAre(2));
    EXPECT_EQ(ddlaunch::Store("127.0.0.1", server.port()).num_keys(), 0);
}

TEST(Exchange, TheKeysOfCallsThatNeverEndGoWithTheNextResume) {
    const test::LoopbackStore server;
    ddlaunch::Store store("127.0.0.1", server.port());
    Exchange closes(store.prefixed("old"), 0, 2);
    Exchange goes_on(store.prefixed("old"), 1, 2);
    EXPECT_FALSE(goes_on.greatest_within({0}, 0ms));
    goes_on.leave();
    closes.retire();
    ASSERT_GT(store.num_keys(), 0);
    Exchange::remove_retired(store);
    EXPECT_EQ(store.num_keys(), 0);
}

// One value of the store could not hold the copier's twelve numbers from each.
TEST(Exchange, TakesAHundredThousandRanks) {
    constexpr int kRanks = 100'000;
    const test::LoopbackStore server;
    ddlaunch::Store store("127.0.0.1", server.port());
    constexpr int kRanksPerKey = 16384;
    for (int first = 0; first < kRanks; first += kRanksPerKey) {
        store.set("1/values" + std::to_string(first),
                  std::string(std::size_t{kRanksPerKey} * 12 * 8, first > 0 ? '\1' : '\0'));
    }
    store.add("1/ranks", kRanks - 1);
    EXPECT_THAT(Exchange(store, kRanks - 1, kRanks).greatest(Exchange::Values(12)), testing::Each(0x0101010101010101U));
}

}  // namespace
}  // namespace ddl::state
