// Decides whether a node's workers make progress, and when to check again. The signs of progress are training steps,
// sections (parts of the program that it has marked for timing) and output.
//
// run::ProgressWatch owns this class, and reads the workers' shared memory and the clock for it. The class does no I/O.
// A pause of steps or output on one node does not prove a hang, because the node may be waiting for another. So
// core::RoundStandstill combines the nodes' reports. The table shows each sign's limit, and the result of exceeding it.
//
//   Sign      Given limit      Learned limit: three times the usual pause            Result
//   section   the program's    10 s or more; the 99th percentile, from 20 times on   The worker has hung
//   step                       5 s or more; the job's longest pause                  wire::StepPace
//   output    --hang-timeout                                                         WorkersSilent
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "wire/progress.hpp"

namespace ddl::core {

using StepCounts = std::map<int, wire::StepCount>;  // Maps each pid to the steps that the process has reported.

struct PageSections {
    int local_rank = 0;
    int pid = 0;
    wire::Progress sections{};
};

struct NodeProgress {
    StepCounts counts{};
    // The sections in each shared memory page. A process has one page for each copy of the library that it has loaded.
    std::vector<PageSections> pages{};
    // The current time in milliseconds, on the clock that the shared memory pages use.
    std::uint64_t page_time = 0;
    // Tells whether a process is suspended. This is costly, so it is called only for a process that exceeds a limit.
    std::function<bool(int pid)> is_stopped{};
};

struct ProgressNews {
    // The ranks that have exceeded a section's limit. Each rank is reported only once in a round.
    std::vector<Hung> hung;
    // Maps the pid of each hung process to the id of the hung thread, which is 0 if it is unknown.
    std::map<int, std::int32_t> hung_threads;
    std::optional<wire::StepPace> pace;
    std::optional<WorkersSilent> silent;
};

class ProgressJudge {
public:
    explicit ProgressJudge(Duration hang_timeout) : hang_timeout_(hang_timeout) {  // Zero turns the timeout off.
    }

    // `kept` has the step counts of the workers that are still running from the previous round.
    void begin_round(const StepCounts& kept, Instant now);
    // Restarts the time limits of open sections and of missing output at `now`.
    void restart_limits(Instant now);
    // Records that the agent has suspended or continued the workers.
    void set_paused(bool paused, Instant now);
    void on_output(Instant at);
    // Checks the workers' progress, and returns what is new. Call it at next_look(), and whenever a worker attaches its
    // shared memory or sets a limit. Additional calls do no harm.
    [[nodiscard]] ProgressNews look(const NodeProgress& node, Instant now);
    [[nodiscard]] Instant next_look() const {
        return round_.next_look;
    }

    [[nodiscard]] bool is_past_first_steps() const;
    // start_time() returns the time from the round's start until its first step began. overdue() returns how late the
    // next step is. Both return nullopt until the workers of this round are known to report steps.
    [[nodiscard]] std::optional<Duration> start_time() const;
    [[nodiscard]] std::optional<Duration> overdue(Instant now) const;
    // Returns the longest time between two steps. It is at least the mean step time, even if sections divide the steps.
    [[nodiscard]] Duration longest_pause() const {
        return std::max(round_.steps.longest(), step_time());
    }

private:
    // Measures the pauses between consecutive signs of progress. A pause enters `remembered` only once the next pause
    // has ended too, because what ended it may have been an error and not real progress.
    struct Pauses {
        Instant since{};  // The time of the last sign of progress, or of the round's beginning.
        Duration remembered{};
        Duration last{};
        bool is_last_usual = false;
        std::uint64_t signs = 0;
        Instant first_sign{};

        void end(Instant now, bool is_usual);
        [[nodiscard]] Duration longest() const {
            return std::max(remembered, last);
        }
    };

    struct Round {
        Instant began{};
        Instant limits_from{};
        Instant looked_at{};
        Instant next_look{};
        // The checks for new steps are most frequent at this time, and become rarer afterwards.
        Instant dense_from{};
        // When the time without output is next compared with --hang-timeout.
        Instant timeout_at{};
        Pauses steps{};
        Instant output_at{};
        StepCounts at_start{};
        StepCounts seen{};
        std::uint64_t step_count = 0;
        bool has_numbers = false;
        Duration usual_time{};  // Total time of the steps after a round's first two.
        std::uint64_t usual_steps = 0;
        // These members record what has already been reported, so that it is not reported again.
        wire::StepPace pace{};
        std::set<int> hung_ranks{};
    };

    void look_by(Instant time);
    [[nodiscard]] bool count_steps(const NodeProgress& node, Instant now);
    [[nodiscard]] std::optional<wire::StepPace> judge_steps(const NodeProgress& node, Instant now);
    void judge_sections(const NodeProgress& node, const PageSections& page, Instant now, ProgressNews& news);
    [[nodiscard]] std::optional<WorkersSilent> judge_timeout(Instant now);
    [[nodiscard]] bool has_steps() const;
    [[nodiscard]] Duration step_time() const;
    [[nodiscard]] Duration interval(Instant now) const;

    Duration hang_timeout_;
    Round round_;
    bool expects_steps_ = false;  // Whether workers have reported steps in this round or an earlier one.
    bool is_paused_ = false;
};

}  // namespace ddl::core
