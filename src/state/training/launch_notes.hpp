// Reads and writes the notes in which a launch remembers its trainings (wire/job_note.hpp).
//
// For NodeStorage. While a LaunchNotes lives, no other thread or process of this node has one, so that trainings which
// open at the same moment learn of each other. An agent of 0.3.0 keeps no notes, and the process then keeps them.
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
    bool are_kept_by_agent = false;
    std::vector<TrainingNote> all{};  // as they were when the lock was taken
};

[[nodiscard]] LaunchNotes lock_launch_notes(const std::string& agent_socket);  // waits for its turn
void put_launch_note(const LaunchNotes& notes, std::uint64_t generation, const TrainingNote& note);

// A record's remarks, for a restart that comes before the record is written.
void note_remarks(std::uint64_t generation, wire::SeriesId series, const std::string& remarks);
[[nodiscard]] std::optional<std::string> noted_remarks(wire::SeriesId series);

// Any rank calls it when the program leaves a training. The note is put if the process then exits, and is not killed.
void note_exit_later(std::uint64_t generation, wire::SeriesId series);
[[nodiscard]] bool has_noted_exit(wire::SeriesId series);

}  // namespace ddl::state
