// Keeps a job's findings (wire/finding.hpp), adds up the time that they cost, and decides which reports are news.
//
// run::NoteRelay owns this class, which does no I/O. A finding is shared as a job note, so every agent has it, and it
// survives the loss of the coordinator. A finding holds until it is taken back or a new round begins. If the new round
// reports it again, it holds again, but that is no news.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "wire/finding.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

class JobFindings {
public:
    void begin_round(std::uint64_t generation, Instant now);
    // Call this when the workers have ended. The findings still hold, but cost no further time.
    void stop_costs(Instant now);
    void forget() {
        entries_.clear();
    }

    // Returns the job note that takes a report of this node to all agents, unless the report changes nothing.
    [[nodiscard]] std::optional<wire::JobNote> note_of(wire::FindingNote report, Instant now) const;
    // Takes a job note, and returns its finding if the user is to be told. Notes of other kinds are ignored.
    [[nodiscard]] std::optional<wire::Finding> on_note(const wire::JobNote& note, Instant now);

    [[nodiscard]] std::vector<wire::Finding> list(Instant now) const;
    [[nodiscard]] bool holds(wire::FindingKind kind) const;

private:
    struct Entry {
        wire::FindingNote report{};  // Its `lost_ms` is all the time that was lost until `counted_at`.
        std::uint64_t generation = 0;
        bool holds = false;
        Instant counted_at{};
        std::optional<std::string> said_subject{};

        [[nodiscard]] std::int64_t lost_ms(Instant now) const;
        [[nodiscard]] wire::Finding finding(Instant now) const;
    };

    std::map<std::string, Entry> entries_;  // The key is that of the job note.
    std::uint64_t generation_ = 0;
};

}  // namespace ddl::core
