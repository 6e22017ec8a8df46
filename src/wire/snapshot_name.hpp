// Builds and parses the names of snapshots and their parts, which are the same in the agents' memory and on disk
// (state/engine/README.md). This code does no I/O.
//
// A name holds everything that is needed to choose a snapshot, so no file has to be opened for that. A part is named
// like "run2-gen5-step1000-of8-3-KEY-LINEAGE-NONCE.rank7". The part that all ranks share ends in ".replicated".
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

// Identifies a snapshot. Ids are ordered so that the newer snapshot compares greater.
struct SnapshotId {
    enum Layout : std::uint8_t {
        kHasOwnParts = 1,
        kHasReplicatedPart = 2,
        kAnyWorldSize = 4,
        kHasPieces = 8,
        kNotFinite = 16,  // A weight that began finite no longer is. Only a planned stop commits such a snapshot.
    };

    // Counts the resumes. It is greater than the `run` of every snapshot that the ranks saw when they resumed. The
    // value 0 means that the id names no snapshot.
    std::uint64_t run = 0;
    std::uint64_t generation = 0;
    std::uint64_t step = 0;
    // The lower 32 bits are chosen at random for each resume, and grow by one with each snapshot after it. The upper 32
    // bits hold the furthest step that the resume could have loaded, except in snapshots of release 0.4.0 and earlier.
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
    std::uint64_t index = 0;  // The rank that owns the part, or replicated_index() for the part that all ranks share.

    friend auto operator<=>(const PartName&, const PartName&) = default;
};

[[nodiscard]] std::string to_text(const SnapshotId& id);
[[nodiscard]] std::string to_text(const PartName& part);
// Returns the snapshot whose name `name` begins with, or nullopt. Any suffix is allowed, such as that of a partial
// file.
[[nodiscard]] std::optional<SnapshotId> snapshot_in_name(std::string_view name);
[[nodiscard]] std::optional<PartName> parse_part_name(std::string_view name);

// A resume skips a snapshot once the program has failed this many times while loading it. The count is carried from one
// launch to the next in the name of an empty file, which failed_loads_name() returns.
inline constexpr std::uint64_t kMaxFailedLoads = 2;
[[nodiscard]] std::string failed_loads_name(const SnapshotId& id, std::uint64_t count);
// Returns the count in a name that failed_loads_name() has made, or 0 for any other name.
[[nodiscard]] std::uint64_t failed_loads_in_name(std::string_view name);

// Returns the name of the file with one rank's samples of the steps after a snapshot. A resume compares its own steps
// with those samples.
[[nodiscard]] std::string observations_name(const PartName& part);

// Returns the name of the empty file that marks a snapshot as preserved, so that no job removes it. A snapshot is
// preserved when the steps after resuming from it have differed from the earlier run.
[[nodiscard]] std::string preserved_mark_name(const SnapshotId& id);
// Returns the name of the empty file that preserves the last snapshot before the weights ceased to be finite.
[[nodiscard]] std::string last_finite_mark_name(const SnapshotId& id);

// Returns "training-KEY". The names of a training's record and owner files add one of the suffixes below to it.
[[nodiscard]] std::string training_name(TrainingKey key);
[[nodiscard]] std::optional<TrainingKey> training_in_name(std::string_view name);
inline constexpr std::string_view kRecordSuffix = ".record";
// The record file gets this suffix in place of kRecordSuffix when the training has finished and its job has succeeded.
inline constexpr std::string_view kFinishedSuffix = ".finished";
// An empty file with this suffix says that Ctrl-C or the program's own error has ended the training's last launch.
inline constexpr std::string_view kAbortedSuffix = ".aborted";
// In the name of an owner file, this suffix is followed by the launch's id and a random number.
inline constexpr std::string_view kOwnerSuffix = ".owner";
// The owner appends this line to its owner file when its job is being stopped.
inline constexpr std::string_view kOwnerIsEnding = "ending\n";
// A running owner updates the modification time of its owner file at this interval.
inline constexpr std::chrono::milliseconds kOwnerHeartbeat(1000);

// Removes `label` and the number that follows it from the front of `text`. Returns false if either is missing.
bool take_field(std::string_view& text, std::string_view label, std::uint64_t& number, int base = 10);

// The subfolder of a snapshot directory into which a snapshot is moved if the program could not load it.
inline constexpr char kRejectedFolder[] = "rejected";

}  // namespace ddl::wire
