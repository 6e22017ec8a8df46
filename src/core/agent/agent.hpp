// One node's part of the job: joining, running its workers, ending them, and leaving.
//
// Owned and driven by run::Driver, which turns descriptors, processes and signals into AgentEvents and performs the
// AgentEffects. Pure: no clock, no process, no socket. Exactly one Finish comes out, last.
//
//             | seeking    | joining    | preparing | waiting | running     | finished    | ending
//  -----------+------------+------------+-----------+---------+-------------+-------------+-----------------
//  up         | hello      | -          | -         | -       | -           | -           | hello at end
//  down       | -          | seek       | seek      | seek    | end; seek   | end; seek   | then seek
//  awaited    | -          | -          | -         | -       | -           | -           | its grace again
//  forbidden  | finish, 1st| -          | -         | -       | -           | -           | -
//  welcome    | -          | prepare    | -         | -       | -           | -           | -
//  port       | -          | -          | ready     | -       | -           | -           | -
//  assignment | -          | -          | -         | start   | -           | -           | -
//  stop       | -          | -          | -         | -       | end; ready  | end; ready  | longer if last
//   of a hang | -          | -          | -         | -       | trace       | end; ready  | -
//  who runs   | -          | -          | -         | -       | tell        | -           | -
//  refused    | finish     | finish     | finish    | finish  | end; finish | end; finish | then finish
//  job over   | finish     | finish     | finish    | finish  | end; finish | end; finish | then finish
//  started    | -          | -          | -         | -       | note        | -           | end it too
//  worker end | -          | -          | -         | -       | fail/finish | -           | clear at last
//  registered | -          | -          | -         | -       | note        | note        | note
//  released   | -          | -          | -         | -       | -           | -           | one less to end
//  checkpoint | -          | -          | -         | -       | tell        | -           | -
//  steps      | -          | unable     | unable    | unable  | order       | unable      | unable
//  judged     | -          | leave/tell | leave/tell| leave/tell| leave/tell| leave/tell  | leave/tell
//  hung       | -          | -          | -         | -       | fail; end   | -           | note
//  silent     | -          | -          | -         | -       | tell        | -           | -
//  store used | -          | -          | -         | -       | tell        | tell        | -
//  seen       | -          | -          | -         | -       | -           | -           | give up
//  forwarded  | -          | -          | -         | -       | signal      | -           | -
//  signal     | finish     | leave      | leave     | leave   | leave       | leave       | leave; 2nd kills
//  lease      | -          | -          | note      | note    | note        | note        | note
//  time       | say/finish | say/finish | beat      | beat    | beat; fence | beat; notice| kill; look; fence
//
// "fence": no lease is left, so this node may have been cut off and replaced: workers are killed at once, without
// grace, and the agent seeks the coordinator anew. A coordinator that does not answer at all is left in the same way.
//
// Between two rounds workers that can stay (run_elastic) are not signalled but told to leave the round, and have the
// grace to do so, or kReleaseLimit where the grace is none; then they wait for their place with the node. All other
// ends are theirs, too. Where the session was lost the others may go on without this node, so they have only
// kOrphanReleaseLimit, until it is known that the next round waits for this node ("awaited").
//
// "ending": TERM, the grace, KILL; what workers leave has the rest of the grace; only then goes the node on to what
// comes next: ready again, seek again, or finish. "leave": say leaving, end, finish(66), or 128+n before a first round.
// The store is closed only with the process when the job ends: other nodes' workers may need it in their grace.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "core/agent/agent_events.hpp"
#include "core/agent/stop_signals.hpp"
#include "core/agent/worker_group.hpp"
#include "core/say.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// What a worker that can stay has to leave a broken round in, at the least; and when nobody waits for it any more,
// since the session is lost.
inline constexpr auto kReleaseLimit = std::chrono::seconds(1);
inline constexpr auto kOrphanReleaseLimit = std::chrono::milliseconds(150);
struct AgentSettings {
    wire::JobTerms terms;
    wire::NodeFacts node;              // connection_address is filled in when the session is up
    std::string endpoint_text;         // for messages
    std::string line_for_seekers;      // what to look at, said while nobody answers there
    bool hosts = false;                // the coordinator lives in this process
    bool one_console = false;          // of all nodes: what they are all told, the coordinator's node says
    std::vector<int> forward_signals;  // passed on to the workers; they stop nothing
    bool keep_children = false;        // leave what workers that exited 0 left behind
    Duration join_timeout{};
    Duration rejoin_timeout{};
    Duration restart_grace{};
    Duration shutdown_timeout{};
    std::optional<Instant> ends_at;  // the time that a scheduler has given to this job is over
    Duration end_notice{};           // before it the workers are asked for a checkpoint
};

