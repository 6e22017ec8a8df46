// Which state a round loads: single cases, and random histories on real directories.
#include "state/checkpoints/load_choice.hpp"

#include <gmock/gmock.h>

#include <ddlaunch/state.hpp>
#include <filesystem>
#include <map>
#include <random>
#include <set>

#include "state/checkpoints/directory.hpp"

namespace ddl::state {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;
using wire::CheckpointMark;
using wire::Durability;

constexpr CheckpointMark kAtStep83{2, 1, 7, 3, 83, Durability::kDisk};

LoadChoice choose(const std::vector<Holdings>& holdings, bool may_start_over = false) {
    return choose_state(holdings, {.generation = 3, .new_training = 9, .may_start_over = may_start_over});
}

TEST(LoadChoice, AJobThatHasSavedAndFindsNothingStopsUnlessItMayStartOver) {
    const std::vector<Holdings> survivor = {{{}, 0, kAtStep83}};
    EXPECT_THAT(choose(survivor).error, HasSubstr("has reached step 83, but none of its present nodes"));
    const LoadChoice allowed = choose(survivor, true);
    EXPECT_THAT(allowed.warning, HasSubstr("starting over"));
    EXPECT_TRUE(allowed.error.empty() && allowed.mark.run == 3 && allowed.mark.training == 7);
}

TEST(LoadChoice, ASecondLoadAfterStartingOverKeepsRunAndTraining) {
    const CheckpointMark started_over = choose({{{}, 0, kAtStep83}}, true).mark;
    const LoadChoice again = choose({{{}, 0, started_over}, {{5, 1, 2}, 8}});
    EXPECT_TRUE(again.newest.run == 0 && again.mark.run == 3 && again.mark.training == 7);
}

TEST(LoadChoice, AJobWithoutAStateSaysThatItTakesUpALateNodesTraining) {
    const LoadChoice choice = choose({{{}, 0, {2, 1, 7, 1}}, {{5, 1, 2}, 8}});
    EXPECT_THAT(choice.warning, HasSubstr("resumes from run5-gen1-step2.ckpt at rank 1"));
}

TEST(LoadChoice, AProgramMayEmptyItsDirectoryWithinARound) {
    CheckpointMark mark = kAtStep83;
    mark.generation = 3;
    const LoadChoice choice = choose({{{}, 0, mark}});
    EXPECT_EQ(choice.error + choice.warning, "");
}

TEST(LoadChoice, GoingBackIsSaidAndWhatFollowsOutranksTheLostFiles) {
    const LoadChoice choice = choose({{{1, 1, 14}, 7, kAtStep83}});
    EXPECT_THAT(choice.warning, HasSubstr("is step 14: going back"));
    EXPECT_EQ(choice.mark.run, 3U);
}

TEST(LoadChoice, TwoTrainingsAtALaunchAreAnError) {
    EXPECT_THAT(choose({{{1, 1, 14}, 7}, {{5, 1, 2}, 8}}).error,
                HasSubstr("run1-gen1-step14.ckpt at rank 0 and run5-gen1-step2.ckpt at rank 1 belong to different"));
}

TEST(LoadChoice, FilesWithoutALabelCountAtALaunchButDoNotOvertakeAJob) {
    EXPECT_EQ(choose({{{1, 1, 14}, 7}, {{5, 1, 20}, 0}}).newest.step, 20U);
    const LoadChoice later = choose({{{3, 2, 83}, 7, kAtStep83}, {{5, 1, 99}, 0}});
    EXPECT_EQ(later.newest.step, 83U);
    EXPECT_THAT(later.warning, HasSubstr("step99.ckpt at rank 1 belongs to another training"));
}

// Jobs come and go on a few nodes. A file's data is the number of the training that really made it.
class History {
public:
    History(unsigned seed, std::string top) : random_(seed), top_(std::move(top)), shared_disks_(random_() % 4) {
        launch();
    }

    void play_round() {
        if (!is_running_ || random_() % 6 == 0) {
            launch();
        }
        const std::vector<std::size_t> members = some_nodes();
        ++generation_;
        is_running_ = load(members);
        for (auto steps = random_() % 4; is_running_ && steps > 0; --steps) {
            stamp_.step += 1 + random_() % 9;
            is_running_ = save(members.front());
        }
    }

    std::map<std::string, int> seen;  // how often each outcome came about

private:
    void launch() {
        mark_ = {};
        generation_ = truth_ = 0;
        stamp_ = {};
        has_saved_ = false;
        may_start_over_ = random_() % 2 == 0;
    }

