// The latest note of each key that this agent has heard of (wire/job_note.hpp).
//
// Owned by run::NoteRelay. Pure. Notes may come in any order and any number of times.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/rounds/job_sizes.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

class JobNotes {
public:
    // Beyond this size the oldest notes are forgotten. All notes must fit into a socket's buffer at once.
    static constexpr std::size_t kMaxBytes = std::size_t{96} << 10U;

    // Takes a note from a worker of this node, and returns it with its sequence number.
    wire::JobNote put(wire::JobNote note);
    // Takes a note from another agent. False: it is no news.
    bool merge(const wire::JobNote& note);

    [[nodiscard]] std::vector<wire::JobNote> with_prefix(std::string_view prefix) const;
    [[nodiscard]] SnapshotNeeds snapshot_needs() const;

private:
    void forget_oldest();

    std::map<std::string, wire::JobNote> notes_;
};

}  // namespace ddl::core