class Agent {
public:
    Agent(AgentSettings settings, Instant now);

    [[nodiscard]] std::vector<AgentEffect> step(const AgentEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] bool idle() const;  // nothing of a round runs on this node

private:
    enum class State : std::uint8_t { kSeeking, kJoining, kPreparing, kWaiting, kRunning, kFinished, kEnding, kOver };
    enum class Next : std::uint8_t { kReadyAgain, kVerdict, kSeek, kFinish };  // kVerdict: ready, but for the end
    enum class Ending : std::uint8_t { kWorkers, kFamilies };

    void on(const SessionUp& event);
    void on(const SessionDown& event);
    void on(const RoundAwaited& event);
    void on(const SessionRetry& event);
    void on(const JoinForbidden& event);
    void on(const FromCoordinator& event);
    void on(const StorePrepared& event);
    void on(const WorkerStarted& event);
    void on(const StartFailed& event);
    void on(const WorkerEnded& event);
    void on(const WorkerRegistered& event);
    void on(const WorkerReleased& event);
    void on(const WorkerWroteCheckpoint& event);
    void on(const WorkerPassedStep& event);
    void on(const StepsHeard& event);
    void on(const WorkerJudged& event);
    void on(const WorkersHung& event);
    void on(const WorkersSilent& event);
    void on(const WorkersQuiet& event);
    void on(const StoreUsed& event);
    void on(const WorkerSeen& event);
    void on(const Swept& event);
    void on(const SystemFailed& event);
    void on(const SignalCame& event);
    void on(const AgentTime& event);

    void heard(const wire::Welcome& welcome);
    void heard(const wire::Refused& refused);
    void heard(const wire::Notice& notice);
    void heard(const wire::Assignment& assignment);
    void heard(const wire::Stop& stop);
    void heard(const wire::JobOver& over);
    void heard(const wire::Lease& lease);
    void heard(const wire::Propose& propose);
    void heard(const wire::StepOrder& order);
    void heard(const wire::WhoRuns& question);
    template <class Other>
    void heard(const Other& message);  // agents' own messages: a confused coordinator

    void greet();
    void seek();
    void begin_round(const wire::Assignment& assignment);
    void end_round(const wire::Stop& stop);
    void say_ready();
    void say_unable(const std::string& why, int exit_code);
    [[nodiscard]] bool is_said_elsewhere() const;
    [[nodiscard]] bool speaks_for_others() const;
    void pass_on(int signal);
    [[nodiscard]] bool awaits_verdict() const;
    [[nodiscard]] Duration last_grace() const;
    void remember_restarts(int count, const std::vector<Duration>& ages);
    void note_death(wire::Death death);
    void check_success();
    [[nodiscard]] Duration seek_limit() const;
    [[nodiscard]] bool election_away() const;

    // The lease (agent_lease.cpp).
    void start_beats();
    void send_beat();
    void stop_beats();
    void take_lease(std::uint64_t beat, Duration limit);
    [[nodiscard]] bool may_run(const wire::Assignment& assignment);
    void lease_time();
    void fence();
    void leave_session(const std::string& why);
    [[nodiscard]] bool leased() const;

    // A checkpoint before leaving (agent_checkpoint.cpp).
    [[nodiscard]] bool ask_for_checkpoint(const SignalCame& event);
    void end_notice();
    void announce_end();

