// The entries of a job's history that arise on a single node: warnings about state, failed writes and resumes.
//
// Owned by run::NoteRelay. Pure. An entry travels as a job note, so every node has it, and it outlives a coordinator.
// Within a round, an entry replaces one that differs only in its numbers or its node. Each kind has a limit of its own,
// so that a program with many warnings cannot push out a failed write.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "wire/job_event.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

class StateHistory {
public:
    static constexpr int kKeptPerKind = 50;

    explicit StateHistory(std::string host) : host_(std::move(host)) {
    }
    void begin_round(std::uint64_t generation, int round) {
        generation_ = generation;
        round_ = round;
    }

    // These return the note that tells the job of an event on this node. Times are milliseconds since 1970.
    // A warning gets no note if a similar one has just come, because thousands of nodes may have it at once.
    [[nodiscard]] std::optional<wire::JobNote> note_of(wire::EventKind kind, const std::string& warning,
                                                       std::int64_t now_ms) const;
    [[nodiscard]] wire::JobNote note_of(const wire::ResumeNote& resume, std::int64_t now_ms) const;

    void on_note(const wire::JobNote& note, std::int64_t now_ms);  // it ignores the notes that are no events
    void forget_events() {
        events_.clear();
    }
    void merge_into(std::vector<wire::JobEvent>& history) const;

private:
    [[nodiscard]] wire::JobNote make_note(wire::EventKind kind, const std::string& text, const std::string& topic,
                                          std::int64_t now_ms) const;

    std::string host_;
    std::uint64_t generation_ = 0;
    int round_ = 0;
    std::vector<wire::EventNote> events_;  // the oldest first
};

}  // namespace ddl::core
