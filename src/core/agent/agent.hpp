// One node's part of the job: it joins a coordinator, runs its workers round by round, and leaves.
//
// Owned by core::Node. Pure: events in, effects out; no clock, no process, no socket. Exactly one Finish comes out,
// last. This class chooses the next state; its parts, listed at the end, do the rest.
//
// States
//
//   state            | waits for                              | then
//  ------------------+----------------------------------------+--------------------------------------------------
//   seeking          | a session with a coordinator           | says Hello: joining
//   joining          | Welcome                                | starts its beats: preparing
//   preparing        | a port for the next round's store      | says Ready: waiting
//   waiting          | an Assignment                          | starts the workers: in round
//   in round         | Stop, even if all workers have ended   | ending
//   ending           | the end of workers and their families  | preparing; awaiting verdict after the last round
//   awaiting verdict | JobOver                                | over
//   staying          | the end of its Departure               | over
//
// JobOver and Refused lead from any state through ending to over. tests/unit/core/agent_table_test.cpp has each pair
// of state and event.
//
// When the coordinator dies
//
//  1. The agent notices: the session ends, a beat has no answer for the lease timeout, or the lease runs out. It waits
//     out the last two as an interruption (core/agent/interruption.hpp), unless the round is broken anyway.
//  2. It cannot tell a dead coordinator from one that goes on without this node. So it kills its workers at once.
//     Workers that can stay get a moment to leave the round instead, but never beyond the lease. They get their whole
//     grace once a new coordinator is known to wait for this node (RoundAwaited). The workers of a final round
//     keep their grace, since no other round can follow.
//  3. It closes the round's store and seeks. It elects nobody: core::Node finds the successor and reports SessionUp.
//  4. When nothing of the round runs any more, or its killed workers are slow to go, it says Hello, with its last
//     round, its place and the restarts so far. From these the successor carries the job on.
//  5. If nobody welcomes it within the rejoin timeout, it finishes with kExitTooFewNodes.
//
// When a signal stops this node
//
//  1. After a SIGTERM, workers that ask for checkpoints write one first. Those that have just ended count as
//     stopped (core/agent/held_exits.hpp).
//  2. The agent says Leaving and ends its workers within the shutdown timeout. A second signal kills them at once.
//  3. It says Retire, and stays while the job needs it (core/agent/departure.hpp).
//  4. It finishes with kExitStopped, or with 128 + the signal before its first round, unless a verdict has come.
//
// Under Slurm, a signal that the program handles itself stops all nodes together (core/agent/local_planned_stop.hpp).
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/agent/agent_context.hpp"
#include "core/agent/agent_events.hpp"
#include "core/agent/coordinator_search.hpp"
#include "core/agent/departure.hpp"
#include "core/agent/held_exits.hpp"
#include "core/agent/interruption.hpp"
#include "core/agent/last_checkpoint.hpp"
#include "core/agent/local_planned_stop.hpp"
#include "core/agent/local_round.hpp"
#include "core/agent/local_store.hpp"
#include "core/agent/own_lease.hpp"
#include "core/agent/stop_notice.hpp"
#include "core/agent/stop_signals.hpp"
#include "core/agent/worker_ending.hpp"
#include "core/rounds/ledger.hpp"

namespace ddl::core {

class Agent {
public:
    Agent(AgentSettings settings, Instant now);

    [[nodiscard]] std::vector<AgentEffect> step(const AgentEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] bool idle() const;                  // nothing of a round runs on this node
    [[nodiscard]] const std::string& fault() const {  // why this node is excluded; empty: it is not
        return fault_;
    }
    // Whether this node has left the job for good, although its agent may still serve parts. It has no vote any more.
    [[nodiscard]] bool has_left() const {
        return state_ == State::kStaying || state_ == State::kOver;
    }
    [[nodiscard]] bool are_parts_needed() const {
        return departure_.are_parts_needed(round_.generation());
    }
    [[nodiscard]] bool leaves_for(const wire::HardwareFault& fault) const;
    [[nodiscard]] wire::JobAccount account(Instant now) const {
        return ledger_.record(now).account;
    }

private:
    enum class State : std::uint8_t {
        kSeeking,
        kJoining,
        kPreparing,
        kWaiting,
        kInRound,
        kEnding,
        kAwaitingVerdict,
        kStaying,
        kOver
    };
    enum class Session : std::uint8_t { kDown, kUp, kGreeted };
    struct Job {  // as coordinators have told it
        std::string id;
        int restart_count = 0;
        std::vector<Instant> restarts_at;
        int round = 0;  // counted 1, 2, 3
    };
    struct Outcome {
        wire::JobOver over;
        Instant known_at{};
        bool leaving = false;  // this node was told to stop, while the job goes on
    };
    using Next = WorkerEnding::Next;
    using GraceFlag = WorkerEnding::GraceFlag;

