// Says which parts and snapshots in a directory are complete, from the names of its files.
//
// Pure. A resume, the agent's clean-up and `ddlaunch snapshots` all judge a listing with it. It knows nothing of
// damage, which shows only when a part is read.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "wire/snapshot_name.hpp"

namespace ddl::wire {

// True for the files, claims and marks that exist only while a part is being written.
[[nodiscard]] inline bool is_unfinished_file(std::string_view name) {
    return name.find(".partial") != std::string_view::npos;
}

class StoredParts {
public:
    // Where there is no rename, a part is written under its final name, beside a file with this suffix.
    static constexpr std::string_view kMark = ".begun.partial";

    // Names may come in any order. Those of other files are ignored.
    void add(std::string_view name) {
        const bool is_mark = name.ends_with(kMark);
        name.remove_suffix(is_mark ? kMark.size() : 0);
        if (const std::optional<PartName> part = parse_part_name(name)) {
            is_marked_[*part] |= is_mark;
        }
    }

    [[nodiscard]] std::set<PartName> finished() const {
        std::set<PartName> parts;
        for (const auto& [part, is_marked] : is_marked_) {
            if (!is_marked) {
                parts.insert(parts.end(), part);
            }
        }
        return parts;
    }

    // Returns how many of its parts each snapshot lacks. A complete one lacks none.
    [[nodiscard]] std::map<SnapshotId, std::uint64_t> missing() const {
        std::map<SnapshotId, std::uint64_t> counts;
        for (const auto& [part, is_marked] : is_marked_) {
            const SnapshotId& id = part.snapshot;
            const bool is_needed =
                id.has(part.index < id.world_size ? SnapshotId::kHasOwnParts : SnapshotId::kHasReplicatedPart);
            std::uint64_t& count = counts.try_emplace(id, id.part_count()).first->second;
            count -= is_needed && !is_marked ? 1U : 0U;
        }
        return counts;
    }

private:
    std::map<PartName, bool> is_marked_;
};

}  // namespace ddl::wire
