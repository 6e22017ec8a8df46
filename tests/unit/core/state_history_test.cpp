#include "core/live/state_history.hpp"

#include <gtest/gtest.h>

#include <set>

namespace ddl::core {
namespace {

std::vector<wire::JobEvent> entries_of(const StateHistory& history) {
    std::vector<wire::JobEvent> entries;
    history.merge_into(entries);
    return entries;
}

TEST(StateHistory, ASimilarWarningWaitsASecondAndThenReplacesTheEarlierOne) {
    StateHistory here("h0");
    here.on_note(StateHistory("h1").note_of(wire::EventKind::kWarning, "step 1 is odd", 0).value(), 0);
    EXPECT_EQ(entries_of(here).at(0).host, "h1");
    EXPECT_FALSE(here.note_of(wire::EventKind::kWarning, "step 2 is odd", 999));
    EXPECT_FALSE(here.note_of(wire::EventKind::kWarning, "step 1 is odd", 5000));
    here.on_note(here.note_of(wire::EventKind::kWarning, "step 2 is odd", 5000).value(), 5000);
    EXPECT_EQ(entries_of(here).at(0).text, "step 2 is odd");
    here.begin_round(2, 2);
    here.on_note(here.note_of(wire::EventKind::kWarning, "step 2 is odd", 5001).value(), 5001);
    EXPECT_EQ(entries_of(here).size(), 2U);
}

TEST(StateHistory, AFloodOfWarningsIsBoundedAndSparesAFailedWrite) {
    StateHistory here("h0");
    here.on_note(here.note_of(wire::EventKind::kWriteFailed, "full", 0).value(), 0);
    std::set<std::string> keys;
    for (std::size_t length = 1; length < 2000; ++length) {
        const wire::JobNote note = here.note_of(wire::EventKind::kWarning, std::string(length, 'x'), 1).value();
        keys.insert(note.key);
        here.on_note(note, 1);
    }
    EXPECT_LE(keys.size(), 256U);
    EXPECT_EQ(std::ssize(entries_of(here)), StateHistory::kKeptPerKind + 1);
    EXPECT_EQ(entries_of(here).at(0).text, "full");
}

TEST(StateHistory, ALateNodeSeesAResumeWithItsTimeAndItsVerdict) {
    StateHistory first("h0");
    first.begin_round(1, 1);
    StateHistory late("h1");
    late.on_note(first.note_of(wire::ResumeNote{"dir", 7}, 10), 9000);
    late.on_note(first.note_of(wire::ResumeNote{"dir", 7, wire::ResumeCheck::kExact}, 20), 9000);
    EXPECT_EQ(entries_of(late).at(0).text, "from step 7 (exact)");
    EXPECT_EQ(entries_of(late).at(0).time_ms, 20);
}

}  // namespace
}  // namespace ddl::core
