// Which of the workers' notes an agent keeps.
#include "core/live/job_notes.hpp"

#include <gmock/gmock.h>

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
