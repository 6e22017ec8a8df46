// Watches whether this node's workers work, and finds out what they wait for when they do not.
//
// Driver owns this class, and LiveJob asks it for the ranks' activity. It reads counters every few seconds while a
// round runs. As the job's witness, it says when the work on this node has stopped. core/hangs/README.md has the
// design.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/hangs/collective_counts.hpp"
#include "run/hangs/work_meter.hpp"
#include "run/hangs/worker_inspection.hpp"
#include "run/workers/nccl_ras.hpp"

namespace ddl::run {

class Workers;

class WorkWatch {
public:
    WorkWatch(net::Loop& loop, WorkSources sources, StackReader& reader, const Workers& workers);

    void begin_round(const wire::Assignment& round);  // The node of rank 0 begins as the witness.
    void end_round();
    void set_paused(bool is_paused) {  // The agent has stopped or continued the workers.
        is_paused_ = is_paused;
    }

    // `stopped` gets the round's generation. The node is then no longer the witness.
    void when_work_stops(std::function<void(std::uint64_t)> stopped) {
        work_stopped_ = std::move(stopped);
    }
    void become_witness(std::uint64_t generation);

    // Finds out what the workers wait for, unless that was just done. `done` runs once, within 6 s, perhaps at once.
    void inspect(std::function<void()> done);
    // Call this for each request of somebody who samples the job for `window`.
    void sample(Duration window);
    // `is_sampled`: the time since the first call of sample() counts, and not only the round's slower readings.
    [[nodiscard]] std::optional<wire::Activity> activity(int local_rank, bool is_sampled) const;

private:
    // A meter, with the inspections that will explain its readings.
    struct Observation {
        WorkMeter meter;
        Instant began{};
        Instant read_at{};
        std::optional<Instant> inspected_at{};
        std::map<int, std::unique_ptr<WorkerInspection>> inspections{};  // by local rank
    };

    void read();
    bool read_sample();  // Returns whether the workers have worked since the last reading.
    void start_inspection(Observation& observation, bool reads_native_stacks);
    void on_inspected(Observation& observation, int local_rank, core::RankWait wait);
    void check_as_witness();
    void ask_nccl();
    void release_waiting();

    net::Loop& loop_;
    WorkSources sources_;
    StackReader& reader_;
    const Workers& workers_;
    std::function<void(std::uint64_t)> work_stopped_;
    wire::Assignment round_;
    bool is_paused_ = false;
    bool is_witness_ = false;
    std::optional<Observation> watched_;  // unset between rounds
    std::optional<Observation> sampled_;
    std::vector<std::function<void()>> waiting_;  // for the inspection of watched_
    Instant own_work_at_{};                       // by any sign but NCCL's counts
    core::CollectiveCounts collectives_;
    std::unique_ptr<NcclRas> ras_;
    net::Timer next_reading_;
    net::Timer next_check_;
    net::Timer next_question_;
    Instant sample_inspection_at_{};
    net::Timer next_sample_;
    net::Timer sample_end_;
};

}  // namespace ddl::run