    void on_message(const wire::Message& message);
    void on_time();

    // Finding and losing the coordinator.
    void seek();
    void greet();
    void on_session_up(const SessionUp& event);
    void on_session_retry(const SessionRetry& event);
    void on_join_forbidden(const JoinForbidden& event);
    void on_welcome(const wire::Welcome& welcome);
    void on_refused(const wire::Refused& refused);
    void on_session_down(const SessionDown& event);
    void on_round_awaited(const RoundAwaited& event);
    void on_lease(const wire::Lease& lease);
    void on_silence();
    void on_lease_ran_out();
    void check_interruption();
    void fence_workers();
    void drop_session(const std::string& why);

    // A round.
    void on_store_prepared(const StorePrepared& event);
    void on_hardware_checked(const wire::HardwareFault& fault);
    void on_assignment(const wire::Assignment& assignment);
    void on_propose(const wire::Propose& propose);
    void remember_job(int restart_count, const std::vector<Duration>& restart_ages,
                      const std::optional<wire::JobRecord>& record);
    void on_progress_seen(const wire::RoundProgress& progress);
    void on_notice(const wire::Notice& notice);
    void on_store_used(const StoreUsed& event);
    void on_workers_hung(const WorkersHung& event);
    void on_stop(const wire::Stop& stop);
    void end_round(const wire::Stop& stop);

    // Ending the workers.
    void end_workers(const WorkerEnding::Order& order);
    void kill_workers();
    void on_worker_started(const WorkerStarted& event);
    void on_worker_ended(const WorkerEnded& event);
    void tell_round_of(const std::vector<WorkerEnded>& exits);
    void on_worker_released(const WorkerReleased& event);
    void on_worker_seen(const WorkerSeen& event);
    void on_saves_seen(const SavesSeen& event);
    void on_swept(const Swept& event);
    void go_on_if_ended();

    // Leaving.
    void on_signal(const SignalCame& event);
    void on_stop_signal(const SignalCame& event);
    void forward(const SignalCame& event);
    void judge_held_exits();
    void on_step_order(const wire::StepOrder& order);
    void on_worker_judged(const WorkerJudged& event);
    void on_system_failed(const SystemFailed& event);
    void leave_as_faulty(const std::string& fault, bool by_hardware = false);
    void obey_stop_signal(int signal, SignalCatcher catcher, const WorkerEnding::Order& order);
    void end_wait_for_checkpoint();
    bool resume_leaving();
    void leave_by_signal(int signal, const WorkerEnding::Order& order);
    void leave(const wire::Leaving& word, wire::JobOver over, const std::string& cause, WorkerEnding::Order order);
    void retire();
    void finish_with(wire::JobOver over);
    void give_up_on(const std::optional<std::string>& unkillable);
    void finish();

    [[nodiscard]] wire::JobOver own_verdict(int exit_code, std::string why) const;
    [[nodiscard]] WorkerEnding::Order after_failure(Next next, std::string why) const;
    [[nodiscard]] Duration grace_after(int signal) const;
    [[nodiscard]] bool is_handled_by_program(SignalCatcher catcher) const;
    [[nodiscard]] bool may_be_replaced() const;
    [[nodiscard]] bool is_said_elsewhere() const;
    [[nodiscard]] bool needs_lease() const;
    [[nodiscard]] bool round_is_broken() const;
    [[nodiscard]] WorkerEnding::View view();

    AgentContext context_;
    State state_ = State::kSeeking;
    Session session_ = Session::kDown;
    bool local_ = false;   // the last session is with a coordinator in this process
    Instant heard_at_{};   // of the coordinator, last
    std::string request_;  // the command that tells it to leave, if there is one
    Job job_;
    std::optional<wire::Stop> held_stop_;              // of a round that hangs, until the traces are there
    std::optional<wire::Assignment> held_assignment_;  // its lease was over: it waits for the next
    std::optional<Outcome> outcome_;                   // once it is certain that this agent finishes
    std::string fault_;
    wire::HardwareFault hardware_;
    bool stopped_for_failure_ = false;  // the last round was
    std::set<int> said_signals_;        // forwarded; negative: dropped

    Ledger ledger_;
    CoordinatorSearch search_;
    OwnLease lease_;
    Interruption interruption_;
    LocalStore store_;
    LocalRound round_;
    LastCheckpoint checkpoint_;
    HeldExits held_exits_;
    LocalPlannedStop planned_stop_;
    StopSignals stop_signals_;
    Departure departure_;
    StopNotice stop_notice_;
    std::optional<WorkerEnding> ending_;  // in State::kEnding
};

}  // namespace ddl::core
