// This node's share of the current or last round: its place, its workers, and how they ended.
//
// A part of core::Agent. While the round runs it tells the coordinator of each failure, of the first success and of
// the last. Once the round is stopped it only takes notes, which go out with the next Ready. It never ends a worker:
// the coordinator decides what a failure means.
#pragma once

#include "core/agent/agent_context.hpp"
#include "core/agent/worker_group.hpp"
#include "core/rounds/first_cause.hpp"

namespace ddl::core {

class LocalRound {
public:
    // Promises the workers that have stayed to the next round.
    void say_ready(AgentContext& context, std::uint16_t store_port, const wire::HardwareFault& hardware);
    void begin(AgentContext& context, const wire::Assignment& assignment, const std::string& job_id);
    void stop();
    void swept();  // nothing is left but workers that stay

    void on_start_failed(AgentContext& context, const StartFailed& event);
    void on_worker_ended(AgentContext& context, const WorkerEnded& event);
    void on_worker_lingers(AgentContext& context, const WorkerEnded& event);
    void on_workers_hung(AgentContext& context, const WorkersHung& event);
    void on_who_runs(AgentContext& context, const wire::WhoRuns& question) const;
    void send_if_running(AgentContext& context, wire::Message message) const;

    [[nodiscard]] bool runs() const {
        return phase_ == Phase::kRunning;
    }
    [[nodiscard]] bool clean() const {
        return phase_ == Phase::kClean;
    }
    [[nodiscard]] bool has_failed() const;  // a worker here
    [[nodiscard]] bool traced() const {
        return !traces_.empty();
    }
    [[nodiscard]] Generation generation() const {
        return generation_;
    }
    [[nodiscard]] int group_rank() const {
        return group_rank_;
    }
    [[nodiscard]] int rank_of(int local_rank) const {
        return base_rank_ + local_rank;
    }
    [[nodiscard]] WorkerGroup& workers() {
        return workers_;
    }
    [[nodiscard]] const WorkerGroup& workers() const {
        return workers_;
    }
    [[nodiscard]] bool died_of_stop_signal(int local_rank) const;

private:
    enum class Phase : std::uint8_t {
        kClean,  // no worker, and nothing that one has started, can be left on this node
        kRunning,
        kOver  // all workers have succeeded, or the round was stopped
    };
    void note_death(AgentContext& context, wire::Death death);
    void note_failure(AgentContext& context, const WorkerEnded& event);
    void note_success(AgentContext& context, const WorkerEnded& event);
    void tell_of_finished_worker(AgentContext& context);
    [[nodiscard]] wire::Death death_of(const AgentContext& context, int local_rank, wire::DeathKind kind,
                                       int status) const;

    Phase phase_ = Phase::kClean;
    Generation generation_;
    int group_rank_ = -1;
    int base_rank_ = 0;
    int number_ = 0;  // as Assignment::round() counts
    WorkerGroup workers_;
    std::vector<int> promised_;  // local ranks
    std::vector<DatedDeath> deaths_;
    std::vector<wire::Trace> traces_;  // if the round hung
    std::optional<Instant> last_success_;
};

}  // namespace ddl::core