    // Ending (agent_ending.cpp).
    struct Departure {
        wire::Leaving word;  // for the coordinator
        int exit_code = 0;
        std::string why;
        std::string cause;  // begins the line that says so
        Duration grace{};
    };
    void leave(const Departure& departure);
    void leave_by_signal(int signal, Duration grace);
    void finish_with(wire::JobOver over);
    void finish_instead();
    void launcher_over(int exit_code, std::string why);
    void end_workers(Next next, Duration grace, int signal, const std::string& why = "");
    void break_round(Duration grace, int signal, const std::string& why);
    void kill_workers();
    [[nodiscard]] std::vector<int> still_to_end() const;  // local ranks
    void workers_gone();
    void sweep(int signal);
    void families_gone();
    void give_up(const std::string& who);
    void ending_time();
    void say_who_is_waited_for();
    void finish();

    void send(wire::Message message);
    void say(Severity severity, std::string text);
    [[nodiscard]] wire::Death death_of(int local_rank, wire::DeathKind kind, int status) const;
    [[nodiscard]] std::string seek_text() const;
    [[nodiscard]] static bool due(std::optional<Instant>& deadline, Instant now);

    AgentSettings settings_;
    State state_ = State::kSeeking;
    Instant now_{};
    bool session_ = false;
    bool greeted_ = false;  // in this session
    bool leaving_ = false;  // told to stop, while the job goes on
    std::string job_id_;
    bool has_job_ = false;   // has been in a round, or was told of one as a spare
    Generation generation_;  // of the current or last round
    int group_rank_ = -1;
    int base_rank_ = 0;
    int restart_count_ = 0;
    std::vector<Instant> restarts_at_;  // for a coordinator that takes over
    WorkerGroup group_;
    std::vector<int> kept_;                                // local ranks that the coordinator was told of
    std::vector<std::pair<wire::Death, Instant>> deaths_;  // of the current or last round
    std::vector<wire::Trace> traces_;                      // likewise, if it hung
    std::optional<wire::Stop> held_stop_;                  // until the traces are there
    std::uint16_t store_port_ = 0;
    std::string store_text_;  // of the workers' store that this node serves in this round
    Instant round_began_{};
    std::optional<Instant> look_at_store_;
    std::optional<Instant> last_success_;  // of a worker of this round
    bool local_ = false;                   // the session is with a coordinator in this process

    // The lease: of the session the beats, of the workers the limit.
    std::uint64_t beat_ = 0;  // number of the last one sent
    bool beat_answered_ = false;
    Instant beat_sent_at_{};
    Instant beat_before_sent_at_{};
    Instant lease_until_{};
    std::optional<Instant> beat_at_;
    std::optional<Instant> silent_at_;
    std::optional<Instant> fence_at_;  // while workers may run

    // Between the signal and leaving: the workers write a checkpoint first.
    struct Notice {
        int signal = 0;
        Instant kill_at{};
    };
    std::optional<Notice> notice_;
    std::optional<Instant> notice_until_;
    std::set<int> passed_;  // local ranks
    std::optional<Instant> announce_end_at_;

    // While ending.
    Next next_ = Next::kReadyAgain;
    Ending ending_ = Ending::kWorkers;
    bool clean_ = true;      // nothing of a worker can be left on this node
    bool breaking_ = false;  // workers that can stay may
    bool killed_ = false;
    bool polite_ = false;            // there is a grace, also for the workers' families
    bool by_restart_grace_ = false;  // it is that one
    int empty_sweeps_ = 0;
    std::string last_example_;
    Duration sweep_pause_{};
    std::optional<Instant> kill_at_;
    std::optional<Instant> give_up_at_;
    std::optional<Instant> sweep_at_;

    StopSignals stop_signals_;
    std::set<int> said_signals_;         // passed on; negative: dropped
    std::optional<wire::JobOver> over_;  // how this agent will finish
    Instant over_at_{};                  // when that was told, with deaths
    std::optional<Instant> seek_until_;
    std::optional<Instant> seek_notice_at_;
    std::optional<Instant> waiting_notice_at_;
    std::string last_retry_;
    std::optional<Instant> election_failed_at_;  // last
    std::vector<AgentEffect> effects_;
};

}  // namespace ddl::core
