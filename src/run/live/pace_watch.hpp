// Watches the pace of this node's workers without being asked, and checks the whole job's if this node coordinates.
//
// LiveJob owns this object. It does nothing in a round's first 10 s, and never stops or signals a thread. The ranks of
// a job wait for each other, so only the first two nodes take stack samples between checks. README.md has the design.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/live/gpu_history.hpp"
#include "core/live/pace_check.hpp"
#include "core/live/pace_suspicion.hpp"
#include "run/live/hardware_watch.hpp"
#include "run/snapshots/note_relay.hpp"
#include "run/workers/worker_channel.hpp"
#include "stacks/stack_sampler.hpp"

namespace ddl::run {

class PaceWatch {
public:
    using Answered = std::function<void(const wire::JobStatus&)>;
    struct Parts {
        net::Loop& loop;
        const std::string& node_name;
        WorkerChannel& channel;
        HardwareWatch& hardware;
        NoteRelay& notes;
        std::function<std::vector<wire::RankStatus>()> own_ranks;
        std::function<void(control::PaceChanged)> tell_coordinator;
        std::function<void(const core::PaceCheck::Request&, Answered)> ask_all_nodes;
    };

    explicit PaceWatch(Parts parts);

    void begin_round(const wire::Assignment& round);
    void end_round();
    // Answers the coordinator's request in a check, by starting to sample or by adding the profiles to `ranks`.
    void complete(std::vector<wire::RankStatus>& ranks, const control::ReportRanks& order);
    // Begins a check of the job's round `generation`, unless one is under way. Only the coordinator calls this.
    void check_job(std::uint64_t generation);
    void add_gpu_use(wire::RankStatus& rank) const;  // Sets Profile::gpu_percent, if the rank has a profile.

private:
    // How long a native rank had waited in the library, and had been in sections beside the steps, up to a time.
    struct TimedWaits {
        Instant at{};
        Duration waited{};
        Duration off_step{};
    };
    struct Round {
        std::uint64_t generation = 0;
        bool keeps_sampling = false;
        core::PaceSuspicion suspicion{};
        core::GpuHistory gpus{};
        // In these maps, the key is the local rank.
        std::map<int, pid_t> interpreters{};
        std::map<int, std::deque<TimedWaits>> timed_waits{};
        Instant search_at{};  // The time for the next search for the ranks' Python interpreters.
        int searches = 0;
        Instant checked_until{};
    };

    void read();
    void find_interpreters(const std::vector<wire::RankStatus>& ranks);
    [[nodiscard]] std::optional<double> read_speed(std::vector<wire::RankStatus>& ranks);
    void describe(wire::RankStatus& rank, Duration window, std::size_t stack_bytes);
    void continue_check();

    Parts parts_;
    Instant began_;
    stacks::StackSampler sampler_{stacks::StackSampler::Mode::kUnasked};
    std::optional<Round> round_;
    core::PaceCheck check_;
    net::Timer next_reading_;
    net::Timer next_request_;
};

}  // namespace ddl::run
