// Defines the status of one rank, and the diagnosis of the job that is drawn from all ranks. Both are parts of
// wire::JobStatus.
//
// The members() functions at the end of this file follow the rules in wire/job_status_members.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

// The CPU, memory and GPU use of a worker and its descendant processes.
struct Usage {
    // CPU use is measured over at least this time, because the kernel counts CPU time in ticks of 10 ms.
    static constexpr Duration kMeasuringTime = std::chrono::milliseconds(250);

    Duration cpu_time{};
    std::optional<int> cpu_percent{};  // The CPU use since the previous request, where 100 is one core.
    std::int64_t memory_bytes = 0;     // The resident memory of the largest process.
    std::optional<int> gpu_percent{};  // The utilisation of the GPU on which the worker has the most memory.
    std::optional<std::int64_t> gpu_memory_bytes{};
    // Whether a measurement is under way, so that another request after kMeasuringTime may return more figures.
    bool measuring = false;
};

struct SectionTime {
    static constexpr int kAveraged = 50;

    std::string name{};
    std::int64_t count = 0;  // How many times the section has been completed.
    Duration mean{};         // The mean duration of the section's last kAveraged runs.
    Duration deviation{};
    // The time since the section last ended. It is unset if the worker has recorded no end.
    std::optional<Duration> ended_ago{};
};

struct SampledPlace {
    std::string id{};  // Identifies the stack. Equal stacks have the same id on every node.
    int samples = 0;   // The samples taken here, including those in callees that are not listed as places.
    bool waits = false;
    Stack stack{};  // It is filled in only for users who may read stacks.
};

// Summarises the samples that the profiler has taken of a rank's main thread.
struct Profile {
    int samples = 0;
    int with_stack = 0;
    int waiting = 0;  // The samples in which the thread waited for other ranks or a device.
    int running = 0;  // The samples in which the thread was running or runnable.
    Duration sampled_for{};
    // The thread has been asleep in one call, without waking up, for at least this long.
    Duration still_for{};
    // No stack of the last samples, which span this time, has shown the thread outside a wait.
    Duration waiting_for{};
    std::vector<SampledPlace> places{};  // The place with the most samples comes first.
    int off_step = 0;                    // The samples in which the thread evaluated or saved, and did not wait.
    // The part of `waiting` and `off_step` that belongs to a few long pauses rather than to the steps.
    int paused = 0;
    int loading = 0;      // The samples in which the thread waited for its data loader, apart from a few long pauses.
    int in_pipeline = 0;  // The samples in which the thread served a pipeline, whose stages wait by design.
    std::optional<int> gpu_percent{};  // The mean utilisation of the rank's GPU in the last minute.

    [[nodiscard]] bool has_stacks() const {
        return samples > 0 && with_stack > samples / 2;
    }
};

// What a rank or a thread is waiting for. With kRendezvous, it waits to connect to the other ranks. With kLock, it
// waits for a lock without a timeout, or for another thread or process of the same worker. With kFile, it waits for a
// file system or a driver. With kShared, it waits for a semaphore or a pipe that a process outside the job can reach.
// With kHandler, the program's own signal handler may end the wait.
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
    kDebugger,
    kShared,
    kSuspended,
    kHandler
};
inline constexpr auto kWaitKindNames =
    std::to_array<std::string_view>({"", "ranks", "rendezvous", "gpu", "lock", "socket", "timer", "console", "file",
                                     "signal", "snapshots", "debugger", "shared", "suspended", "handler"});
constexpr std::span<const std::string_view> names_in_status(WaitKind /*tag*/) {
    return kWaitKindNames;
}

// What NCCL's diagnostic service (RAS) reports about the whole job. kCrossed means that two ranks have launched
// different collectives, rather than one being ahead of the other. kShared means that a process outside the job belongs
// to one of the communicators.
enum class Collectives : std::uint8_t { kUnknown, kInOrder, kCrossed, kShared };
inline constexpr auto kCollectivesNames = std::to_array<std::string_view>({"", "in_order", "crossed", "shared"});
constexpr std::span<const std::string_view> names_in_status(Collectives /*tag*/) {
    return kCollectivesNames;
}

// A thread that something outside the job can wake.
struct OpenWait {
    WaitKind kind{};
    // Its `thread` names the thread in a sentence, as "thread upload" does. Only users who may read stacks get it.
    Stack place{};
};

