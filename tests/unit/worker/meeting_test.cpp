// Starts, splits and barriers of many ranks as threads: what they cost the store, and what they leave in it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "ddlaunch/group_connecting.hpp"
#include "support/time_scale.hpp"
#include "tests/support/stand_in_nccl/scripted_nccl.hpp"
#include "unit/worker/loopback.hpp"

namespace ddlaunch {
namespace {

using namespace std::chrono_literals;
using nccl::detail::Request;
using testing::ElementsAre;
using testing::EndsWith;
using testing::IsEmpty;
using Traffic = ddl::test::LoopbackStore::Traffic;

constexpr int kMany = 160;  // from 129 ranks on, one rank looks up who is missing
constexpr std::size_t kIdBytes = 128;

std::string error_of(const std::function<void()>& call) {
    try {
        call();
    } catch (const std::runtime_error& error) {
        return error.what();
    }
    return "no error";
}

class Ranks : public testing::Test {
protected:
    Ranks() {
        scripted_nccl::script = &script_;
    }

    [[nodiscard]] Store connect() const {
        return {"127.0.0.1", server_.port(), {60s, 60s, false}};
    }

    // Returns the traffic of the median rank, without its greeting.
    Traffic run(int size, const std::function<void(const World&, Store&)>& play) {
        std::vector<Store> stores;
        while (std::ssize(stores) < size) {
            stores.push_back(connect());
        }
        static_cast<void>(server_.take_traffic());
        std::vector<std::future<void>> ranks;
        for (Store& store : stores) {
            World world;
            world.rank = static_cast<int>(ranks.size());
            world.world_size = size;
            ranks.push_back(std::async(std::launch::async, play, world, std::ref(store)));
        }
        for (auto& rank : ranks) {
            rank.get();
        }
        std::vector<Traffic> all = server_.take_traffic();
        std::ranges::sort(all, {}, [](const Traffic& each) { return each.received + each.sent; });
        return all.at(all.size() / 2);
    }

    static Request request(std::string name = "world") {
        Request made;
        made.name = std::move(name);
        made.timeout = 60s;
        made.share_devices = true;
        return made;
    }
    static Group start(const Request& request, const World& world, const Store& store) {
        const auto made = make_supervised(scripted_nccl::kCalls, request, world, &store, nullptr);
        if (made.supervisor) {
            made.supervisor->close();
        }
        return made.group;
    }
    [[nodiscard]] std::vector<std::string> keys() const {
        return connect().list_keys();
    }

