// Reads and writes the notes in which a launch remembers its trainings (wire/job_note.hpp).
//
// NodeStorage uses these functions. A LaunchNotes object holds a lock that excludes the node's other threads and
// processes, so that trainings which open at the same moment learn of each other.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "os/fd.hpp"
#include "state/training/tracker.hpp"

namespace ddl::state {

struct LaunchNotes {
    os::Fd lock{};
    // The notes of all trainings of the launch, as they were when the lock was taken.
    std::vector<TrainingNote> all{};
};

// Blocks until it has the lock, and then reads the notes.
[[nodiscard]] LaunchNotes lock_launch_notes(const std::string& agent_socket);
void put_launch_note(std::uint64_t generation, const TrainingNote& note);

// Leaves a record's remarks (free text from a framework's adapter) with the agents, so that they survive a restart that
// comes before the record is written to disk.
void note_remarks(std::uint64_t generation, wire::SeriesId series, const std::string& remarks);
[[nodiscard]] std::optional<std::string> noted_remarks(wire::SeriesId series);

// Arranges that a note is left with the agent when this process exits normally, but not if it is killed. Any rank calls
// this function when the program leaves a training unfinished.
void note_exit_later(std::uint64_t generation, wire::SeriesId series);
[[nodiscard]] bool has_noted_exit(wire::SeriesId series);

}  // namespace ddl::state
