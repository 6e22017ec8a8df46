// How one rank stands, and what the ranks' figures say about the job. Parts of wire::JobStatus.
//
// Their member lists follow the rules of wire/job_status_members.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

// Of a worker and its descendants.
struct Usage {
    static constexpr Duration kMeasuringTime = std::chrono::milliseconds(250);  // the kernel counts in 10 ms

    Duration cpu_time{};
    std::optional<int> cpu_percent{};  // of one core, since the request before
    std::int64_t memory_bytes = 0;     // resident, of the largest process
    std::optional<int> gpu_percent{};  // of the GPU on which it has the most memory
    std::optional<std::int64_t> gpu_memory_bytes{};
    bool measuring = false;  // a request after kMeasuringTime may get more figures
};

struct SectionTime {
    static constexpr int kAveraged = 50;

    std::string name{};
    std::int64_t count = 0;  // that have ended
    Duration mean{};         // of the last kAveraged
    Duration deviation{};
    std::optional<Duration> ended_ago{};  // unset: the library is that of 0.1.0
};

struct SampledPlace {
    std::string id{};  // the same for the same stack, on any node
    int samples = 0;   // with those in its callees that are no places of their own
    bool waits = false;
    Stack stack{};  // only for those who may read stacks
};

// Counts samples of a rank's main thread.
struct Profile {
    int samples = 0;
    int with_stack = 0;
    int waiting = 0;  // for other ranks or a device
    int running = 0;  // on a CPU, or ready to
    Duration sampled_for{};
    Duration still_for{};                // at least: in one call, without waking up
    std::vector<SampledPlace> places{};  // the most samples first

    [[nodiscard]] bool has_stacks() const {
        return samples > 0 && with_stack > samples / 2;
    }
};

// What a rank or a thread waits for. kRendezvous: the other ranks, to connect to them. kLock: a lock without a timeout,
// or another thread or process of the same worker. kFile: a file system or a driver.
enum class WaitKind : std::uint8_t {
    kUnknown,
    kRanks,
    kRendezvous,
    kGpu,
    kLock,
    kSocket,
    kTimer,
    kConsole,
    kFile,
    kSignal,
    kSnapshots,
    kDebugger
};
inline constexpr auto kWaitKindNames =
    std::to_array<std::string_view>({"", "ranks", "rendezvous", "gpu", "lock", "socket", "timer", "console", "file",
                                     "signal", "snapshots", "debugger"});
constexpr std::span<const std::string_view> names_in_status(WaitKind /*tag*/) {
    return kWaitKindNames;
}

// What NCCL's RAS service says of the whole job. kCrossed: two ranks have launched different collectives, so neither is
// merely ahead. kShared: a process outside the job belongs to a communicator.
enum class Collectives : std::uint8_t { kUnknown, kInOrder, kCrossed, kShared };
inline constexpr auto kCollectivesNames = std::to_array<std::string_view>({"", "in_order", "crossed", "shared"});
constexpr std::span<const std::string_view> names_in_status(Collectives /*tag*/) {
    return kCollectivesNames;
}

// Whether a rank works, and what it was waiting for when its agent last inspected it. core/hangs/ judges the job by it.
struct Activity {
    Duration since_work{};  // since the last certain sign of work
    Duration idle_for{};    // the same, but CPU time counts too unless it is known to be spent in a wait
    WaitKind wait{};
    bool only_ranks_can_end = false;  // only another rank could end the wait
    bool spins = false;               // it uses a CPU in that wait, as a transfer through shared memory does too
    bool is_gpu_read = false;         // the driver tells whether its GPU works
    Collectives collectives{};        // known on the node of rank 0
    Duration section_limit{};         // that the program has given its innermost open section
    Stack place{};                    // the call that waits and the program's own; only for those who may read stacks
};