    scripted_nccl::Script script_;
    ddl::test::LoopbackStore server_;
};

TEST_F(Ranks, AStartCostsFiveWritesAndTheIds) {
    for (const int size : {16, kMany}) {
        std::mutex mutex;
        std::set<std::string> seen;
        script_.in_init = [&](ncclComm*, const std::string& ids) {
            const std::lock_guard<std::mutex> lock(mutex);
            seen.insert(ids);
            return 0;
        };
        Request wanted = request();
        wanted.ranks_per_root = 8;
        const Traffic rank = run(size, [&](const World& world, Store& store) { start(wanted, world, store); });
        ASSERT_EQ(seen.size(), 1U);
        EXPECT_EQ(seen.begin()->size(), static_cast<std::size_t>(size / 8) * kIdBytes);
        EXPECT_LE(rank.reads, 5U);
        EXPECT_LT(rank.received, 1200U);
        EXPECT_LT(rank.sent, seen.begin()->size() + 100);
        EXPECT_THAT(keys(), IsEmpty());
    }
}

TEST_F(Ranks, ASplitCostsARankOnlyItsOwnGroup) {
    for (const int size : {16, kMany}) {
        const Traffic rank = run(size, [](const World& world, Store& store) {
            const int colour = world.rank < 4 ? Colour::kNoColour : world.rank / 4;
            const detail::Meeting meeting(world, store, "context", "grid", {Colour{colour, -world.rank}, {}}, 60s);
            const int first = 4 * colour;
            const std::vector<int> members = {first + 3, first + 2, first + 1, first};
            EXPECT_EQ(meeting.group().members, colour < 0 ? std::vector<int>() : members);
            EXPECT_EQ(meeting.group().rank, colour < 0 ? -1 : 3 - world.rank % 4);
        });
        EXPECT_LE(rank.reads, 5U);
        EXPECT_LT(rank.received, 1200U);
        EXPECT_LT(rank.sent, 100U);
        EXPECT_THAT(keys(), IsEmpty());
    }
}

TEST_F(Ranks, ABarrierCostsTwoWrites) {
    for (const int size : {16, kMany}) {
        const Traffic ranked =
            run(size, [](const World& world, Store& store) { store.barrier("b", world.rank, world.world_size); });
        const Traffic counted =
            run(size, [](const World& world, Store& store) { store.barrier("b", world.world_size); });
        for (const Traffic& rank : {ranked, counted}) {
            EXPECT_LE(rank.reads, 2U);
            EXPECT_LT(rank.received + rank.sent, 300U);
        }
        EXPECT_THAT(keys(), IsEmpty());
    }
}

TEST_F(Ranks, NothingStaysWhateverTheNames) {
    run(4, [](const World& world, Store& store) {
        for (int step = 0; step < 60; ++step) {
            const std::string name = std::to_string(step < 30 ? step : 30);
            Request wanted = request(name);
            if (step % 3 == 1) {
                wanted.colouring.own = Colour{(world.rank + step) % 2, 0};
            } else if (step % 3 == 2) {
                wanted.colouring.rule = rows_of(2);
            }
            EXPECT_EQ(start(wanted, world, store).size(), step % 3 == 0 ? 4 : 2);
        }
        for (int step = 0; step < 60; ++step) {
            store.barrier(std::to_string(step < 30 ? step : 30), world.rank, world.world_size);
            store.barrier("counted " + std::to_string(step), world.world_size);
        }
    });
    EXPECT_THAT(keys(), IsEmpty());
}

TEST_F(Ranks, ABarriersNameOnNewConnectionsIsANewBarrier) {
    std::atomic<int> arrived = 0;
    run(3, [&](const World& world, Store&) {
        for (int step = 1; step <= 40; ++step) {
            ++arrived;
            step <= 20 ? connect().barrier("b", world.rank, 3) : connect().barrier("b", 3);
            EXPECT_GE(arrived, 3 * step);
        }
    });
    EXPECT_THAT(keys(), IsEmpty());
}

TEST_F(Ranks, TheListOfADevicesUsersDoesNotGrow) {
    Request wanted = request();
    wanted.share_devices = false;
    run(2, [&](World world, Store& store) {
        world.local_world_size = 8;
        for (int step = 0; step < 3; ++step) {
            start(wanted, world, store);
        }
    });
    ASSERT_EQ(keys().size(), 1U);
    EXPECT_THAT(connect().get(keys().front()), testing::AnyOf("0 1 ", "1 0 "));
}

TEST_F(Ranks, OwnIdsAreExchangedAndRemoved) {
    run(6, [](const World& world, Store& store) {
        const Group group = find_group(world, nullptr, "own", {}, 0ms);
        EXPECT_EQ(nccl::detail::exchange_id_bytes(scripted_nccl::kCalls, group, store, 3, 60s).size(), 3 * kIdBytes);
    });
    EXPECT_EQ(script_.ids, 3);
    EXPECT_THAT(keys(), IsEmpty());
}

// Each of the calls times out without rank 7, and then succeeds with it.
TEST_F(Ranks, ManyRanksLearnWhoIsMissingWithoutReadingTheList) {
    using Call = std::function<void(const World&, Store&, std::chrono::milliseconds)>;
    const std::vector<std::pair<Call, std::string>> calls = {
        {[](const World& world, Store& store, auto limit) { store.barrier("b", world.rank, kMany, limit); },
         "for rank 7"},
        {[](const World& world, Store& store, auto limit) {
             detail::Meeting meeting(world, store, "context", "world", {}, limit);
             meeting.wait_for_all();
             meeting.leave({});
         },
         "rank 7 of the world never came"},
        {[](const World& world, Store& store, auto limit) {
             EXPECT_EQ(find_group(world, &store, "grid", {Colour{}, {}}, limit).size(), kMany);
         },
         "waiting for the colour of rank 7 of the world"}};
    for (const auto& each : calls) {
        std::atomic<int> timed_out = 0;
        const Traffic rank = run(kMany, [&](const World& world, Store& store) {
            if (world.rank != 7) {
                EXPECT_THAT(error_of([&] { each.first(world, store, ddl::time_scaled(700ms)); }),
                            EndsWith(each.second));
            }
            ++timed_out;
            while (timed_out < kMany) {
                std::this_thread::sleep_for(20ms);
            }
            each.first(world, store, 60s);
        });
        const std::size_t list_bytes = 530;
        EXPECT_LT(rank.sent, list_bytes / 2 + (&each == &calls.back() ? list_bytes : 0)) << each.second;
        EXPECT_LT(rank.reads, 20U) << each.second;
        EXPECT_EQ(keys().empty(), &each != &calls.back());
    }
}

TEST_F(Ranks, AProgramsOwnSplitMayBeRepeatedWithTheSameColours) {
    run(4, [](const World& world, Store& store) {
        for (int call = 0; call < 20; ++call) {
            EXPECT_THAT(find_group(world, &store, "grid", {Colour{world.rank % 2, 0}, {}}, 60s).members,
                        testing::ElementsAre(world.rank % 2, 2 + world.rank % 2));
        }
    });
}

TEST_F(Ranks, AtMostOneRankWaitsForTheStoreOnceNcclHasStarted) {
    constexpr int kRanks = 4;
    std::atomic<int> inside = 0;
    std::atomic<int> started = 0;
    std::atomic<bool> is_silent = false;
    script_.in_init = [&](ncclComm*, const std::string&) {
        ++inside;
        scripted_nccl::spin_until([&] { return is_silent.load(); });
        return 0;
    };
    const std::jthread silencer([&] {
        scripted_nccl::spin_until([&] { return inside == kRanks; });
        const auto silence = server_.silence();
        is_silent = true;
        const auto end = std::chrono::steady_clock::now() + 20s;
        scripted_nccl::spin_until([&] { return started >= kRanks - 1 || std::chrono::steady_clock::now() > end; });
        EXPECT_EQ(started, kRanks - 1);
    });
    run(kRanks, [&](const World& world, Store& store) {
        start(request(), world, store);
        ++started;
    });
    EXPECT_THAT(keys(), IsEmpty());
}

TEST_F(Ranks, TheRemoverOfKeysNeitherPollsForAStuckRankNorStaysWithIt) {
    std::atomic<int> inside = 0;
    std::atomic<bool> has_remover_started = false;
    script_.in_init = [&](ncclComm* comm, const std::string&) {
        ++inside;
        scripted_nccl::spin_until([&] { return comm->rank == 1 ? inside == 2 : has_remover_started.load(); });
        static_cast<void>(server_.take_traffic());
        return 0;
    };
    run(2, [&](const World& world, Store& store) {
        if (world.rank == 0) {
            EXPECT_EQ(start(request(), world, store).size(), 2);
            EXPECT_GT(store.num_keys(), 0);
            return;
        }
        Request last = request();
        last.on_start = [this](const auto&) {
            scripted_nccl::spin_until([this] { return Value(keys(), Contains(EndsWith("/entered ranks"))); });
        };
        start(last, world, store);
        std::size_t writes = 0;
        for (const Traffic& each : server_.take_traffic()) {
            writes += each.reads;
        }
        EXPECT_LE(writes, 7U);  // its signature; then twice a wait, its cancellation and a look at the list
        has_remover_started = true;
    });
}

TEST_F(Ranks, AStartOutlastsASilentStore) {
    run(2, [this](const World& world, Store& store) {
        Request wanted = request();
        wanted.on_start = [&](const auto&) {
            if (world.rank == 0) {
                std::this_thread::sleep_for(100ms);  // the other rank waits for the id
                const auto silence = server_.silence();
                std::this_thread::sleep_for(Store::kResyncLimit + 500ms);
            }
        };
        EXPECT_EQ(start(wanted, world, store).size(), 2);
    });
}

TEST_F(Ranks, AnAbortEndsAStartWhileTheStoreIsSilent) {
    run(1, [this](const World& world, Store& store) {
        std::unique_lock<std::mutex> silence;
        std::jthread aborter;
        Request wanted = request();
        wanted.on_start = [&](const auto& comm) {
            silence = server_.silence();
            aborter = std::jthread([comm] {
                std::this_thread::sleep_for(50ms);
                comm->request_abort();
            });
        };
        EXPECT_THAT(error_of([&] { start(wanted, world, store); }), EndsWith("was aborted"));
        silence.unlock();
        EXPECT_EQ(store.add("n", 7), 7);
        EXPECT_THAT(start(request(), world, store).members, ElementsAre(0));
        EXPECT_THAT(start(request(), world, store).members, ElementsAre(0)) << "the failed meeting keeps its number";
        EXPECT_EQ(script_.ids, 2);
    });
}

TEST_F(Ranks, ASlowLibraryConnectsWithoutRequestsAndEndsByAnInterrupt) {
    const Traffic rank = run(1, [](const World& world, Store& store) {
        detail::Meeting meeting(world, store, "context", "world", {}, 60s);
        meeting.wait_for_all();
        const auto released = std::make_shared<std::promise<void>>();
        const auto connect = [store, released, until = released->get_future().share()]() mutable {
            std::this_thread::sleep_for(200ms);
            store.interrupt();
            until.wait();
        };
        EXPECT_THROW(detail::connect_together(meeting, connect), StoreError);
        released->set_value();
    });
    EXPECT_LE(rank.reads, 2U);
}

}  // namespace
}  // namespace ddlaunch
