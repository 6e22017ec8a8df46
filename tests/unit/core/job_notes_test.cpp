// Which of the workers' notes an agent keeps.
#include "core/live/job_notes.hpp"

#include <gmock/gmock.h>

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
    for (std::uint64_t round = 1; round <= 100; ++round) {
        notes.put({std::to_string(round), std::string(wire::kMaxNoteTextBytes, 'x'), round});
    }
    EXPECT_LE(wire::encode_fields(wire::NoteAnswer{notes.with_prefix("")}).size(), JobNotes::kMaxBytes + 8);
    EXPECT_EQ(notes.with_prefix("1").size(), 1U) << "only 100 is left of 1, 10 to 19 and 100";
}

}  // namespace
}  // namespace ddl::core
