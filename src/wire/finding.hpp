// Defines a finding, which says that a running training goes wrong or slow, and what the user can do about it.
//
// A worker or an agent reports a FindingNote, which travels to all agents as a job note (wire/job_note.hpp). Each agent
// keeps the findings in a core::JobFindings, and shows them as values of the type Finding. This code does no I/O.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/message.hpp"
#include "base/time.hpp"
#include "wire/fields.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

// A worker reports a finding by putting a note with this key and an encoded FindingNote. The notes that the agents
// share have keys that begin with it.
inline constexpr std::string_view kFindingNoteKey = "finding/";

struct FindingNote {
    FindingKind kind{};
    std::string topic{};    // Tells findings of one kind apart, such as those of two trainings or of two nodes.
    std::string subject{};  // The finding is said again only if this changes, for example to another rank.
    std::string text{};     // What has happened, in one line. An empty text says that the finding no longer holds.
    std::string place{};    // The place in the program's code, if there is one.
    std::string remedy{};
    int percent = 0;           // The share of the time that is lost while the finding holds.
    std::int64_t lost_ms = 0;  // The time that was lost before the report with which the finding begins to hold.
};
DDL_FIELDS(FindingNote, kind, topic, subject, text, place, remedy, percent, lost_ms)

struct Finding {
    FindingKind kind{};
    std::string text{};
    std::string place{};
    std::string remedy{};
    bool holds = true;  // A finding that no longer holds is kept for the time that it has cost.
    Duration lost{};

    [[nodiscard]] UserMessage message() const {
        return {.what = text, .why = place.empty() ? "" : "that time is spent in " + place, .remedy = remedy};
    }
};

}  // namespace ddl::wire
