// Which of the workers' notes an agent keeps.
#include "core/live/job_notes.hpp"

#include <gmock/gmock.h>

#include "wire/checkpoint_mark.hpp"
#include "wire/size_note.hpp"

namespace ddl::core {
namespace {

TEST(JobNotes, TheLatestNoteOfAKeyWinsInAnyOrder) {
    JobNotes own;
    const wire::JobNote first = own.put({"a/1", "first", 2});
    const wire::JobNote second = own.put({"a/1", "second", 2});
    JobNotes other;
    EXPECT_TRUE(other.merge(second));
    EXPECT_FALSE(other.merge(first));
    EXPECT_FALSE(other.merge(second));
    other.put({"a/1", "of a worker of an earlier round", 1});
    other.put({"b/1", "another kind", 2});
    EXPECT_THAT(other.with_prefix("a/"), ::testing::ElementsAre(second));
}

TEST(JobNotes, ForgetsTheOldestBeyondItsLimit) {
    JobNotes notes;
    for (int training = 0; training < 11'000; ++training) {
        ASSERT_FALSE(training <= 10'000 && notes.has_forgotten());
        notes.put({"of/" + std::to_string(training), "replaced"});
        notes.put({"of/" + std::to_string(training), std::string(1800, 'x')});
    }
    EXPECT_TRUE(notes.has_forgotten());
    EXPECT_LE(wire::encode_fields(wire::NoteAnswer{notes.with_prefix("")}).size(), JobNotes::kMaxBytes + 8);
    EXPECT_EQ(notes.with_prefix("of/0").size(), 0U);
    EXPECT_EQ(notes.with_prefix("of/10999").size(), 1U);
}

TEST(JobNotes, TheMarkOfASlowNodeDoesNotReplaceALaterOne) {
    const wire::JobNote at_load = wire::note_of_mark(1, {.generation = 2, .sequence = 5, .training = 7});
    const wire::JobNote at_save = wire::note_of_mark(1, {.generation = 2, .sequence = 9, .training = 7, .step = 83});
    JobNotes first;
    JobNotes slow;
    slow.merge(first.put(at_save));
    EXPECT_FALSE(first.merge(slow.put(at_load)));
    EXPECT_THAT(first.with_prefix(wire::key_of_mark(1)), ::testing::ElementsAre(at_save));
    EXPECT_THAT(slow.with_prefix(wire::key_of_mark(1)), ::testing::ElementsAre(at_save));
    EXPECT_TRUE(first.merge(wire::note_of_mark(1, {.generation = 3, .training = 7}))) << "a later round's";
}

TEST(JobNotes, OtherNotesDisplaceNeitherMarksNorTheIdOfTheLaunch) {
    JobNotes notes;
    notes.put({std::string(wire::kLaunchNoteKey), "5", 1});
    notes.put(wire::note_of_mark(1, {.generation = 1, .training = 7}));
    for (int index = 0; !notes.has_forgotten(); ++index) {
        notes.put({"of/" + std::to_string(index), std::string(3800, 'x'), 2});
    }
    EXPECT_EQ(notes.with_prefix(wire::kLaunchNoteKey).size(), 1U);
    EXPECT_EQ(notes.with_prefix(wire::key_of_mark(1)).size(), 1U);
}

TEST(JobNotes, MarksDisplaceOnlyOlderMarks) {
    JobNotes notes;
    notes.put({std::string(wire::kLaunchNoteKey), "5", 1});
    notes.put({"of/1", "text", 1});
    for (std::uint64_t index = 0; index < 50'000; ++index) {
        notes.put(wire::note_of_mark(UINT64_MAX - index, {.generation = 2, .sequence = index, .training = 7}));
    }
    EXPECT_EQ(notes.with_prefix(wire::key_of_mark(UINT64_MAX)).size(), 0U);
    EXPECT_GT(notes.with_prefix(wire::kMarkNotePrefix).size(), 36'000U);
    EXPECT_EQ(notes.with_prefix(wire::kLaunchNoteKey).size() + notes.with_prefix("of/").size(), 2U);
    EXPECT_FALSE(notes.has_forgotten());
}

TEST(JobNotes, ARoundHoldsTheSnapshotsOnceItHasLoadedTheLastTraining) {
    const std::string finished = wire::encode_fields(wire::SizeNote{true});
    JobNotes notes;
    EXPECT_EQ(notes.holding_round(), std::nullopt);
    notes.put({"size/first", finished, 1});
    notes.put({"size/second", finished, 1});
    notes.put({"size/first", finished, 2});
    EXPECT_EQ(notes.holding_round(), 1U);
    notes.put({"size/second", wire::encode_fields(wire::SizeNote{.needs_other_nodes = true}), 2});
    EXPECT_EQ(notes.holding_round(), 0U);
    notes.put({"size/second", wire::encode_fields(wire::SizeNote{.has_lost_steps = true}), 3});
    EXPECT_EQ(notes.holding_round(), 3U) << "the program may skip the first training";
    EXPECT_TRUE(notes.has_lost_steps_after(2));
    EXPECT_FALSE(notes.has_lost_steps_after(3));
}

TEST(JobNotes, ATrainingThatIsPassedOverAsksForNothingUntilItReturns) {
    const std::string bound = wire::encode_fields(wire::SizeNote{false, 2, 2});
    const std::string finished = wire::encode_fields(wire::SizeNote{true});
    JobNotes notes;
    notes.put({"size/first", finished, 1});
    notes.put({"size/second", bound, 1});
    notes.put({"size/first", finished, 2});
    EXPECT_EQ(notes.snapshot_needs().nodes, 2) << "the restart is on its way to the second";
    notes.put({"size/third", finished, 2});
    EXPECT_EQ(notes.snapshot_needs(), SnapshotNeeds());
    notes.put({"size/second", bound, 3});
    notes.put({"size/fourth", finished, 4});
    EXPECT_EQ(notes.snapshot_needs().nodes, 2);
}

}  // namespace
}  // namespace ddl::core
