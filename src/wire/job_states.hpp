// The states of a job, its nodes, ranks and rounds, and the kinds of its events.
//
// The names of these values are public and must not change: the status, events, result files and metrics show them, and
// agents send them to each other. kUnknown stands for a missing value, or for a name that only a later release knows.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "wire/death.hpp"

namespace ddl::wire {

// kStopped means that a signal has suspended the rank. kEnded means that the rank has exited because it was told to.
enum class RankState : std::uint8_t { kUnknown, kRunning, kStopped, kFinished, kFailed, kEnded };
inline constexpr auto kRankStateNames =
    std::to_array<std::string_view>({"", "running", "stopped", "finished", "failed", "ended"});
constexpr std::span<const std::string_view> names_in_status(RankState /*tag*/) {
    return kRankStateNames;
}

enum class NodeState : std::uint8_t {
    kUnknown,
    kRunning,
    kFinished,
    kStopping,
    kWaiting,
    kSpare,
    kLeaving,
    kLost,
    kLeft
};
inline constexpr auto kNodeStateNames = std::to_array<std::string_view>(
    {"", "running", "finished", "stopping", "waiting", "spare", "leaving", "lost", "left"});
constexpr std::span<const std::string_view> names_in_status(NodeState /*tag*/) {
    return kNodeStateNames;
}

// kNoCoordinator means that the node which was asked has no coordinator, so the status covers only that node.
enum class JobState : std::uint8_t { kUnknown, kGathering, kRunning, kStopping, kOver, kNoCoordinator };
inline constexpr auto kJobStateNames =
    std::to_array<std::string_view>({"", "gathering", "running", "stopping", "over", "no_coordinator"});
constexpr std::span<const std::string_view> names_in_status(JobState /*tag*/) {
    return kJobStateNames;
}

// kChanged means that the round ended because the set of nodes changed.
enum class RoundOutcome : std::uint8_t { kUnknown, kRunning, kFailed, kChanged, kFinished, kStopped };
inline constexpr auto kRoundOutcomeNames =
    std::to_array<std::string_view>({"", "running", "failed", "changed", "finished", "stopped"});
constexpr std::span<const std::string_view> names_in_status(RoundOutcome /*tag*/) {
    return kRoundOutcomeNames;
}

// The order matters. A job's history holds the kinds up to kSteered and those from kWarning on. The --events file holds
// the kinds up to kSaid.
enum class EventKind : std::uint8_t {
    kUnknown,
    kNodeJoined,
    kNodeLeft,
    kNodeLost,
    kNodeSilent,
    kNodeBack,
    kWaiting,
    kRoundStopping,
    kHang,
    kRestart,
    kNodeExcluded,
    kStandstill,
    kStandstillOver,
    kSteered,
    kRound,
    kWorkerExec,
    kWorkerKept,
    kWorkerReaped,
    kJobOver,
    kFinding,
    kSaid,
    kWarning,
    kWriteFailed,
    kResume
};
inline constexpr auto kEventKindNames = std::to_array<std::string_view>({"",
                                                                         "node_joined",
                                                                         "node_left",
                                                                         "node_lost",
                                                                         "node_silent",
                                                                         "node_back",
                                                                         "waiting",
                                                                         "round_stopping",
                                                                         "hang",
                                                                         "restart",
                                                                         "node_excluded",
                                                                         "standstill",
                                                                         "standstill_over",
                                                                         "steered",
                                                                         "round",
                                                                         "worker_exec",
                                                                         "worker_kept",
                                                                         "worker_reaped",
                                                                         "job_over",
                                                                         "finding",
                                                                         "said",
                                                                         "warning",
                                                                         "write_failed",
                                                                         "resume"});
constexpr std::span<const std::string_view> names_in_status(EventKind /*tag*/) {
    return kEventKindNames;
}

enum class FindingKind : std::uint8_t { kUnknown, kNotFinite, kDrift, kSlowRank, kLoader, kThrottledGpu };
inline constexpr auto kFindingKindNames =
    std::to_array<std::string_view>({"", "not_finite", "drift", "slow_rank", "loader", "throttled_gpu"});
constexpr std::span<const std::string_view> names_in_status(FindingKind /*tag*/) {
    return kFindingKindNames;
}

inline constexpr auto kCauseNames =
    std::to_array<std::string_view>({"exited", "signalled", "start_failed", "node_lost", "out_of_memory", "hung"});
constexpr std::span<const std::string_view> names_in_status(DeathKind /*tag*/) {
    return kCauseNames;
}

template <class Kind>
[[nodiscard]] constexpr std::string_view name_of(Kind kind) {
    return names_in_status(kind)[static_cast<std::size_t>(kind)];
}

template <class Kind>
[[nodiscard]] constexpr std::optional<Kind> kind_named(std::string_view name) {
    const std::span<const std::string_view> names = names_in_status(Kind{});
    const auto found = std::find(names.begin(), names.end(), name);
    return found == names.end() ? std::nullopt : std::optional(static_cast<Kind>(found - names.begin()));
}

// Serialises an enum value as its name. The same function serves archives that write and archives that read.
template <class Archive, class Kind>
void by_name(Archive& archive, const char* key, std::optional<Kind>& kind) {
    std::string name(kind ? name_of(*kind) : "");
    archive(key, name);
    kind = kind_named<Kind>(name);
}

template <class Archive, class Kind>
void by_name(Archive& archive, const char* key, Kind& kind) {
    std::optional<Kind> known = kind;
    by_name(archive, key, known);
    kind = known.value_or(Kind::kUnknown);
}

// Whether an event of this kind reports a failure of the job.
[[nodiscard]] constexpr bool is_failure(EventKind kind) {
    return kind == EventKind::kNodeLost || kind == EventKind::kHang || kind == EventKind::kRestart;
}

}  // namespace ddl::wire
