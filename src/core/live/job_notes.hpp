// Stores the latest job note that this agent has received for each key. Job notes are small key-value entries that all
// agents of a job share (wire/job_note.hpp).
//
// JobMemory owns this class, which does no I/O. Notes may arrive in any order and any number of times.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "core/rounds/job_sizes.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

class JobNotes {
public:
    // Beyond this size the oldest notes are forgotten. The notes of one training take less than 1.8 KB, so 10,000
    // trainings fit. Note that a joining node is sent all notes at once, and that its connection can queue only about a
    // third of this size.
    static constexpr std::size_t kMaxBytes = std::size_t{18} << 20U;
    // Marks (wire/checkpoint_mark.hpp) have this much room of their own, so that other notes never displace them. It
    // holds over 36,000 marks, and each training has one.
    static constexpr std::size_t kMaxBytesOfMarks = std::size_t{4} << 20U;

    // Takes a note from a worker of this node, and returns it with its sequence number. A mark keeps its own number.
    wire::JobNote put(wire::JobNote note);
    // Stores a note from another agent. Returns false if the note is not newer than the stored one, or was too old to
    // keep.
    bool merge(const wire::JobNote& note);

    [[nodiscard]] std::vector<wire::JobNote> with_prefix(std::string_view prefix) const;
    [[nodiscard]] SnapshotNeeds snapshot_needs() const;
    // Returns the generation of the latest round whose own nodes hold the snapshots of the job's last training, and of
    // all unfinished ones. It is 0 while a round still reads from other nodes, and unset if the job has no training.
    [[nodiscard]] std::optional<std::uint64_t> holding_round() const;
    // Whether a round after `generation` has gone back to an earlier step because parts were missing.
    [[nodiscard]] bool has_lost_steps_after(std::uint64_t generation) const;
    [[nodiscard]] std::uint64_t newest_generation() const {
        return newest_generation_;
    }
    [[nodiscard]] bool has_forgotten() const {
        return others_.has_overflowed;
    }

private:
    // A group of notes whose oldest ones are forgotten when the group exceeds `max_bytes`.
    struct Quota {
        std::size_t max_bytes = 0;
        std::size_t bytes = 0;
        std::set<std::tuple<std::uint64_t, std::uint64_t, std::string>> keys_by_time{};
        bool has_overflowed = false;
    };

    [[nodiscard]] Quota& quota_of(std::string_view key);
    [[nodiscard]] bool is_passed_over(const wire::JobNote& size_note) const;
    void forget(const wire::JobNote& note);

    std::map<std::string, wire::JobNote, std::less<>> notes_;
    Quota launch_id_{SIZE_MAX};
    Quota marks_{kMaxBytesOfMarks};
    Quota others_{kMaxBytes};
    std::uint64_t last_sequence_ = 0;
    std::uint64_t newest_generation_ = 0;
    // The latest generation in which a training was opened for the first time, or reopened after being skipped.
    std::uint64_t last_start_ = 0;
    // The keys of the size notes of trainings that a round has skipped and a later round has opened again.
    std::set<std::string> returned_;
    // The first size note of the training that the program has opened last.
    wire::JobNote last_training_;
};

}  // namespace ddl::core
