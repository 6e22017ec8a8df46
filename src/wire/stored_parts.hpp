// Says which parts and snapshots in a directory are complete, from the names of its files.
//
// This code does no I/O. A resume, the agent's clean-up and `ddlaunch snapshots` all use it to judge a directory
// listing. It cannot detect damaged files, because damage shows only when a part is read.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "wire/snapshot_name.hpp"

namespace ddl::wire {

// Whether the name is that of a temporary file, which exists only while a part is being written.
[[nodiscard]] inline bool is_unfinished_file(std::string_view name) {
    return name.find(".partial") != std::string_view::npos;
}

class StoredParts {
public:
    // On a file system that cannot rename files, a part is written directly under its final name. A marker file with
    // this suffix exists beside it until the part is complete.
    static constexpr std::string_view kMark = ".begun.partial";

    // Adds one file name from the directory. Names may come in any order, and those of unrelated files are ignored.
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
