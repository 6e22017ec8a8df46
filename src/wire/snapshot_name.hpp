// The names of snapshots and their parts, in the agents' memory and on disk (state/engine/README.md). Pure.
//
// A name says all that is needed to choose a snapshot, so nobody opens a part for that:
// "run2-gen5-step1000-of8-3-KEY-LINEAGE-NONCE.rank7", or "….replicated".
#pragma once

#include <chrono>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/state_ids.hpp"

namespace ddl::wire {

inline constexpr std::uint64_t kMaxSnapshotRanks = std::uint64_t{1} << 24U;

// The greater one is the newer snapshot.
struct SnapshotId {
    enum Layout : std::uint8_t { kHasOwnParts = 1, kHasReplicatedPart = 2, kAnyWorldSize = 4, kHasPieces = 8 };

    std::uint64_t run = 0;  // above that of every snapshot that its writers saw when they resumed; 0: no snapshot
    std::uint64_t generation = 0;
    std::uint64_t step = 0;
    // Its lower half is random for each resume, and one more for each snapshot after it. Since 0.5.0, its upper half
    // has the furthest step that the resume could have loaded.
    std::uint64_t nonce = 0;
    std::uint64_t world_size = 0;
    std::uint64_t layout = 0;
    TrainingKey key{};
    LineageId lineage{};

    [[nodiscard]] explicit operator bool() const {
        return run > 0;
    }
    [[nodiscard]] bool has(Layout flag) const {
        return (layout & flag) != 0;
    }
    [[nodiscard]] std::uint64_t replicated_index() const {
        return world_size;
    }
    [[nodiscard]] std::uint64_t part_count() const {
        return (has(kHasOwnParts) ? world_size : 0) + (has(kHasReplicatedPart) ? 1 : 0);
    }
    friend auto operator<=>(const SnapshotId&, const SnapshotId&) = default;
};

struct PartName {
    SnapshotId snapshot;
    std::uint64_t index = 0;  // a rank, or replicated_index()

    friend auto operator<=>(const PartName&, const PartName&) = default;
};

[[nodiscard]] std::string to_text(const SnapshotId& id);
[[nodiscard]] std::string to_text(const PartName& part);
// Of any name that begins with a snapshot's, such as that of an unfinished file.
[[nodiscard]] std::optional<SnapshotId> snapshot_in_name(std::string_view name);
[[nodiscard]] std::optional<PartName> parse_part_name(std::string_view name);

// A snapshot is passed over when the program has failed so often while loading it. An empty file carries the count from
// one launch to the next.
inline constexpr std::uint64_t kMaxFailedLoads = 2;
[[nodiscard]] std::string failed_loads_name(const SnapshotId& id, std::uint64_t count);
[[nodiscard]] std::uint64_t failed_loads_in_name(std::string_view name);  // 0: it is no such file

// The file with what a rank has seen in the steps after a snapshot, against which a resume checks itself.
[[nodiscard]] std::string observations_name(const PartName& part);

// The empty file that marks a snapshot whose resume has differed. No job removes such a snapshot.
[[nodiscard]] std::string preserved_mark_name(const SnapshotId& id);

// The names of a training's own files are "training-KEY" and one of these suffixes.
[[nodiscard]] std::string training_name(TrainingKey key);
[[nodiscard]] std::optional<TrainingKey> training_in_name(std::string_view name);
inline constexpr std::string_view kRecordSuffix = ".record";
inline constexpr std::string_view kFinishedSuffix = ".finished";   // the record, once the training is over
inline constexpr std::string_view kOwnerSuffix = ".owner";         // the launch's id and a random number follow
inline constexpr std::string_view kOwnerIsEnding = "ending\n";     // is appended to an owner file
inline constexpr std::chrono::milliseconds kOwnerHeartbeat(1000);  // how often a living owner touches its file

// Takes a label and the number behind it off the front of `text`.
bool take_field(std::string_view& text, std::string_view label, std::uint64_t& number, int base = 10);

// Below a directory of snapshots: where one goes that the program could not load.
inline constexpr char kRejectedFolder[] = "rejected";

}  // namespace ddl::wire
