// The records, and channels of several ranks in threads. Real jobs are in tests/integration/test_collectives.py.
#include <gmock/gmock.h>
#include <sys/mman.h>

#include <cmath>
#include <ddlaunch/collectives.hpp>
#include <limits>
#include <list>

#include "unit/worker/loopback.hpp"
#include "worker/collectives/channel.hpp"

namespace ddl::worker {
namespace {

using namespace std::chrono_literals;
using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;

template <class Number>
Number reduced(ddl_reduction reduction, const std::vector<Number>& by_rank) {
    const CollectiveCall call{CollectiveKind::kAllReduce, sizeof(Number), 0, ddlaunch::detail::type_of<Number>(),
                              reduction};
    std::vector<std::string> requests;
    for (const Number number : by_rank) {
        requests.push_back(*encode_request(call, ddlaunch::detail::bytes_of_part(number), 0, 1));
    }
    Number result{};
    ddlaunch::detail::assign_part(result, combine_requests(requests)->front());
    return result;
}

template <class... Numbers>
void expect_arithmetic() {
    const auto expect = []<class Number>(Number) {
        using Limits = std::numeric_limits<Number>;
        EXPECT_EQ(reduced<Number>(DDL_SUM, {2, 3, 7}), 12);
        EXPECT_EQ(reduced<Number>(DDL_PRODUCT, {2, 3, 7}), 42);
        EXPECT_EQ(reduced<Number>(DDL_MIN, {Limits::max(), Limits::lowest(), 1}), Limits::lowest());
        EXPECT_EQ(reduced<Number>(DDL_MAX, {Limits::lowest(), Limits::max(), 1}), Limits::max());
    };
    (expect(Numbers()), ...);
}

TEST(CollectiveRecords, EveryTypeIsReducedInRankOrder) {
    expect_arithmetic<signed char, short, int, long, unsigned char, unsigned short, unsigned, unsigned long long, float,
                      double>();
    EXPECT_EQ(reduced<long>(DDL_SUM, {INT64_MAX, 1}), INT64_MIN);
    EXPECT_EQ(reduced<float>(DDL_SUM, {1e30F, -1e30F, 1}), 1);
    EXPECT_EQ(reduced<float>(DDL_SUM, {1, 1e30F, -1e30F}), 0);
    for (const ddl_reduction reduction : {DDL_MIN, DDL_MAX}) {
        EXPECT_TRUE(std::isnan(reduced<float>(reduction, {NAN, 1})));
        EXPECT_TRUE(std::isnan(reduced<float>(reduction, {1, NAN})));
    }
}

TEST(CollectiveRecords, TheLimitCountsAllRanks) {
    const std::string data(DDL_MAX_COLLECTIVE_BYTES / 4, 'a');
    const CollectiveCall gather{CollectiveKind::kAllGather, data.size()};
    EXPECT_TRUE(encode_request(gather, data, 0, 4));
    EXPECT_THAT(encode_request(gather, data, 0, 5).error().message, HasSubstr("limit of 838860 for each rank"));
    EXPECT_TRUE(encode_request({CollectiveKind::kBroadcast, data.size()}, data, 0, 5));
    EXPECT_FALSE(encode_request({CollectiveKind::kBroadcast, DDL_MAX_COLLECTIVE_BYTES + 1}, {}, 1, 5));
    EXPECT_FALSE(encode_request({}, {}, 0, 131'073));
}

TEST(Collectives, AWorldOfOneKeepsItsValues) {
    std::vector<double> weights{1, 2};
    int pair[2] = {3, 4};
    ddlaunch::barrier();
    ddlaunch::broadcast(weights, 0);
    ddlaunch::broadcast(pair, 0);
    EXPECT_THAT(pair, ElementsAre(3, 4));
    EXPECT_THAT(ddlaunch::all_reduce(weights, ddlaunch::Reduction::kSum), ElementsAre(1, 2));
    EXPECT_THAT(ddlaunch::all_gather(std::string("host")), ElementsAre("host"));
    EXPECT_THAT(ddlaunch::all_gather(true), ElementsAre(true));
    EXPECT_THAT(ddlaunch::all_gather(std::vector<int>()), ElementsAre(ElementsAre()));
}

TEST(Collectives, MistakesInCAreNamed) {
    int number = 0;
    const auto error = [](ddl_status status) {
        return status == DDL_INVALID ? ddl_last_error() : "";
    };
    EXPECT_THAT(error(ddl_broadcast(&number, 4, 1, 0)), HasSubstr("the root must be a rank from 0 to 0"));
    EXPECT_THAT(error(ddl_all_gather(nullptr, &number, 4, 0)), HasSubstr("the input is NULL"));
    EXPECT_THAT(error(ddl_all_gather(&number, nullptr, 4, 0)), HasSubstr("the output is NULL"));
    EXPECT_THAT(error(ddl_all_reduce(&number, &number, 1, ddl_type(DDL_SUM), DDL_SUM, 0)), HasSubstr("a ddl_type"));
    EXPECT_THAT(error(ddl_all_reduce(&number, &number, (SIZE_MAX >> 2U) + 2, DDL_INT32, DDL_SUM, 0)),
                HasSubstr("over the limit"));
    EXPECT_EQ(ddl_broadcast(nullptr, 0, 0, 0), DDL_OK);
    void* const on_gpu = ::mmap(nullptr, 4, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    EXPECT_THAT(error(ddl_all_gather(on_gpu, &number, 4, 0)), HasSubstr("the input is not host memory"));
    EXPECT_THAT(error(ddl_all_gather(&number, on_gpu, 4, 0)), HasSubstr("the output is not host memory"));
}

class Channels : public testing::Test {
protected:
    struct Process {
        CollectiveChannel channel;
        int rank;
        int world_size;

        // The values without gaps, or the error.
        std::string call(const CollectiveCall& what, const std::string& data, std::chrono::milliseconds timeout) {
            try {
                std::string all;
                for (const auto& value :
                     channel.run(what, request_or_throw(what, data, rank, world_size), Deadline(timeout))) {
                    all += value;
                }
                return all;
            } catch (const ddlaunch::StoreError& error) {
                return error.what();
            }
        }
        std::string gather(const std::string& data, std::chrono::milliseconds timeout = 60s) {
            return call({CollectiveKind::kAllGatherAnySize, 1}, data, timeout);
        }
    };

    ddlaunch::Store connect() const {
        return {"127.0.0.1", server.port()};
    }

    std::vector<Process> start(int world_size) const {
        std::vector<Process> processes;
        for (int rank = 0; rank < world_size; ++rank) {
            processes.push_back({{connect(), rank, world_size}, rank, world_size});
        }
        return processes;
    }

    static std::vector<std::string> on_all(std::vector<Process>& processes,
                                           const std::function<std::string(Process&)>& action) {
        std::vector<std::string> results(processes.size());
        std::list<std::jthread> threads;
        for (std::size_t i = 0; i < processes.size(); ++i) {
            threads.emplace_back([&, i] { results[i] = action(processes[i]); });
        }
        threads.clear();
        return results;
    }

    static std::string gather_ranks(Process& process) {
        return process.gather(std::to_string(process.rank));
    }

    test::LoopbackStore server;
};

TEST_F(Channels, StepsDoNotGrowTheStore) {
    auto processes = start(3);
    EXPECT_THAT(on_all(processes, gather_ranks), Each("012"));
    const std::int64_t keys = connect().num_keys();
    for (int step = 0; step < 6; ++step) {
        const CollectiveCall call{CollectiveKind::kBroadcast, 1, step % 3};
        EXPECT_THAT(on_all(processes, [&](Process& one) { return one.call(call, std::to_string(one.rank), 60s); }),
                    Each(std::to_string(step % 3)));
    }
    EXPECT_EQ(connect().num_keys(), keys);
}

TEST_F(Channels, ATimeoutNamesTheMissingAndTheCallCanBeRepeated) {
    auto processes = start(4);
    for (int step = 0; step < 2; ++step) {
        EXPECT_THAT(processes[2].gather("2", 0ms), testing::EndsWith("timed out waiting for ranks 0, 1, 3"));
        EXPECT_THAT(processes[0].gather("0", 0ms), testing::EndsWith("timed out waiting for ranks 1, 3"));
        EXPECT_THAT(processes[0].gather("other", 0ms), HasSubstr("repeat that call before making another"));
        EXPECT_THAT(on_all(processes, gather_ranks), Each("0123"));
    }
    Process alone{{connect(), 1, 1000}, 1, 1000};
    EXPECT_THAT(alone.gather("", 0ms), testing::EndsWith("15, 16 and 983 more"));
}

TEST_F(Channels, EveryRankHearsOfADisagreementAndCanGoOn) {
    auto processes = start(3);
    const auto disagree = [](Process& one) {
        return one.call({CollectiveKind::kAllReduce, 4, 0, one.rank == 2 ? DDL_FLOAT : DDL_INT32, DDL_SUM}, "1234",
                        60s);
    };
    EXPECT_THAT(on_all(processes, disagree),
                Each("the ranks disagree: rank 0 calls all_reduce(sum of 1 int32), but rank 2 calls "
                     "all_reduce(sum of 1 float)"));
    EXPECT_THAT(on_all(processes, gather_ranks), Each("012"));
}

// Each digit of `history` is a rank that makes a call without waiting, or none. So the earlier processes end in every
// state of their first steps. The same store then serves new ones, of which `early` comes first.
TEST_F(Channels, NothingOfEarlierProcessesIsTaken) {
    for (int history = 0; history < 3 * 3 * 3 * 3; ++history) {
        for (const int early : {0, 1}) {
            auto earlier = start(2);
            for (int rest = history; rest > 0; rest /= 3) {
                if (rest % 3 > 0) {
                    earlier[static_cast<std::size_t>(rest % 3 - 1)].gather("stale", 0ms);
                }
            }
            auto processes = start(2);
            ASSERT_THAT(processes[static_cast<std::size_t>(early)].gather(std::to_string(early), 0ms),
                        HasSubstr("waiting for rank " + std::to_string(1 - early)));
            ASSERT_THAT(on_all(processes, gather_ranks), Each("01")) << history;
        }
    }
}

}  // namespace
}  // namespace ddl::worker
