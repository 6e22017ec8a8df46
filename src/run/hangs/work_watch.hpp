// Monitors whether this node's workers are working, and finds out what they wait for when they are not.
//
// Driver owns this class, and LiveJob asks it for the ranks' activity. It reads counters every few seconds while a
// round runs. One node of the job is the "witness": it reports when its own workers stop working, which starts a check
// of the whole job for a hang. core/hangs/README.md has the design.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/hangs/collective_counts.hpp"
#include "run/hangs/nccl_ras.hpp"
#include "run/hangs/work_meter.hpp"
#include "run/hangs/worker_inspection.hpp"

namespace ddl::run {

class Workers;

class WorkWatch {
public:
    WorkWatch(net::Loop& loop, WorkSources sources, StackReader& reader, Workers& workers);

    // Starts monitoring a round. The node of rank 0 is the round's first witness.
    void begin_round(const wire::Assignment& round);
    void end_round();
    // Tells this object that the agent has paused or resumed the workers. Paused time does not count as idle.
    void set_paused(bool is_paused) {
        is_paused_ = is_paused;
    }

    // Sets the callback that runs when this node is the witness and its workers have stopped working. The callback gets
    // the round's generation. After the call, this node is no longer the witness.
    void when_work_stops(std::function<void(std::uint64_t)> stopped) {
        work_stopped_ = std::move(stopped);
    }
    void become_witness(std::uint64_t generation);

    // Finds out what the workers wait for, unless a recent inspection has done so. `done` runs once within 9 s,
    // possibly within this call.
    void inspect(std::function<void()> done);
    // Takes extra readings for a client that samples the job over the time `window`. Call this for each of its
    // requests. `is_last` marks the one that fetches the result.
    void sample(Duration window, bool is_last);
    // Returns what is known about the rank's activity. If `is_sampled` is set, the result uses the extra readings since
    // the first call of sample(), and not only the round's less frequent readings.
    [[nodiscard]] std::optional<wire::Activity> activity(int local_rank, bool is_sampled) const;

private:
    // A meter, together with the running stack inspections whose results are fed back into that meter.
    struct Observation {
        WorkMeter meter;
        Instant began{};
        Instant read_at{};
        std::optional<Instant> inspected_at{};
        std::map<int, std::unique_ptr<WorkerInspection>> inspections{};  // The key is the local rank.
    };

    void read();
    void inspect_sample_when_idle(Duration interval);
    bool read_sample();  // Returns whether the workers have worked since the last reading.
    void start_inspection(Observation& observation, bool reads_native_stacks);
    void on_inspected(Observation& observation, int local_rank, core::RankWait wait);
    void check_as_witness();
    void ask_nccl();
    void release_waiting();

    net::Loop& loop_;
    WorkSources sources_;
    StackReader& reader_;
    Workers& workers_;
    std::function<void(std::uint64_t)> work_stopped_;
    wire::Assignment round_;
    MeteredJob job_;
    bool is_paused_ = false;
    bool is_witness_ = false;
    std::optional<Observation> watched_;  // The regular observation of the round. Unset between rounds.
    std::optional<Observation> sampled_;
    // The callbacks of inspect() that wait for the inspections of watched_ to finish.
    std::vector<std::function<void()>> waiting_;
    Instant own_work_at_{};  // When this node's workers last showed work, not counting NCCL's counts of collectives.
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
