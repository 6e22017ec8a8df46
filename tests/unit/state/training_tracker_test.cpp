// Which key a new training gets, which of the nodes' copies of a record counts, and what a restart continues.
#include <gmock/gmock.h>

#include "state/training/tracker.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class TrainingTrackerTest : public ::testing::TestWithParam<NamedBy> {
protected:
    using Stored = std::vector<StoredTraining>;
    static constexpr wire::TrainingKey kRandomKey{77};

    [[nodiscard]] static Description description() {
        return {.named_by = GetParam(), .identity = GetParam() == NamedBy::kIdentity ? "name" : ""};
    }

    // Opens a new launch whose rank 0 has `stored` on its disk, and returns the key of its training.
    wire::TrainingKey open(Stored stored, const Stored& of_other_nodes = {}) {
        tracker_.emplace(ChoiceRequest{.description = description(), .launch = wire::LaunchId{99}}, 1,
                         std::vector<TrainingNote>());
        tracker_->add_records_of_other_nodes(stored, of_other_nodes);
        const TrainingChoice choice = choose_training(stored, tracker_->request());
        const wire::TrainingKey key = tracker_->key_for(choice, stored, kRandomKey);
        tracker_->accept(choice, stored, key);
        return key;
    }

    [[nodiscard]] static StoredTraining unfinished(wire::TrainingKey key, std::uint64_t launch, std::uint64_t used_at) {
        return {{description(), {key, wire::LaunchId{launch}, used_at}}, false, {80}};
    }
    [[nodiscard]] static StoredTraining finished(wire::TrainingKey key, std::uint64_t launch, std::uint64_t used_at) {
        return {unfinished(key, launch, used_at).record, true};
    }

    // Returns the finished records that the training's first snapshot removes.
    std::vector<wire::TrainingKey> removed_records() {
        tracker_->on_resumed({});
        tracker_->on_snapshot();
        return tracker_->take_effects({}).superseded;
    }

    std::optional<TrainingTracker> tracker_;
};

TEST_P(TrainingTrackerTest, NoRunAfterASuccessGetsAnEarlierKey) {
    std::set<wire::TrainingKey> keys{kRandomKey};
    wire::TrainingKey key = open({});
    for (std::uint64_t run = 1; run < 5; ++run) {
        EXPECT_TRUE(keys.insert(key).second);
        const Stored directory{finished(key, run, run)};
        key = open(directory);
        EXPECT_EQ(open(directory), key) << "two jobs that start together must notice each other";
    }
}

TEST_P(TrainingTrackerTest, AFinishedRecordWinsOverTheCopyOnAReplacedNode) {
    const wire::TrainingKey key = open({});
    for (const std::uint64_t time_of_copy : {10U, 20U, 30U}) {
        EXPECT_NE(open({unfinished(key, 1, time_of_copy)}, {finished(key, 1, 20)}), key);
        EXPECT_NE(open({finished(key, 1, 20)}, {unfinished(key, 1, time_of_copy)}), key);
    }
}

// Up to release 0.5.0, the next run took the key of a finished training.
TEST_P(TrainingTrackerTest, ALaterRunUnderAFinishedKeyIsContinued) {
    const wire::TrainingKey key = open({});
    EXPECT_EQ(open({unfinished(key, 2, 30)}, {finished(key, 1, 20)}), key);
    EXPECT_EQ(open({finished(key, 1, 20)}, {unfinished(key, 2, 30)}), key);
    EXPECT_FALSE(tracker_->is_new());
}

TEST_P(TrainingTrackerTest, AFinishedRecordStaysOnlyOnSeparateDisks) {
    const wire::TrainingKey key = open({});
    open({finished(key, 1, 20)});
    EXPECT_THAT(removed_records(), ::testing::ElementsAre(key));
    open({finished(key, 1, 20)}, {finished(key, 1, 20)});
    EXPECT_THAT(removed_records(), ::testing::IsEmpty());
}

TEST_P(TrainingTrackerTest, ANewTrainingIsLaterThanAllStoredOnesWhateverTheClockShows) {
    open({finished(wire::TrainingKey{1}, 1, UINT64_MAX / 2)});
    removed_records();
    EXPECT_GT(tracker_->record().history.used_at, UINT64_MAX / 2);
}

TEST_P(TrainingTrackerTest, TheMinutesOfAllLaunchesAddUp) {
    StoredTraining earlier = unfinished(wire::TrainingKey{1}, 1, 1);
    earlier.steps.clear();
    earlier.record.history.minutes = 6;
    open({earlier});
    tracker_->on_minutes(3);
    EXPECT_EQ(tracker_->record().history.minutes, 9U);
    open({unfinished(wire::TrainingKey{1}, 1, 1)});
    tracker_->on_minutes(0);
    EXPECT_EQ(tracker_->record().history.minutes, kFirstMinutes) << "an old record has not counted them";
}

INSTANTIATE_TEST_SUITE_P(EachWayOfNaming, TrainingTrackerTest,
                         ::testing::Values(NamedBy::kCommand, NamedBy::kIdentity));

// Plays the calls of one launch. Each call takes a snapshot, and its training's key is the number of the call.
class TrainingRestart : public ::testing::Test {
protected:
    TrainingRestart() {
        request.profile = {.opening = {.shapes = 1, .optimizer = 1, .data = 1, .weights_seed = 1, .weights = 1},
                           .folder_digest = 1,
                           .command_digest = 1,
                           .world_size = 1};
    }