struct RankStatus {
    int rank = 0;
    int local_rank = 0;
    int pid = 0;
    RankState state{};
    std::optional<int> exit_code{};         // 128+n for a signal
    std::optional<Duration> silent_for{};   // since its last output, or its start; unset: the agent does not see it
    bool stdout_seen = true;                // false: its stdout bypasses the agent, so only stderr counts as output
    std::string section{};                  // its open progress sections, "epoch/backward"
    std::optional<Duration> section_for{};  // in the innermost one; without one, since its last heartbeat
    std::optional<std::int64_t> step{};
    Stack stack{};  // only if asked for
    std::optional<Usage> usage{};
    std::optional<double> steps_per_second{};
    std::vector<SectionTime> sections{};
    std::optional<Profile> profile{};
    std::optional<std::int64_t> heartbeats{};  // outside sections
    std::optional<Duration> snapshot_stall{};  // that this process has spent on taking snapshots
    std::optional<Activity> activity{};        // unset: another rank of its node works, or its agent is of 0.5.0

    [[nodiscard]] bool is_alive() const {
        return state == RankState::kRunning || state == RankState::kStopped;
    }
};

// kUneven: a rank differs from the others, but it is not known who waits for whom.
enum class Pace : std::uint8_t { kUnknown, kEven, kUneven, kSlow, kHung };
inline constexpr auto kPaceNames = std::to_array<std::string_view>({"", "even", "uneven", "slow", "hung"});
constexpr std::span<const std::string_view> names_in_status(Pace /*tag*/) {
    return kPaceNames;
}

struct Diagnosis {
    Pace pace{};
    std::vector<int> ranks{};  // that hold up the job, ascending; a hang may have none
    std::string text{};
    std::string section{};  // in which they lose the time, if it is known
    Stack stack{};          // where the first of them loses it; only for those who may read stacks
};

template <class Archive>
void members(Archive& archive, Usage& v) {
    archive("cpu_time_s", v.cpu_time);
    archive("cpu_percent", v.cpu_percent);
    archive("memory_bytes", v.memory_bytes);
    archive("gpu_percent", v.gpu_percent);
    archive("gpu_memory_bytes", v.gpu_memory_bytes);
    archive("measuring", v.measuring);
}

template <class Archive>
void members(Archive& archive, SectionTime& v) {
    archive("name", v.name);
    archive("count", v.count);
    archive("mean_s", v.mean);
    archive("deviation_s", v.deviation);
    archive("ended_ago_s", v.ended_ago);
}

template <class Archive>
void members(Archive& archive, SampledPlace& v) {
    archive("id", v.id);
    archive("samples", v.samples);
    archive("waits", v.waits);
    archive("stack", v.stack);
}

template <class Archive>
void members(Archive& archive, Profile& v) {
    archive("samples", v.samples);
    archive("with_stack", v.with_stack);
    archive("waiting", v.waiting);
    archive("running", v.running);
    archive("sampled_for_s", v.sampled_for);
    archive("still_for_s", v.still_for);
    archive("places", v.places);
}

template <class Archive>
void members(Archive& archive, Activity& v) {
    archive("since_work_s", v.since_work);
    archive("idle_for_s", v.idle_for);
    by_name(archive, "wait", v.wait);
    archive("only_ranks_can_end", v.only_ranks_can_end);
    archive("spins", v.spins);
    archive("is_gpu_read", v.is_gpu_read);
    by_name(archive, "collectives", v.collectives);
    archive("section_limit_s", v.section_limit);
    archive("place", v.place);
}

template <class Archive>
void members(Archive& archive, RankStatus& v) {
    archive("rank", v.rank);
    archive("local_rank", v.local_rank);
    archive("pid", v.pid);
    by_name(archive, "state", v.state);
    archive("exit_code", v.exit_code);
    archive("silent_for_s", v.silent_for);
    archive("stdout_seen", v.stdout_seen);
    archive("section", v.section);
    archive("section_for_s", v.section_for);
    archive("step", v.step);
    archive("stack", v.stack);
    archive("usage", v.usage);
    archive("steps_per_second", v.steps_per_second);
    archive("sections", v.sections);
    archive("profile", v.profile);
    archive("heartbeats", v.heartbeats);
    archive("snapshot_stall_s", v.snapshot_stall);
    archive("activity", v.activity);
}

template <class Archive>
void members(Archive& archive, Diagnosis& v) {
    by_name(archive, "pace", v.pace);
    archive("ranks", v.ranks);
    archive("text", v.text);
    archive("section", v.section);
    archive("stack", v.stack);
}

}  // namespace ddl::wire
