// Which key a new training gets, which of the nodes' copies of a record counts, and what a restart continues.
#include <gmock/gmock.h>

#include "state/training/tracker.hpp"

namespace ddl::state {
namespace {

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

// A call has taken a snapshot, and the restarted program makes a call that differs from it in one trait.
struct Restart {
    CallSite site = CallSite::kUnknown;
    Trait differing{};
    bool has_ended = false;
    bool is_closed = false;
    bool is_byte_interface = false;
    bool has_moved = false;

    [[nodiscard]] bool continues() {
        ChoiceRequest request{.description = {.named_by = NamedBy::kCommand}, .directory = "exp"};
        request.call = {.profile = {std::vector<std::uint64_t>(kTraitCount), 1}, .site = site};
        request.is_byte_interface = is_byte_interface;
        TrainingTracker first(request, 1, {});
        first.accept({}, {}, wire::TrainingKey{1});
        first.on_resumed({});
        first.on_snapshot();
        has_ended ? first.on_finish() : void();
        is_closed ? first.on_close() : void();
        const std::vector<TrainingNote> notes = first.take_effects({}).notes;
        request.call.profile.traits[static_cast<std::size_t>(differing)] = 2;
        request.call.profile.traits[static_cast<std::size_t>(Trait::kSite)] += has_moved ? 1 : 0;
        TrainingTracker second(request, 2, notes);
        second.is_restart() ? second.continue_restarted(first.record(), {}, false)
                            : second.accept({}, {}, wire::TrainingKey{2});
        for (const UserLine& line : second.take_effects(notes).lines) {
            said += line.message.line();
        }
        return second.is_restart();
    }

    std::string said{};
};

TEST(TrainingRestart, ACallThatCannotBeRepeatedAlwaysContinues) {
    for (const Trait trait : {Trait::kData, Trait::kSettings, Trait::kDirectory, Trait::kTensors}) {
        EXPECT_TRUE((Restart{CallSite::kOnce, trait}.continues()));
        EXPECT_TRUE((Restart{CallSite::kOnce, trait, true, true}.continues()));
    }
    EXPECT_FALSE((Restart{CallSite::kOnce, Trait::kSite, true}.continues())) << "this is the next stage";
}

TEST(TrainingRestart, AnyOtherCallTrainsFromItsStartInDoubtAndSaysWhy) {
    for (const CallSite site : {CallSite::kUnknown, CallSite::kInLoop}) {
        Restart next_trial{site, Trait::kSettings};
        EXPECT_FALSE(next_trial.continues());
        EXPECT_THAT(next_trial.said, ::testing::HasSubstr("its settings"));
        EXPECT_TRUE((Restart{site, Trait::kTensors}.continues()));
        EXPECT_FALSE((Restart{site, Trait::kTensors, true, true}.continues()));
    }
    EXPECT_TRUE((Restart{CallSite::kUnknown, Trait::kTensors, true}.continues())) << "it has failed in its last save";
    EXPECT_FALSE((Restart{CallSite::kInLoop, Trait::kDirectory}.continues()));
}

TEST(TrainingRestart, AWrapperMayPassOtherArgumentsToItsOnlyTraining) {
    for (const bool is_byte_interface : {false, true}) {
        EXPECT_TRUE((Restart{.differing = Trait::kArguments, .is_byte_interface = is_byte_interface}.continues()));
        Restart next{.differing = Trait::kArguments, .has_ended = true, .is_byte_interface = is_byte_interface};
        EXPECT_FALSE(next.continues());
        EXPECT_THAT(next.said, ::testing::HasSubstr("its arguments"));
    }
}

TEST(TrainingRestart, TheFoldAfterABreakWithoutFinishIsKnownByItsData) {
    for (const CallSite site : {CallSite::kUnknown, CallSite::kInLoop, CallSite::kOnce}) {
        EXPECT_FALSE((Restart{.site = site, .differing = Trait::kData, .has_moved = true}.continues()));
    }
    EXPECT_TRUE((Restart{.site = CallSite::kOnce, .differing = Trait::kSettings, .has_moved = true}.continues()));
}

TEST(TrainingRestart, InAnotherFolderItSaysThatTheResultsAreSplit) {
    Restart restart{CallSite::kUnknown, Trait::kDirectory};
    EXPECT_TRUE(restart.continues());
    EXPECT_THAT(restart.said, ::testing::HasSubstr("split between the two folders"));
}

}  // namespace
}  // namespace ddl::state
