// One ending of this node's workers: a signal, the grace, SIGKILL. The processes that they leave behind, their
// families, have the rest of the grace. After SIGKILL they have the teardown timeout to be gone, since
// freeing a GPU and pinned memory takes minutes. Then the agent gives up. A core dump is spared for that time, and is
// then cut short.
//
// A part of core::Agent, which makes one for each ending and does what next() says once it is done().
//
// Before a restart the grace may be cut short: once all that is left of the round, on all nodes, only waits for a dead
// peer. While anything may be saving nobody is killed, since a save may need the ranks that wait.
//
// If another round may follow, workers that can stay (run_elastic) get no signal. They are told to leave the round, and
// are killed only if they have not done so in time, or if their state is in doubt. Each that is lost gets a line.
#pragma once

#include <csignal>

#include "core/agent/agent_context.hpp"
#include "core/agent/local_round.hpp"

namespace ddl::core {

// What a worker that can stay has to leave a broken round in, at the least; and when nobody waits for it any more,
// since the session is lost.
inline constexpr auto kReleaseLimit = std::chrono::seconds(1);
inline constexpr auto kOrphanReleaseLimit = std::chrono::milliseconds(150);

class WorkerEnding {
public:
    enum class Next : std::uint8_t { kReadyAgain, kSeek, kVerdict, kFinish };  // after the last two no round follows
    enum class GraceFlag : std::uint8_t { kRestartGrace, kShutdownTimeout };   // named to a user who has to wait
    struct Order {
        Next next = Next::kFinish;
        Duration grace{};
        GraceFlag flag = GraceFlag::kShutdownTimeout;
        std::string why{};  // for workers that stay
        int signal = SIGTERM;
        bool announced = false;                      // a line has told the user of the grace already
        std::optional<Duration> grace_of_waiters{};  // unset: `grace` is never cut short
        bool ends_processes = false;                 // no worker may stay
    };
    struct View {  // of the agent, for the time of one call
        AgentContext& context;
        const LocalRound& round;
        bool signalled = false;  // the agent has been told to stop
    };

    WorkerEnding(const View& view, const Order& order);

    void kill(const View& view);
    void hurry(const View& view);           // at a further signal: kills, or ends a wait that the user has been told of
    void finish_instead(const View& view);  // also workers that would have stayed end
    void seek_instead(const View& view, bool may_be_replaced);  // if so, the grace is cut short
    void restore_grace(const AgentContext& context);            // they wait for it after all
    void extend_for_last_round(Instant until, GraceFlag flag);
    void get_ready_instead() {
        next_ = Next::kReadyAgain;
    }
    void note_others_save(bool others_save) {
        others_save_ = others_save;
    }

    void on_late_start(AgentContext& context, int local_rank);
    void on_worker_ended(const View& view, const WorkerEnded& event);
    void on_worker_gone(const View& view);  // it has ended, or left the round
    void on_state_in_doubt(const View& view, const WorkerReleased& event);
    void on_saves_seen(const View& view, const SavesSeen& event);
    void on_swept(const Swept& event, Instant now);
    // Each of these two returns the process that cannot be killed, if there is one.
    [[nodiscard]] std::optional<std::string> on_time(const View& view);
    [[nodiscard]] std::optional<std::string> on_worker_seen(const View& view, const WorkerSeen& event);

    [[nodiscard]] Next next() const {
        return next_;
    }
    [[nodiscard]] bool done() const {
        return awaited_ == Awaited::kNobody;
    }
    [[nodiscard]] bool may_save() const {
        return force_ == Force::kGrace && !only_waits_;
    }
    [[nodiscard]] bool is_tearing_down() const {
        return killed();
    }
    [[nodiscard]] bool is_slow() const {  // after SIGKILL, and the user has been told
        return has_told_of_teardown_;
    }
    [[nodiscard]] bool awaits_release() const {
        return may_stay_ && awaited_ == Awaited::kWorkers && !killed();
    }
    [[nodiscard]] bool families_have_grace() const {
        return awaited_ == Awaited::kFamilies && !killed();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return earliest({deadline_, sweeps_.next_at, say_at_, look_at_});
    }

private:
    enum class Awaited : std::uint8_t { kWorkers, kFamilies, kNobody };
    enum class Force : std::uint8_t { kGrace, kNoGrace, kKilled };  // kNoGrace: time only for leaving the round
    struct Sweeps {
        Duration pause{};
        int empty_in_a_row = 0;
        std::optional<Instant> next_at;
        std::string example;  // of what the last one found
        bool example_dumps = false;
    };

    void break_round(const View& view, const Order& order);
    void signal_workers(AgentContext& context, std::vector<int> local_ranks);
    void send_signal(AgentContext& context, std::vector<int> local_ranks, int signal);
    void turn_to_families(const View& view);
    void sweep(const View& view, int signal) const;
    void look_for_saves(const View& view);
    void send_kill(const View& view);
    void look_at_the_rest(const View& view);
    [[nodiscard]] std::optional<std::string> give_up(const View& view, const std::string& who, bool dumps_core);
    void say_who_is_waited_for(const View& view) const;
    void say_who_is_dying(const View& view, const std::string& who, bool dumps_core);
    void say_who_is_killed(const View& view, const std::string& who, const std::string& why) const;
    [[nodiscard]] std::string why_killed(const std::vector<int>& local_ranks, const char* otherwise) const;
    [[nodiscard]] std::vector<int> still_to_end(const View& view) const;  // local ranks
    [[nodiscard]] bool killed() const {
        return force_ == Force::kKilled;
    }

    Next next_;
    GraceFlag flag_;
    bool may_stay_;
    Force force_;
    Instant began_at_;
    Instant deadline_;  // for SIGKILL; after it, for giving up
    Awaited awaited_ = Awaited::kWorkers;
    Sweeps sweeps_;
    std::optional<Instant> say_at_;
    std::optional<Instant> look_at_;  // unset: the grace is not cut short, or no longer
    Instant waiters_deadline_;
    bool only_waits_ = false;  // by the last look
    bool others_save_ = false;
    std::vector<int> killed_waiters_;  // local ranks
    std::vector<int> survivors_;       // local ranks that were told to leave the round, and got no signal
    std::vector<std::string> told_doubts_;
    bool has_told_of_grace_;
    bool has_told_of_teardown_ = false;
    bool is_dying_ = false;  // the one worker that is left, so SIGKILL is no news
    bool ends_dumps_ = false;
    bool is_overdue_ = false;  // the teardown timeout has passed
};

}  // namespace ddl::core
