// What collectives and checkpoints ask of the store and of a directory, counted for worlds of two sizes.
#include <dirent.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <list>
#include <mutex>

#include "ddlaunch/state.hpp"
#include "state/checkpoints/comparison.hpp"
#include "unit/worker/loopback.hpp"
#include "worker/collectives/channel.hpp"

namespace {
std::atomic<int> listings = 0;
std::atomic<int> unlinks = 0;
}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {
DIR* __real_opendir(const char* path);
int __real_unlink(const char* path);
DIR* __wrap_opendir(const char* path) {
    ++listings;
    return __real_opendir(path);
}
int __wrap_unlink(const char* path) {
    ++unlinks;
    return __real_unlink(path);
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

namespace ddl::state {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using ddlaunch::Checkpoints;

struct Traffic {
    std::size_t requests = 0;
    std::size_t writes = 0;  // at most: the server may read two at once
    std::size_t sent = 0;
    std::size_t received = 0;
};

// Each rank is a node of its own. The parameter is their number.
class Ranks : public testing::TestWithParam<int> {
protected:
    ~Ranks() override {
        fs::remove_all(top);
    }

    ddlaunch::Store connect() const {
        return {"127.0.0.1", server.port()};
    }

    ddlaunch::World world(int rank) const {
        ddlaunch::World one;
        one.rank = one.node = rank;
        one.world_size = one.nodes = size;
        one.master_addr = "127.0.0.1";
        one.master_port = server.port();
        one.launched = one.store_is_served = true;
        return one;
    }

    // Returns the traffic of each connection that has had any, the largest first.
    std::vector<Traffic> on_all(const std::function<void(int rank)>& action) {
        static_cast<void>(take_traffic());
        listings = unlinks = 0;
        std::list<std::jthread> threads;
        for (int rank = 0; rank < size; ++rank) {
            threads.emplace_back([&action, rank] { EXPECT_NO_THROW(action(rank)); });
        }
        threads.clear();
        return take_traffic();
    }

    std::vector<Traffic> take_traffic() {
        const std::lock_guard lock(mutex);
        std::vector<Traffic> all;
        for (const auto& [id, one] : std::exchange(traffic, {})) {
            all.push_back(one);
        }
        std::ranges::sort(all, std::greater(), [](const Traffic& one) { return one.sent + one.received; });
        return all;
    }

    static void expect_at_most(std::span<const Traffic> all, const Traffic& limit) {
        for (const Traffic& one : all) {
            EXPECT_LE(one.requests, limit.requests);
            EXPECT_LE(one.writes, limit.writes);
            EXPECT_LE(one.sent, limit.sent);
            EXPECT_LE(one.received, limit.received);
        }
    }

    void count(core::ConnectionId id, std::string_view sent, std::size_t received) {
        const std::lock_guard lock(mutex);
        Traffic& one = traffic[id];
        one.writes += sent.empty() ? 0U : 1U;
        one.sent += sent.size();
        one.received += received;
        const auto [parser, is_new] = parsers.try_emplace(id);
        parser->second.feed(sent.substr(is_new ? kHandshakeBytes : 0));
        for (auto request = parser->second.next(); request && *request; request = parser->second.next()) {
            ++one.requests;
        }
    }

    std::vector<worker::CollectiveChannel> channels() const {
        std::vector<worker::CollectiveChannel> all;
        all.reserve(static_cast<std::size_t>(size));
        for (int rank = 0; rank < size; ++rank) {
            all.emplace_back(connect(), rank, size);
        }
        return all;
    }

    void gather(std::vector<worker::CollectiveChannel>& all, int rank, std::chrono::milliseconds limit = 60s) const {
        const worker::CollectiveCall call{worker::CollectiveKind::kAllGather, 8};
        const std::string request = worker::request_or_throw(call, "8 bytes.", rank, size);
        EXPECT_THAT(all[static_cast<std::size_t>(rank)].run(call, request, worker::Deadline(limit)),
                    testing::Each("8 bytes."));
    }

    static constexpr std::size_t kHandshakeBytes = 5;
    const int size = GetParam();
    const std::string top = ::mkdtemp(std::string("/tmp/ddlaunch-traffic-XXXXXX").data());
    std::mutex mutex;
    std::map<core::ConnectionId, Traffic> traffic;
    std::map<core::ConnectionId, wire::RequestParser> parsers;
    test::LoopbackStore server{[this](auto... seen) {
        count(seen...);
    }};
};

INSTANTIATE_TEST_SUITE_P(Few, Ranks, testing::Values(4, 16));

TEST_P(Ranks, ACollectiveTakesTwoWritesAndBringsLittleButItsResult) {
    auto all = channels();
    on_all([&](int rank) { gather(all, rank); });
    const auto counted = on_all([&](int rank) { gather(all, rank); });
    expect_at_most({counted.data(), 1}, {12, 5, SIZE_MAX, SIZE_MAX});
    expect_at_most(std::span(counted).subspan(1), {8, 3, 300, 8 * static_cast<std::size_t>(size) + 60});
    EXPECT_GE(std::ranges::count(counted, 2, &Traffic::writes), size - 2) << "all but the last to come and to go";
}

TEST_P(Ranks, ChannelsLeaveOneKeyHoweverManyThereAre) {
    for (int calls = 1; calls < 4; ++calls) {
        auto all = channels();
        for (int call = 0; call < calls; ++call) {
            on_all([&](int rank) { gather(all, rank); });
        }
        EXPECT_EQ(connect().num_keys(), 1);
    }
}

// They take turns, and never wait.
class ManyRanks : public Ranks {};
INSTANTIATE_TEST_SUITE_P(Many, ManyRanks, testing::Values(150, 300));

TEST_P(ManyRanks, OneRankSearchesForTheMissingAndAllNameThem) {
    auto all = channels();
    const auto try_from = [&](int first) {
        std::vector<std::string> errors;
        for (int rank = first; rank < size; ++rank) {
            try {
                gather(all, rank, 0ms);
            } catch (const ddlaunch::StoreError& error) {
                errors.emplace_back(error.what());
            }
        }
        return errors;
    };
    try_from(1);
    EXPECT_LT(std::ranges::count_if(take_traffic(), [](const Traffic& one) { return one.sent > 900; }), 80);
    EXPECT_THAT(try_from(1), testing::Each(testing::EndsWith("for rank 0")));
    expect_at_most(take_traffic(), {11, 10, 400, 60});
    on_all([&](int rank) { gather(all, rank); });
    EXPECT_EQ(connect().num_keys(), 1);
}

TEST_P(Ranks, LoadsTakeFewRequestsAndLeaveFourKeys) {
    for (std::uint64_t step = 0; step < 4; ++step) {
        const auto counted = on_all([&](int rank) {
            Checkpoints checkpoints(world(rank), top);
            EXPECT_EQ(checkpoints.load().has_value(), step > 0);
        });
        EXPECT_EQ(listings, size);
        expect_at_most({counted.data(), 1}, {21, 9, SIZE_MAX, SIZE_MAX});
        expect_at_most(std::span(counted).subspan(1), {14, 8, 900, 300});
        EXPECT_EQ(connect().num_keys(), step > 0 ? 4 : 3);
        Checkpoints alone({}, top);
        static_cast<void>(alone.load());
        alone.save(step, std::string("state"));
    }
}

TEST_P(Ranks, ShardsAreSavedWithoutAllRanksRecordsAndOneNodeCleans) {
    for (std::uint64_t step = 0; step < 9;) {
        std::vector<Checkpoints> all;
        all.reserve(static_cast<std::size_t>(size));
        for (int rank = 0; rank < size; ++rank) {
            all.emplace_back(world(rank), top);
        }
        on_all([&](int rank) { static_cast<void>(all[static_cast<std::size_t>(rank)].load()); });
        const auto save = [&](int rank) {
            all[static_cast<std::size_t>(rank)].save_shard(step, rank);
        };
        for (const bool is_first : {true, false, false}) {
            const auto counted = on_all(save);
            EXPECT_LE(listings, is_first ? 20 : 6);
            EXPECT_LE(unlinks, size + 2);
            expect_at_most(std::span(counted).subspan(1),
                           is_first ? Traffic{25, 10, 1200, 230} : Traffic{8, 3, 400, 90});
            ++step;
        }
        EXPECT_LE(connect().num_keys(), 4);
        EXPECT_EQ(std::distance(fs::directory_iterator(top), {}), 2 * (size + 1) + 1);
    }
}

// Pairs of nodes share a directory. Each holds a shard that a larger world has left, and one of an interrupted save.
TEST_P(Ranks, EveryDirectoryIsCleanedWhoeverSharesIt) {
    const auto directory = [this](int rank) {
        return top + "/" + std::to_string(rank / 2);
    };
    for (int rank = 0; rank < size; rank += 2) {
        fs::create_directory(directory(rank));
        std::ofstream(directory(rank) + "/run1-gen0-step0.ckpt.shard99-1") << "old";
        std::ofstream(directory(rank) + "/run1-gen0-step9.ckpt.shard1-1.2.partial") << "cut";
    }
    on_all([&](int rank) {
        Checkpoints checkpoints(world(rank), directory(rank));
        static_cast<void>(checkpoints.load());
        for (std::uint64_t step = 1; step < 5; ++step) {
            checkpoints.save_shard(step, rank);
        }
    });
    for (int rank = 0; rank < size; rank += 2) {
        EXPECT_EQ(std::distance(fs::directory_iterator(directory(rank)), {}), rank == 0 ? 7 : 5) << rank;
    }
}

TEST_P(Ranks, ComparisonsShareOneKeyAndOneRankIsFirstToFindADifference) {
    for (int load = 0; load < 20; ++load) {
        std::atomic<int> firsts = 0;
        on_all([&](int rank) {
            StateComparison comparison(std::to_string(load));
            for (std::uint64_t step = 1; step <= 8; ++step) {
                const std::string_view state = step == 8 && rank % 2 == 0 ? "other" : "equal";
                const auto difference = comparison.compare(world(rank), step, {&state, 1});
                EXPECT_TRUE(!difference || step == 8);
                firsts += difference ? 1 : 0;
            }
        });
        EXPECT_EQ(firsts, 1);
    }
    EXPECT_EQ(connect().num_keys(), 1);
}

}  // namespace
}  // namespace ddl::state
