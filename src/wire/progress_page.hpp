// The memory that a worker shares with its agent: how far it is, and since when, without a system call in its step
// loop.
//
// The worker makes it (zeroed), hands its descriptor over with its first WorkerHello, and writes all but what is marked
// as the agent's. The agent believes nothing in it: every value may be anything at any time, so numbers are checked and
// texts cut when they are read. Each word is atomic and means something by itself; no group of words is whole.
//
// The layout is frozen, for the reason that wire/worker_message.hpp gives. Members may only be added at the end.
//
// Times are milliseconds of CLOCK_MONOTONIC, which stands still while the machine is suspended; 0: never.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "wire/step_words.hpp"

namespace ddl::wire {

inline constexpr std::uint32_t kProgressPageVersion = 1;
inline constexpr std::size_t kMostSections = 16;   // different names; the first is the time between heartbeats
inline constexpr std::size_t kDeepestSection = 8;  // sections in sections
inline constexpr std::size_t kMostThreads = 32;    // that have limits at one time
inline constexpr std::size_t kSectionNameBytes = 32;
inline constexpr std::size_t kSectionTimes = 200;
inline constexpr std::uint64_t kLearnedLimit = ~std::uint64_t{0};  // from the times
inline constexpr std::uint64_t kShortestLearnedLimit = 10'000;

// All that is known of the sections of one name.
struct SectionRecord {
    std::array<std::atomic<char>, kSectionNameBytes> name;        // ends with a 0, or with the array
    std::atomic<std::uint64_t> limit;                             // milliseconds; 0: none; kLearnedLimit
    std::atomic<std::uint64_t> count;                             // that have ended
    std::array<std::atomic<std::uint32_t>, kSectionTimes> times;  // what they took: number n is at n % kSectionTimes
};

// When sections of one name have ended, from which their rate follows. Each word has the low halves of a count and of
// a time, which both wrap around; 0: none yet.
struct SectionEnds {
    static constexpr std::uint32_t kMarkInterval = 5000;

    std::atomic<std::uint64_t> last;
    std::atomic<std::uint64_t> mark;  // renewed by the first end after kMarkInterval
    std::atomic<std::uint64_t> previous_mark;

    void note(std::uint64_t count, std::uint64_t now) noexcept {
        const std::uint64_t end = (count << 32U) | static_cast<std::uint32_t>(now);
        const std::uint64_t marked = mark.load(std::memory_order_relaxed);
        last.store(end, std::memory_order_relaxed);
        if (marked == 0 || static_cast<std::uint32_t>(end - marked) >= kMarkInterval) {
            previous_mark.store(marked == 0 ? end : marked, std::memory_order_release);
            mark.store(end, std::memory_order_relaxed);
        }
    }
};

// The newest snapshot that counts, or that the worker has resumed from.
struct SnapshotNews {
    std::atomic<std::uint64_t> taken_at;  // milliseconds of the Unix time; stored before the step
    std::atomic<std::uint64_t> step;      // plus 1; 0: there is none
    std::atomic<std::uint64_t> stalled;   // microseconds that this process has spent taking snapshots, in all
    std::atomic<std::uint64_t> finished;  // StepWords::asked when the program said that its training is over
};

// How far the agent is with stopping its workers (state/engine/deferred_signals.hpp).
enum class StopPhase : std::uint32_t {
    kUnknown,         // no agent has seen the page yet
    kRunning,         // it has had no stop signal
    kAwaitsSnapshot,  // it has had one, and lets the workers take their last snapshot
    kEnding           // it is ending the workers
};

// Sent along with stack_signal to a process that was stopped, and had to be continued to answer.
inline constexpr int kStopAgain = 0x53544F50;

// The sections that one thread is in, outermost first, each as open_section() packs it; 0: none. [0] is the time since
// its last heartbeat, and doesn't count in sections. A limit is stored before the section that it is for begins.
using OpenSections = std::array<std::atomic<std::uint64_t>, kDeepestSection>;

struct ProgressPage {
    std::atomic<std::uint32_t> version;
    std::atomic<std::int32_t> stack_signal;  // makes a thread answer with StackTaken; 0: none does
    std::atomic<std::int32_t> thread;        // whose stack is wanted; 0: the main one. The agent sets it, too
    alignas(64) StepWords steps;
    alignas(64) OpenSections open;  // of the thread in slot 0
    std::array<SectionRecord, kMostSections> sections;
    std::array<OpenSections, kMostThreads - 1> more_open;
    std::array<std::atomic<std::int32_t>, kMostThreads> thread_ids;
    std::array<SectionEnds, kMostSections> ends;
    // The agent's: one more than the last generation that is broken. An aborted NCCL kernel passes garbage on to its
    // peers, so the agent sets this for all of its workers before it tells any of them to abort.
    std::atomic<std::uint64_t> broken;
    SnapshotNews snapshot;
    std::atomic<StopPhase> stop_phase;            // the agent writes this
    std::atomic<std::uint32_t> deferred_signals;  // bit n: the library catches signal n in the program's place
    std::atomic<std::uint64_t> collectives;       // how many of the library's collectives the program has completed
    // The microseconds in which the library has waited for other ranks, without long pauses (worker/timed_wait.hpp).
    std::atomic<std::uint64_t> waited;

    void mark_broken(std::uint64_t generation) {
        broken.store(generation + 1);
    }
    [[nodiscard]] bool says_broken(std::uint64_t generation) const {
        return broken.load() == generation + 1;
    }
    [[nodiscard]] bool defers(int signal) const {
        return signal < 32 && ((deferred_signals.load() >> static_cast<unsigned>(signal)) & 1U) != 0;
    }
    [[nodiscard]] OpenSections& open_in(std::size_t slot) {
        return slot == 0 ? open : more_open[slot - 1];
    }
    [[nodiscard]] const OpenSections& open_in(std::size_t slot) const {
        return slot == 0 ? open : more_open[slot - 1];
    }
};

[[nodiscard]] constexpr std::uint64_t open_section(std::size_t record, std::uint64_t since) {
    return (static_cast<std::uint64_t>(record) << 56U) | since;
}
[[nodiscard]] constexpr std::size_t record_of_open(std::uint64_t open) {
    return static_cast<std::size_t>(open >> 56U) % kMostSections;
}
[[nodiscard]] constexpr std::uint64_t since_of_open(std::uint64_t open) {
    return open & ((std::uint64_t{1} << 56U) - 1);
}

inline constexpr std::size_t kProgressPageBytes = 16384;
static_assert(sizeof(ProgressPage) <= kProgressPageBytes);
static_assert(std::atomic<std::uint64_t>::is_always_lock_free && std::atomic<std::uint32_t>::is_always_lock_free);

}  // namespace ddl::wire
