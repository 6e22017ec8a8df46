#include "core/live/job_notes.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "wire/size_note.hpp"

namespace ddl::core {
namespace {

std::pair<std::uint64_t, std::uint64_t> time_of_note(const wire::JobNote& note) {
    return {note.generation, note.sequence};
}

std::size_t encoded_size(const wire::JobNote& note) {
    return note.key.size() + note.text.size() + 4 * wire::kWordBytes;
}

}  // namespace

wire::JobNote JobNotes::put(wire::JobNote note) {
    note.sequence = 1;
    for (const auto& [key, known] : notes_) {
        note.sequence = std::max(note.sequence, known.sequence + 1);
    }
    merge(note);
    return note;
}

bool JobNotes::merge(const wire::JobNote& note) {
    const auto known = notes_.find(note.key);
    if (known != notes_.end() && time_of_note(note) <= time_of_note(known->second)) {
        return false;
    }
    notes_[note.key] = note;
    forget_oldest();
    return notes_.contains(note.key);
}

std::vector<wire::JobNote> JobNotes::with_prefix(std::string_view prefix) const {
    std::vector<wire::JobNote> found;
    for (const auto& [key, note] : notes_) {
        if (key.starts_with(prefix)) {
            found.push_back(note);
        }
    }
    return found;
}

// If trainings need different sizes, the latest note decides.
SnapshotNeeds JobNotes::snapshot_needs() const {
    std::vector<wire::JobNote> notes = with_prefix(wire::kSizeNotePrefix);
    std::ranges::sort(notes, {}, time_of_note);
    SnapshotNeeds needs;
    for (const wire::JobNote& note : notes) {
        const auto size = wire::decode_size_note(note.text);
        needs.takes_snapshots = needs.takes_snapshots || (size && !size->is_finished);
        if (size && size->world_size > 0) {
            needs = {needs.takes_snapshots, size->world_size, size->nodes, printable(size->cause),
                     size->has_own_checkpoint};
        }
    }
    return needs;
}

void JobNotes::forget_oldest() {
    std::size_t bytes = 0;
    for (const auto& [key, note] : notes_) {
        bytes += encoded_size(note);
    }
    while (bytes > kMaxBytes) {
        const auto oldest =
            std::ranges::min_element(notes_, {}, [](const auto& entry) { return time_of_note(entry.second); });
        bytes -= encoded_size(oldest->second);
        notes_.erase(oldest);
    }
}

}  // namespace ddl::core