// Says whether a rank is working, and what it was waiting for when its agent last inspected it. The code in core/hangs/
// uses this to decide whether the job hangs.
struct Activity {
    // The time since the last certain sign that the rank was working.
    Duration since_work{};
    // Like `since_work`, but using a CPU also counts as work here, unless the rank is known to be busy-waiting.
    Duration idle_for{};
    WaitKind wait{};
    // Whether only another rank could end the wait.
    bool only_ranks_can_end = false;
    // Whether the rank uses a CPU while it waits. A transfer through shared memory looks the same.
    bool spins = false;
    // Whether the driver reports if the rank's GPU is busy.
    bool is_gpu_read = false;
    // The state of the job's NCCL collectives. Only the node of rank 0 knows it.
    Collectives collectives{};
    // The time limit that the program has set for its innermost open progress section.
    Duration section_limit{};
    // The frames of the waiting call and of the program's own code. Only users who may read stacks get them.
    Stack place{};
    // Whether the round is past its first steps, which are either reported steps or completed collectives.
    bool has_steps = false;
    // The time since the rank last printed a line that it had not printed shortly before.
    Duration same_output_for{};
    // The stacks from which `place` is chosen, if more than one thread comes into question.
    std::vector<Stack> threads{};
    // The thread that keeps the wait open. If `only_ranks_can_end` is set too, it runs beside a collective.
    std::optional<OpenWait> open_wait{};
    // The XOR of the hashes of the rank's connections to peers. A connection has the same hash at both ends, so the
    // values of all ranks cancel out unless a peer is outside the job.
    int peers_hash = 0;
    // The error that the rank has printed when its work stopped. Only users who may read stacks get it.
    std::string error{};
};

struct RankStatus {
    int rank = 0;
    int local_rank = 0;
    int pid = 0;
    RankState state{};
    std::optional<int> exit_code{};  // It is 128+n if signal n has killed the rank.
    // The time since the rank's last output, or since its start. It is unset if the agent does not see the output.
    std::optional<Duration> silent_for{};
    // Whether the rank's stdout passes through the agent. If it does not, only stderr counts as output.
    bool stdout_seen = true;
    // The names of the rank's open progress sections, such as "epoch/backward".
    std::string section{};
    // The time spent in the innermost open section or, if none is open, the time since the rank's last heartbeat.
    std::optional<Duration> section_for{};
    std::optional<std::int64_t> step{};
    Stack stack{};  // It is filled in only if the request asks for stacks.
    std::optional<Usage> usage{};
    std::optional<double> steps_per_second{};
    std::vector<SectionTime> sections{};
    std::optional<Profile> profile{};
    std::optional<std::int64_t> heartbeats{};  // The number of heartbeats that the rank has sent outside sections.
    std::optional<Duration> snapshot_stall{};  // The time that this process has spent on taking snapshots.
    // It is unset if another rank on the same node is working.
    std::optional<Activity> activity{};

    [[nodiscard]] bool is_alive() const {
        return state == RankState::kRunning || state == RankState::kStopped;
    }
};

// How evenly the ranks make progress. kUneven means that a rank differs from the others, but it is not known which rank
// waits for which. kLoading means that the job waits for its data loader.
enum class Pace : std::uint8_t { kUnknown, kEven, kUneven, kSlow, kHung, kLoading };
inline constexpr auto kPaceNames = std::to_array<std::string_view>({"", "even", "uneven", "slow", "hung", "loading"});
constexpr std::span<const std::string_view> names_in_status(Pace /*tag*/) {
    return kPaceNames;
}

struct Diagnosis {
    Pace pace{};
    std::vector<int> ranks{};  // The ranks that hold up the job, in ascending order. It may be empty for a hang.
    std::string text{};
    std::string section{};  // The progress section in which those ranks lose the time, if it is known.
    Stack stack{};          // Where the first of `ranks` loses the time. Only users who may read stacks get it.
    int lost_percent = 0;   // The share of the job's time that is lost to a slow rank or to the data loader.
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
    archive("waiting_for_s", v.waiting_for);
    archive("places", v.places);
    archive("off_step", v.off_step);
    archive("paused", v.paused);
    archive("loading", v.loading);
    archive("in_pipeline", v.in_pipeline);
    archive("gpu_percent", v.gpu_percent);
}

template <class Archive>
void members(Archive& archive, OpenWait& v) {
    by_name(archive, "kind", v.kind);
    archive("place", v.place);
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
    archive("has_steps", v.has_steps);
    archive("same_output_for_s", v.same_output_for);
    archive("threads", v.threads);
    archive("open_wait", v.open_wait);
    archive("peers_hash", v.peers_hash);
    archive("error", v.error);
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
    archive("lost_percent", v.lost_percent);
}

}  // namespace ddl::wire
