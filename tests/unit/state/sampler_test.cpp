#include <gmock/gmock.h>

#include <algorithm>
#include <ddlaunch/sampler.hpp>
#include <map>
#include <numeric>
#include <random>

namespace {

using ddlaunch::Sampler;
using Indices = std::vector<std::uint64_t>;

Indices order_of(std::uint64_t samples, std::uint64_t seed, std::uint64_t epoch) {
    Sampler sampler(samples, samples, seed);
    sampler.seek(epoch * samples);
    return sampler.indices(0, 1);
}

TEST(Sampler, EachSampleComesOnceWhateverTheRanksAndBatches) {
    for (std::uint64_t seed = 0; seed < 300; ++seed) {
        SCOPED_TRACE(seed);
        std::mt19937_64 random(seed);
        const std::uint64_t samples = seed % 2 == 0 ? 1 + seed : 1 + random() % 1200;
        Indices all(samples);
        std::iota(all.begin(), all.end(), 0);
        for (std::uint64_t epoch = 0, position = 0; epoch < 2; ++epoch) {
            Indices seen;
            for (bool ended = false; !ended;) {
                Sampler sampler(samples, 1 + random() % 70, seed);
                sampler.seek(position);
                ASSERT_EQ(sampler.epoch(), epoch);
                const std::uint64_t ranks = 1 + random() % 9;
                for (int rank = 0; rank < static_cast<int>(ranks); ++rank) {
                    const Indices share = sampler.indices(rank, static_cast<int>(ranks));
                    ASSERT_LE(share.size() - sampler.batch_size() / ranks, 1U);
                    seen.insert(seen.end(), share.begin(), share.end());
                }
                ended = sampler.advance();
                position = sampler.position();
            }
            ASSERT_EQ(seen, order_of(samples, seed, epoch));
            std::sort(seen.begin(), seen.end());
            ASSERT_EQ(seen, all);
        }
    }
}

TEST(Sampler, TheOrderNeverChanges) {
    EXPECT_EQ(order_of(10, 7, 1), (Indices{8, 5, 3, 9, 1, 0, 6, 2, 4, 7}));
    EXPECT_EQ(Sampler(UINT64_MAX, 2).indices(0, 1), (Indices{17644031776787959595U, 1171986001288515409U}));
}

TEST(Sampler, AllOrdersAreEquallyLikely) {
    std::map<Indices, int> counts;
    for (std::uint64_t i = 0; i < 24000; ++i) {
        ++counts[order_of(4, i / 100, i % 100)];
    }
    EXPECT_EQ(counts.size(), 24U);
    for (const auto& [order, count] : counts) {
        EXPECT_NEAR(count, 1000, 125);  // four standard deviations
    }
}

// Asks for all batches at once, as a loader with many workers does.
std::vector<Indices> pass_of(ddlaunch::LoaderSampler& sampler) {
    std::vector<Indices> batches;
    for (sampler.reset(); const auto batch = sampler.next(1);) {
        batches.push_back(*batch);
    }
    return batches;
}

TEST(LoaderSampler, APassHasWhatIsLeftOfTheEpoch) {
    ddlaunch::World world;
    world.rank = 1;
    world.world_size = 2;
    ddlaunch::LoaderSampler sampler({9, 4}, world);
    ddlaunch::LoaderSampler of_loader = sampler;
    const std::vector<Indices> all = pass_of(of_loader);
    ASSERT_EQ(all.size(), 3U);
    EXPECT_EQ(all.front(), Sampler(9, 4).indices(world));
    EXPECT_EQ(all.back().size(), 1U);
    for (int done = 1; done <= 3; ++done) {
        sampler.advance();
        of_loader = sampler;
        EXPECT_EQ(pass_of(of_loader), std::vector(all.begin() + done, all.end()));
        EXPECT_EQ(sampler.epoch(), 0U);
    }
    EXPECT_THROW(of_loader.reset(), std::invalid_argument);
    sampler.next_epoch();
    EXPECT_EQ(pass_of(of_loader).size(), 3U);
    EXPECT_NE(pass_of(of_loader), all);
    sampler.next_epoch();  // as after a `break`
    EXPECT_EQ(sampler.epoch(), 2U);
    EXPECT_THROW(static_cast<void>(of_loader.next(4)), std::invalid_argument);
}

TEST(Sampler, RefusesNonsense) {
    EXPECT_THROW(Sampler(0, 1), std::invalid_argument);
    EXPECT_THROW(Sampler(1, 0), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(Sampler(1, 1).indices(2, 2)), std::invalid_argument);
    const ddl_sampler sampler{5, 5, 0, 0};
    Indices two{9, 9};
    EXPECT_EQ(ddl_sampler_indices(nullptr, 0, 1, two.data(), 2), 0U);
    EXPECT_EQ(ddl_sampler_indices(&sampler, 0, 0, two.data(), 2), 0U);
    EXPECT_EQ(ddl_sampler_indices(&sampler, 0, 1, two.data(), 1), 5U);
    EXPECT_EQ(two[1], 9U);
}

}  // namespace