    std::vector<std::size_t> some_nodes() {
        std::vector<std::size_t> nodes = {0, 1, 2, 3, 4};
        std::shuffle(nodes.begin(), nodes.end(), random_);
        nodes.resize(1 + random_() % 3);
        return nodes;
    }

    [[nodiscard]] CheckpointDirectory disk(std::size_t node) const {
        return {top_ + "/" + std::to_string(node < shared_disks_ ? 0 : node), 2};
    }

    // Of its newest file; 0: there is none.
    static std::uint64_t truth_on(const CheckpointDirectory& directory) {
        const auto image = directory.read(directory.newest(), {});
        return image ? wire::word_at(image->bytes().substr(kCheckpointHeaderBytes), 0) : 0;
    }

    bool load(const std::vector<std::size_t>& members) {
        std::vector<Holdings> holdings;
        bool sees_last_state = false;
        for (const std::size_t node : members) {
            holdings.push_back({disk(node).newest(), disk(node).training(), mark_});
            const bool is_own = truth_ != 0 && truth_on(disk(node)) == truth_;
            sees_last_state |= is_own && holdings.back().on_disk == last_;
        }
        const LoadChoice choice = choose_state(holdings, {generation_, ++sequence_, ++sequence_, may_start_over_});
        const bool has_found = choice.newest.run > 0;
        if (!choice.error.empty()) {
            ++seen[truth_ == 0 ? "two trainings" : "stopped"];
            EXPECT_TRUE(truth_ == 0 || (has_saved_ && !may_start_over_ && !sees_last_state)) << choice.error;
            return false;
        }
        const std::uint64_t loaded = has_found ? truth_on(disk(members[choice.reader])) : truth_;
        EXPECT_TRUE(truth_ == 0 || loaded == truth_) << "it has loaded another training";
        EXPECT_TRUE(has_found || !has_saved_ || may_start_over_) << "it has started over";
        EXPECT_TRUE(choice.newest.step >= stamp_.step || (!sees_last_state && !choice.warning.empty())) << "gone back";
        ++seen[choice.newest.step < stamp_.step ? "went back" : "went on"];
        truth_ = loaded;
        has_saved_ = has_found;
        mark_ = choice.mark;
        last_ = has_found ? choice.newest : Stamp{UINT64_MAX};
        stamp_ = {mark_.run, generation_, choice.newest.step};
        return true;
    }

    void note_save() {
        truth_ = truth_ != 0 ? truth_ : ++sequence_;
        last_ = stamp_;
        mark_.step = stamp_.step;
        mark_.durability = Durability::kDisk;
    }

    bool save(std::size_t node) {
        CheckpointDirectory directory = disk(node);
        directory.write_for(mark_.training, true);
        note_save();
        const Stamp before = directory.newest();
        const bool is_foreign = truth_on(directory) != 0 && truth_on(directory) != truth_;
        const std::string data = wire::encode_words({truth_});
        const std::string_view part = data;
        try {
            directory.write(stamp_, {&part, 1});
        } catch (const ddlaunch::CheckpointError& error) {
            ++seen["refused"];
            EXPECT_TRUE(is_foreign && directory.newest() == before) << error.what();
            return false;
        }
        EXPECT_FALSE(is_foreign) << "it has written among another training's files";
        has_saved_ = true;
        return true;
    }

    std::mt19937 random_;
    std::string top_;
    std::size_t shared_disks_;  // the first so many nodes have one disk
    std::uint64_t sequence_ = 0;
    // Of the present job.
    bool is_running_ = true;
    bool may_start_over_ = false;
    bool has_saved_ = false;
    std::uint64_t generation_ = 0;
    std::uint64_t truth_ = 0;  // 0: it has no state yet
    Stamp stamp_;              // of its next save
    Stamp last_;               // what it has last loaded or saved
    CheckpointMark mark_;
};

TEST(LoadChoice, CheckpointsOnlyGoForwardInRandomHistories) {
    const std::string top = ::mkdtemp(std::string("/dev/shm/checkpoint-history-XXXXXX").data());  // fsync costs nothing
    std::map<std::string, int> seen;
    for (unsigned seed = 0; seed < 500 && !HasFailure(); ++seed) {
        SCOPED_TRACE(seed);
        History history(seed, top + "/disks");
        for (int round = 0; round < 20 && !HasFailure(); ++round) {
            history.play_round();
        }
        for (const auto& [outcome, count] : history.seen) {
            seen[outcome] += count;
        }
        fs::remove_all(top + "/disks");
    }
    fs::remove_all(top);
    for (const char* outcome : {"went on", "went back", "stopped", "two trainings", "refused"}) {
        EXPECT_GT(seen[outcome], 50) << outcome;
    }
}

}  // namespace
}  // namespace ddl::state
