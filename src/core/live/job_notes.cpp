#include "core/live/job_notes.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "wire/checkpoint_mark.hpp"
#include "wire/size_note.hpp"

namespace ddl::core {
namespace {

std::size_t encoded_size(const wire::JobNote& note) {
    return note.key.size() + note.text.size() + 4 * wire::kWordBytes;
}

}  // namespace

wire::JobNote JobNotes::put(wire::JobNote note) {
    if (!wire::is_key_of_mark(note.key)) {
        note.sequence = last_sequence_ + 1;
    }
    merge(note);
    return note;
}

bool JobNotes::merge(const wire::JobNote& note) {
    const auto known = notes_.find(note.key);
    if (known != notes_.end() && note.time() <= known->second.time()) {
        return false;
    }
    const bool is_new = known == notes_.end();
    if (note.key.starts_with(wire::kSizeNotePrefix) && (is_new || is_passed_over(known->second))) {
        last_start_ = std::max(last_start_, note.generation);
        if (!is_new) {
            returned_.insert(note.key);
        } else if (note.time() >= last_training_.time()) {
            last_training_ = note;
        }
    }
    if (!is_new) {
        forget(known->second);
    }
    notes_[note.key] = note;
    newest_generation_ = std::max(newest_generation_, note.generation);
    if (!wire::is_key_of_mark(note.key)) {
        last_sequence_ = std::max(last_sequence_, note.sequence);
    }
    Quota& quota = quota_of(note.key);
    quota.keys_by_time.emplace(note.generation, note.sequence, note.key);
    quota.bytes += encoded_size(note);
    while (quota.bytes > quota.max_bytes) {
        forget(notes_.at(std::get<std::string>(*quota.keys_by_time.begin())));
        quota.has_overflowed = true;
    }
    return notes_.contains(note.key);
}

std::vector<wire::JobNote> JobNotes::with_prefix(std::string_view prefix) const {
    std::vector<wire::JobNote> found;
    for (auto entry = notes_.lower_bound(prefix); entry != notes_.end() && entry->first.starts_with(prefix); ++entry) {
        found.push_back(entry->second);
    }
    return found;
}

// Derives the job's required size from the trainings' size notes. If they need different sizes, the latest note wins.
SnapshotNeeds JobNotes::snapshot_needs() const {
    std::vector<wire::JobNote> notes = with_prefix(wire::kSizeNotePrefix);
    std::erase_if(notes, [this](const wire::JobNote& note) { return is_passed_over(note); });
    std::ranges::sort(notes, {}, &wire::JobNote::time);
    SnapshotNeeds needs;
    for (const wire::JobNote& note : notes) {
        const auto size = wire::decode_fields<wire::SizeNote>(note.text);
        needs.takes_snapshots = needs.takes_snapshots || (size && !size->is_finished);
        if (size && size->least_nodes > 0) {
            needs = {needs.takes_snapshots, 0, size->least_nodes, printable(size->cause)};
        } else if (size && size->world_size > 0) {
            needs = {needs.takes_snapshots, size->world_size, size->nodes, printable(size->cause),
                     size->has_own_checkpoint};
        }
    }
    return needs;
}

// A finished training other than the last one does not count, because a restarted program may skip it.
std::optional<std::uint64_t> JobNotes::holding_round() const {
    std::optional<std::uint64_t> round;
    for (const wire::JobNote& note : with_prefix(wire::kSizeNotePrefix)) {
        const auto size = wire::decode_fields<wire::SizeNote>(note.text);
        if (size && !is_passed_over(note) && (!size->is_finished || note.key == last_training_.key)) {
            round = std::min(round.value_or(UINT64_MAX), size->needs_other_nodes ? 0 : note.generation);
        }
    }
    return round;
}

bool JobNotes::has_lost_steps_after(std::uint64_t generation) const {
    return std::ranges::any_of(with_prefix(wire::kSizeNotePrefix), [generation](const wire::JobNote& note) {
        const auto size = wire::decode_fields<wire::SizeNote>(note.text);
        return size && size->has_lost_steps && note.generation > generation;
    });
}

// Whether to ignore a training's size note, because a later round has started another training without opening this
// one. If the program opens this training again, its size counts again. It is then never ignored a second time, because
// the job could otherwise grow and shrink for ever.
bool JobNotes::is_passed_over(const wire::JobNote& size_note) const {
    return size_note.generation < last_start_ && !returned_.contains(size_note.key);
}

JobNotes::Quota& JobNotes::quota_of(std::string_view key) {
    if (key == wire::kLaunchNoteKey) {
        return launch_id_;
    }
    return wire::is_key_of_mark(key) ? marks_ : others_;
}

void JobNotes::forget(const wire::JobNote& note) {
    Quota& quota = quota_of(note.key);
    quota.bytes -= encoded_size(note);
    quota.keys_by_time.erase({note.generation, note.sequence, note.key});
    notes_.erase(notes_.find(note.key));
}

}  // namespace ddl::core
