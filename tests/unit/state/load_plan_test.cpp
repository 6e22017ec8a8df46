#include "state/checkpoints/load_plan.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <random>
#include <set>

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
        Stamp memory;
        Stamp disk;
        for (Offer& offer : offers) {
            offer = {random() % 6, {some(), some()}, {random(), 0, 0, ""}};
            memory = std::max(memory, offer.holdings.in_memory);
            disk = std::max(disk, offer.holdings.on_disk);
        }
        const std::vector<LoadTask> tasks = plan_load(offers, {});
        std::set<std::uint64_t> supplied;
        std::set<std::size_t> origins;
        for (std::size_t rank = 0; rank < tasks.size(); ++rank) {
            const LoadTask& task = tasks[rank];
            ASSERT_TRUE(task.newest == std::max(memory, disk) && task.from_disk == (disk > memory));
            ASSERT_TRUE(task.mark.run > disk.run && task.mark.run >= memory.run);
            ASSERT_EQ(task.contact.secret, offers[task.source].contact.secret);
            ASSERT_EQ(std::ranges::count(tasks, rank, &LoadTask::source), task.receivers + (task.source == rank));
            if (task.source == rank || offers[task.source].node != offers[rank].node) {
                ASSERT_TRUE(supplied.insert(offers[rank].node).second);
            }
            std::size_t origin = rank;
            for (std::size_t hops = 0; tasks[origin].source != origin; origin = tasks[origin].source) {
                ASSERT_LT(++hops, tasks.size());
            }
            ASSERT_TRUE((task.from_disk ? offers[origin].holdings.on_disk : offers[origin].holdings.in_memory) ==
                        task.newest);
            origins.insert(origin);
        }
        ASSERT_TRUE(disk <= memory || origins.size() == 1);
    }
}

TEST(LoadPlan, TheNamedAddressFollowsWhatReleasedLibrariesRead) {
    Offer offer{0, {}, {1, 2, 3, "10.0.0.1"}};
    const std::string released_offer = encode_offer(offer);
    const std::string released_task = encode_task(plan_load({offer}, {}).front());
    offer.contact.named_address = "fd00::1";
    const std::string task = encode_task(plan_load({decode_offer(encode_offer(offer)).value()}, {}).front());
    EXPECT_TRUE(encode_offer(offer).starts_with(released_offer) && task.starts_with(released_task));
    EXPECT_EQ(decode_task(task + "-").value().contact.named_address, "fd00::1") << "the next attempt may append to it";
}

TEST(LoadPlan, AThousandNodesTakeTheTimeOfTenTransfers) {
    std::vector<Offer> offers;
    for (std::uint64_t node = 0; node < 1024; ++node) {
        offers.push_back({node, {{}, {1, 1, 1}}, {}});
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
