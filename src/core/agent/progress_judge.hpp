// Decides whether a node's workers make progress, by their steps, sections and output, and when to look again.
//
// Owned by run::ProgressWatch, which reads the workers' memory and the clock. Pure. A pause of steps or output says
// nothing about the job, because this node may wait for another; core::RoundStandstill combines the nodes' reports.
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

using StepCounts = std::map<int, wire::StepCount>;  // by pid

struct PageSections {
    int local_rank = 0;
    int pid = 0;
    wire::Progress sections{};
};

struct NodeProgress {
    StepCounts counts{};
    std::vector<PageSections> pages{};          // A process has a page for each copy of the library.
    std::uint64_t page_time = 0;                // now, on the clock of the shared memory
    std::function<bool(int pid)> is_stopped{};  // is costly, and so asked only about a process that misses a limit
};

struct ProgressNews {
    std::vector<Hung> hung;                    // each rank once in a round
    std::map<int, std::int32_t> hung_threads;  // by pid; 0: not known
    std::optional<wire::StepPace> pace;
    std::optional<WorkersSilent> silent;
};

class ProgressJudge {
public:
    explicit ProgressJudge(Duration hang_timeout) : hang_timeout_(hang_timeout) {  // Zero turns the timeout off.
    }

    void begin_round(const StepCounts& kept, Instant now);  // `kept`: the workers that run already
    void restart_limits(Instant now);                       // Sections and silence count from now.
    void set_paused(bool paused, Instant now);              // The agent has stopped or continued the workers.
    void on_output(Instant at);
    // Call this at next_look(), and when a worker shares its memory or sets a limit. Further looks do no harm.
    [[nodiscard]] ProgressNews look(const NodeProgress& node, Instant now);
    [[nodiscard]] Instant next_look() const {
        return round_.next_look;
    }

    [[nodiscard]] bool is_past_first_steps() const;
    // Both are unset until the workers of this round are known to report steps.
    [[nodiscard]] std::optional<Duration> start_time() const;          // until the first step began
    [[nodiscard]] std::optional<Duration> overdue(Instant now) const;  // by which the next step is late
    [[nodiscard]] Duration longest_pause() const {                     // between two steps, even if they have sections
        return std::max(round_.steps.longest(), step_time());
    }

private:
    // The pauses between the signs of one kind. A pause is remembered for good only when a further one has ended,
    // because it may have ended in an error.
    struct Pauses {
        Instant since{};  // the last sign, or the beginning of the round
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
        Instant dense_from{};  // Looks for steps become rarer from here on.
        Instant timeout_at{};  // Silence is next compared with --hang-timeout then.
        Pauses steps{};
        Instant output_at{};
        StepCounts at_start{};
        StepCounts seen{};
        std::uint64_t step_count = 0;
        bool has_numbers = false;
        Duration usual_time{};  // Total time of the steps after a round's first two.
        std::uint64_t usual_steps = 0;
        // What has been reported:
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
    bool expects_steps_ = false;  // This round or an earlier one has had steps.
    bool is_paused_ = false;
};

}  // namespace ddl::core
