// Seeded histories of programs with trainings. seeds.hpp says how to replay one.
#include <gtest/gtest.h>

#include <cmath>
#include <iostream>

#include "sim/lifecycle_history.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

struct UsualExcuse {
    const char* name;
    double usual_share;  // of all histories
};

// In the order of Excuse.
constexpr std::array<UsualExcuse, kExcuses> kUsualExcuses{{{"all equal", 0.0035},
                                                           {"unrepeatable weights", 0.005},
                                                           {"only training", 0.009},
                                                           {"restart elsewhere", 0.0005},
                                                           {"requeue", 0.0025},
                                                           {"--resume or --name", 0.022}}};

// Shows the first history that fails, and then the seeds of each kind of failure. A few dozen failures are enough.
void play_histories(const Seeds& seeds, bool has_faults, LifecycleCounts& counts) {
    std::map<std::string, std::vector<std::uint64_t>> failures;
    std::size_t failed_histories = 0;
    for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count && failed_histories < 30; ++seed) {
        TrainingHistory history(seed, counts);
        const bool is_first_failure = failures.empty();
        try {
            history.play(has_faults);
        } catch (const BrokenPromise& broken) {
            failures[broken.what()].push_back(seed);
            ++failed_histories;
        }
        if (seeds.count == 1 || (is_first_failure && !failures.empty())) {
            std::cout << history.transcript();
        }
    }
    for (const auto& [promise, failed] : failures) {
        ADD_FAILURE() << "DDLAUNCH_SIM_SEED=" << failed.front() << ": " << promise << ", in " << failed.size()
                      << " histories: " << testing::PrintToString(failed);
    }
}

// A ceiling lies four standard deviations above the usual count.
void expect_few_wrong_results(const LifecycleCounts& counts, std::uint64_t histories) {
    for (std::size_t excuse = 0; excuse < kExcuses; ++excuse) {
        const auto& [name, usual_share] = kUsualExcuses.at(excuse);
        const double usual = usual_share * static_cast<double>(histories);
        const auto ceiling = static_cast<std::uint64_t>(usual + (4 * std::sqrt(usual)) + 2);
        std::cout << "excused as " << name << ": " << counts.excused.at(excuse) << ", at most " << ceiling << '\n';
        EXPECT_LE(counts.excused.at(excuse), ceiling) << "over the ceiling: " << name;
    }
}

TEST(LifecycleSimulation, RandomFaultsBreakNoInvariant) {
    const Seeds seeds = chosen_seeds({.count = 2000});
    LifecycleCounts counts;
    play_histories(seeds, true, counts);
    std::cout << counts.launches << " launches, " << counts.rounds << " rounds, " << counts.refusals << " refusals, "
              << counts.results << " results, " << counts.owed_resumes << " promised resumes, "
              << counts.explained_starts << " explained starts, " << counts.remedies << " remedies, "
              << counts.ended_chains << " ended chains, " << counts.second_runs << " second runs, "
              << counts.planned_stops << " planned stops, " << counts.unseen_ends << " unseen ends, "
              << counts.unseen_folders << " unseen folders\n";
    ASSERT_FALSE(HasFailure());
    expect_few_wrong_results(counts, seeds.count);
    EXPECT_LE(counts.unseen_ends, 5 + (seeds.count / 1000));
    EXPECT_LE(counts.unseen_folders, 10 + (seeds.count / 200));
    if (seeds.count >= 200) {
        EXPECT_GT(counts.owed_resumes, seeds.count / 2);
        EXPECT_GT(counts.ended_chains, seeds.count / 4);
        EXPECT_GT(counts.second_runs, seeds.count / 10);
        EXPECT_GT(counts.planned_stops, seeds.count / 4);
    }
}

TEST(LifecycleSimulation, WithoutFaultsNothingIsExcused) {
    LifecycleCounts counts;
    play_histories(chosen_seeds({.count = 1000}), false, counts);
    EXPECT_EQ(counts.excused, LifecycleCounts().excused);
    EXPECT_EQ(counts.refusals, 0U);
}

}  // namespace
}  // namespace ddl::sim
