#include "state/checkpoints/load_plan.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <cstring>
#include <random>
#include <set>

#include "ddlaunch/version.h"

namespace ddl::state {
namespace {

TEST(LoadPlan, AllGetTheNewestWithOneTransferPerNodeAtMost) {
    for (unsigned seed = 0; seed < 2000; ++seed) {
        SCOPED_TRACE(seed);
        std::mt19937 random(seed);
        const auto some = [&] {
            return random() % 4 > 0 ? Stamp() : Stamp{1 + random() % 2, 1, random() % 2};
        };
        std::vector<Offer> offers(1 + random() % 20);
        Stamp disk;
        for (Offer& offer : offers) {
            offer = {random() % 6, {some()}, {random(), 0, 0, ""}};
            disk = std::max(disk, offer.holdings.on_disk);
        }
        const std::vector<LoadTask> tasks = plan_load(offers, {});
        std::set<std::uint64_t> supplied;
        std::set<std::size_t> origins;
        for (std::size_t rank = 0; rank < tasks.size(); ++rank) {
            const LoadTask& task = tasks[rank];
            ASSERT_TRUE(task.newest == disk && task.mark.run > disk.run);
            ASSERT_EQ(task.contact.secret, offers[task.source].contact.secret);
            ASSERT_EQ(std::ranges::count(tasks, rank, &LoadTask::source), task.receivers + (task.source == rank));
            if (task.source == rank || offers[task.source].node != offers[rank].node) {
                ASSERT_TRUE(supplied.insert(offers[rank].node).second);
            }
            std::size_t origin = rank;
            for (std::size_t hops = 0; tasks[origin].source != origin; origin = tasks[origin].source) {
                ASSERT_LT(++hops, tasks.size());
            }
            ASSERT_TRUE(offers[origin].holdings.on_disk == task.newest);
            origins.insert(origin);
        }
        ASSERT_EQ(origins.size(), 1U);
    }
}

TEST(LoadPlan, OffersAndTasksPassThroughTheStore) {
    const Offer offer{4, {{3, 2, 83}, 7}, {1, 2, 3, "10.0.0.1", "fd00::1"}};
    LoadTask sent = plan_load({decode_offer(encode_offer(offer)).value()}, {}).front();
    sent.error = "why";
    const LoadTask task = decode_task(encode_task(sent) + "-").value();  // the next attempt may append to it
    EXPECT_TRUE(task.newest == offer.holdings.on_disk && task.secret == 1 && task.mark.training == 7);
    EXPECT_TRUE(task.contact.port == 3 && task.contact.address == "10.0.0.1");
    EXPECT_EQ(task.contact.named_address, "fd00::1");
    EXPECT_EQ(task.error, "why");
    EXPECT_FALSE(decode_task("-"));
}

TEST(LoadPlan, ARankOfAnotherReleaseFailsTheLoadOfAll) {
    std::string other = encode_offer({});
    other.replace(other.find(DDLAUNCH_VERSION), std::strlen(DDLAUNCH_VERSION), "99.0.0");
    for (const LoadTask& task : plan_load({{}, {}, decode_offer(other).value()}, {})) {
        EXPECT_THAT(task.error, testing::StartsWith("rank 2 has another release of ddlaunch's library than rank 0"));
    }
}

TEST(LoadPlan, AThousandNodesTakeTheTimeOfTenTransfers) {
    std::vector<Offer> offers;
    for (std::uint64_t node = 0; node < 1024; ++node) {
        offers.push_back({node, {{1, 1, 1}}, {}});
    }
    const std::vector<LoadTask> tasks = plan_load(offers, {});
    std::vector<int> busy_until(tasks.size());
    for (std::size_t rank = 1; rank < tasks.size(); ++rank) {
        busy_until[rank] = ++busy_until[tasks[rank].source];
    }
    EXPECT_EQ(std::ranges::max(busy_until), 10);
}

}  // namespace
}  // namespace ddl::state
