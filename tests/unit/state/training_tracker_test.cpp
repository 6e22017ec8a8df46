// Which key a new training gets, which of the nodes' copies of a record counts, and what a guess tells the user.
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
        tracker_.emplace(ChoiceRequest{.description = description(),
                                       .launch = wire::LaunchId{99},
                                       .is_byte_interface = GetParam() == NamedBy::kDirectory},
                         1, std::vector<TrainingNote>());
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
        tracker_->on_resumed({}, 1000);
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

INSTANTIATE_TEST_SUITE_P(EachWayOfNaming, TrainingTrackerTest,
                         ::testing::Values(NamedBy::kCommand, NamedBy::kIdentity, NamedBy::kDirectory));

TEST(TrainingWarnings, ARestartInAnotherFolderSaysThatTheResultsAreSplit) {
    ChoiceRequest request{.description = {.named_by = NamedBy::kCommand}, .directory = "exp"};
    request.call.profile = {std::vector<std::uint64_t>(kTraitCount), 1};
    TrainingTracker first(request, 1, {});
    first.accept({}, {}, wire::TrainingKey{1});
    first.on_resumed({}, 1);
    first.on_snapshot();
    const std::vector<TrainingNote> notes = first.take_effects({}).notes;
    request.directory = "exp2";
    request.call.profile.traits[static_cast<std::size_t>(Trait::kDirectory)] = 2;
    TrainingTracker second(request, 2, notes);
    second.continue_restarted(first.record(), {});
    const UserMessage warning = second.take_effects(notes).lines.at(0).message;
    EXPECT_EQ(warning.what, "continuing the interrupted training in exp");
    EXPECT_THAT(warning.outcome, ::testing::HasSubstr("split between the old folder and the new one"));
    EXPECT_THAT(warning.remedy, ::testing::HasSubstr("--resume=never"));
}

}  // namespace
}  // namespace ddl::state