    // Opens a training, and returns its key.
    std::uint64_t open() {
        tracker.emplace(request, round, notes);
        ++calls;
        tracker->is_restart() ? tracker->continue_restarted({}, {}, false)
                              : tracker->accept({}, {}, wire::TrainingKey{calls});
        tracker->on_resumed({});
        if (!tracker->note().was_over) {
            tracker->on_snapshot();
        }
        save();
        return tracker->note().history.key;
    }
    void finish() {
        tracker->on_finish();
        tracker->on_close();
        save();
    }
    void save() {
        const TrainingTracker::Effects effects = tracker->take_effects(notes);
        for (const TrainingNote& note : effects.notes) {
            std::erase_if(notes, [&note](const TrainingNote& known) { return known.series == note.series; });
            notes.push_back(note);
        }
        for (const UserLine& line : effects.lines) {
            said += line.message.line();
        }
    }
    std::uint64_t restart_and_open() {
        ++round;
        said.clear();
        return open();
    }

    ChoiceRequest request{.description = {.named_by = NamedBy::kCommand}, .directory = "exp"};
    OpeningState& opening = request.profile.opening;
    std::optional<TrainingTracker> tracker;
    std::vector<TrainingNote> notes;
    std::uint64_t round = 1;
    std::uint64_t calls = 0;
    std::string said;
};

TEST_F(TrainingRestart, TheOnlyUnfinishedTrainingNeedsOnlyEqualShapesAndOptimiser) {
    open();
    for (std::uint64_t* const part :
         {&opening.data, &opening.weights, &opening.weights_seed, &request.profile.command_digest}) {
        ++*part;
        EXPECT_EQ(restart_and_open(), 1U);
    }
    ++request.profile.folder_digest;
    EXPECT_EQ(restart_and_open(), 1U);
    EXPECT_THAT(said, HasSubstr("split between the two folders"));
    ++request.profile.world_size;
    ++opening.optimizer;
    EXPECT_EQ(restart_and_open(), 1U) << "a script may adapt its rate to the world size";
    ++opening.optimizer;
    EXPECT_NE(restart_and_open(), 1U);
    EXPECT_THAT(said, AllOf(HasSubstr("optimiser's settings"), HasSubstr("identity")));
}

TEST_F(TrainingRestart, SeveralTrainingsAreFoundByTheirOpeningStatesInAnyOrder) {
    open();
    finish();
    opening.data = 2;
    open();
    EXPECT_EQ(restart_and_open(), 2U);
    opening.data = 1;
    EXPECT_EQ(restart_and_open(), 1U);
    EXPECT_NE(open(), 1U) << "in one round, a training goes to one call at most";
}

TEST_F(TrainingRestart, TwoTrainingsThatLookAlikeStartAgain) {
    open();
    finish();
    open();
    EXPECT_THAT(said, HasSubstr("they look alike"));
    EXPECT_EQ(restart_and_open(), 3U);
    EXPECT_THAT(said, HasSubstr("cannot tell"));
}

TEST_F(TrainingRestart, AFinishedTrainingIsNotGivenToACallThatMayBeTheNext) {
    opening.weights_seed = 0;
    open();
    finish();
    EXPECT_EQ(restart_and_open(), 1U);
    ++opening.weights;
    EXPECT_NE(restart_and_open(), 1U);
}

TEST_F(TrainingRestart, GroupsThatAreReportedLateMustEqualTheEarlierOnes) {
    open();
    EXPECT_TRUE(tracker->on_groups(5));
    save();
    EXPECT_EQ(restart_and_open(), 1U);
    EXPECT_FALSE(tracker->on_groups(6));
    EXPECT_TRUE(tracker->on_groups(5));
    request.takes_edits = true;
    EXPECT_EQ(restart_and_open(), 1U);
    EXPECT_TRUE(tracker->on_groups(6));
}

TEST_F(TrainingRestart, ANewLaunchAcceptsOtherLateGroupsOnlyWithAnAcceptedChange) {
    std::vector<StoredTraining> stored{{{.history = {.key = wire::TrainingKey{1}}, .profile = request.profile}}};
    stored.front().record.profile.opening.groups = 5;
    for (const bool accepts_change : {false, true}) {
        tracker.emplace(request, round, notes);
        tracker->accept({TrainingChoice::Kind::kContinue, &stored.front(), accepts_change}, stored,
                        wire::TrainingKey{1});
        EXPECT_EQ(tracker->on_groups(6), accepts_change);
    }
}

TEST_F(TrainingRestart, AKeyAsNameAlsoNamesTheProgramsTrainingsInOtherFolders) {
    const auto in_folder = [this](std::uint64_t key) {
        const TrainingRecord record{{.arguments = {"train.py", "--run=monday"}},
                                    {wire::TrainingKey{key}, wire::LaunchId{7}, 1},
                                    "",
                                    request.profile};
        return std::vector<StoredTraining>{{record, false, {80}}};
    };
    request.description.arguments = {"train.py", "--run=tuesday"};
    request.description.declared_name = wire::training_name(wire::TrainingKey{1});
    for (const std::uint64_t key : {1U, 2U}) {
        request.directory = "fold" + std::to_string(key);
        request.profile.folder_digest = key;
        const std::vector<StoredTraining> stored = in_folder(key);
        tracker.emplace(request, round, notes);
        const TrainingChoice choice = choose_training(stored, tracker->request());
        ASSERT_EQ(choice.subject, &stored.front());
        tracker->accept(choice, stored, wire::TrainingKey{key});
        save();
        EXPECT_EQ(tracker->record().description.declared_name, "");
    }
}

}  // namespace
}  // namespace ddl::state
