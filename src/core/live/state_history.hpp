// Collects the entries of a job's history that arise on a single node: warnings about the training state, failed
// snapshot writes, and resumes.
//
// run::NoteRelay owns this class, which does no I/O. An entry is sent as a job note, so every node has it, and it
// survives the loss of the coordinator. Within a round, an entry replaces an earlier one that differs only in its
// numbers or its node. Each kind of entry has its own limit, so that many warnings cannot push out a failed write.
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

    // These two return the job note that reports an event on this node to all nodes. Times are milliseconds since 1970.
    // A warning gets no note if a similar one has just arrived, because thousands of nodes may have it at once.
    [[nodiscard]] std::optional<wire::JobNote> note_of(wire::EventKind kind, const std::string& warning,
                                                       std::int64_t now_ms) const;
    [[nodiscard]] wire::JobNote note_of(const wire::ResumeNote& resume, std::int64_t now_ms) const;

    // Adds the event in `note` to the history. Notes that do not describe an event are ignored.
    void on_note(const wire::JobNote& note, std::int64_t now_ms);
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
    std::vector<wire::EventNote> events_;  // The events in chronological order.
};

}  // namespace ddl::core
