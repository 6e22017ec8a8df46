// Stores what this node's ranks have observed in the steps after each snapshot. A round that resumes from the snapshot
// compares its own steps with these notes, to check that the state was restored correctly.
//
// SeriesTable owns this class, and never interprets the notes. The class does no I/O. A rank sends notes before its
// snapshot has a full name, so snapshots are identified by their run and step alone.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "wire/part_request.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::core {

class Observations {
public:
    using ByRank = std::map<std::uint64_t, std::string>;

    // Appends a note for the snapshot of `part`, from the rank `part.index`. It also forgets the notes of earlier
    // snapshots that are not in `wanted`.
    void add(const wire::PartName& part, std::string_view note, const std::set<wire::SnapshotId>& wanted) {
        const Key key = key_of(part.snapshot);
        std::erase_if(snapshots_, [&key, &wanted](const auto& entry) {
            return entry.first < key && std::ranges::count(wanted, entry.first, key_of) == 0;
        });
        if (std::string& text = snapshots_[key][part.index]; text.size() + note.size() < wire::kMaxObservedBytes) {
            text.append(note).append("\n");
        }
    }

    [[nodiscard]] ByRank of_all_ranks(const wire::SnapshotId& id) const {
        const auto found = snapshots_.find(key_of(id));
        return found == snapshots_.end() ? ByRank() : found->second;
    }
    [[nodiscard]] std::string of(const wire::PartName& part) const {
        return of_all_ranks(part.snapshot)[part.index];
    }

private:
    using Key = std::pair<std::uint64_t, std::uint64_t>;

    static Key key_of(const wire::SnapshotId& id) {
        return {id.run, id.step};
    }

    std::map<Key, ByRank> snapshots_;
};

}  // namespace ddl::core
