// Starts, monitors and signals this node's workers, and ends their descendants.
//
// Owned by run::Driver. Turns core's effects into system calls and what the kernel says into core's events, which go to
// `sink` (as the last thing that a callback does: what comes of it may start the next round). Must live on the main
// thread: parent-death signals are bound to it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/agent/agent.hpp"
#include "core/rounds/step_agreement.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/cgroup.hpp"
#include "os/family.hpp"
#include "os/oom.hpp"
#include "os/process.hpp"
#include "os/signals.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/guard.hpp"
#include "run/output/event_log.hpp"
#include "run/output/log_pump.hpp"
#include "run/workers/crash_catcher.hpp"
#include "run/workers/exit_watch.hpp"
#include "run/workers/input_replay.hpp"
#include "run/workers/last_output.hpp"
#include "run/workers/left_children.hpp"
#include "run/workers/scratch_keeper.hpp"
#include "run/workers/script_watch.hpp"
#include "run/workers/tracer.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::core {
struct MpiRankFailed;
}

namespace ddl::run {

class ImportRelay;
class MpiRound;
class MpiWatch;
class Preloader;
class TerminalGroup;

class Workers {
public:
    using Sink = std::function<void(core::AgentEvent)>;

    Workers(Children& children, const plan::LaunchPlan& plan, std::string nonce, Guard& guard,
            std::optional<os::WorkerCgroup>& cgroup, LogPump& pump, EventLog& events, WorkerChannel& channel,
            StackReader& stacks, Sink sink);
    ~Workers();

    // Prepares a Python program's preloader. start() may then return before its workers run; whatever ends the round
    // calls them off.
    // `directory`: the agent's, for temporary files. `before_forks` is called before such workers begin to run.
    void preload(std::string directory, ImportRelay& relay, std::function<void(LogLevel, const std::string&)> say,
                 std::function<void()> before_forks);
    // Ends it and removes its files; the workers must have ended.
    void end_preload();
    // Where the plan serves MPI, start() returns before its workers run, too. `directory`: for the files of a round.
    // Workers that start MPI on their own end the job. Call it before the first thread starts.
    void serve_mpi(std::string directory, std::function<void(const std::string&)> warn);
    // Removes those files; the workers must have ended.
    void end_mpi();
    // Tells the `kept` local ranks their place and starts the others; stops at the first that cannot be started.
    // `launched` is the result of LaunchedProgram::begin_round(). If it is an error, the job ends.
    void start(const wire::Assignment& assignment, const std::string& job_id, const std::vector<int>& kept = {},
               const Result<std::vector<plan::Variable>>& launched = std::vector<plan::Variable>());
    // What they do from now on is what they were asked for, as after a signal.
    void break_round(const std::vector<int>& local_ranks, const std::string& why);
    // A worker that has ended by itself but was not reaped yet is left alone, so that its death stays its own.
    void signal(const std::vector<int>& local_ranks, int signal, bool forwarded = false, bool ends_dumps = false);
    // Stops or continues the workers and all their descendants.
    void pause(bool paused);
    // This signal is being handled. If it is the terminal's, a worker that keeps the terminal is not signalled again.
    void note_signal(const os::CaughtSignal& signal);
    [[nodiscard]] pid_t first_group(int local_rank) const;  // see Worker::session
    // For those that ask before their steps (core/rounds/step_agreement).
    wire::StepReport order_steps(const wire::StepOrder& order);
    void look_at(int local_rank);
    [[nodiscard]] std::vector<TraceTarget> targets() const;  // all that run
    // As core::SweepFamilies says.
    void sweep(const core::SweepFamilies& order);
    [[nodiscard]] bool do_children_run_on() const {
        return left_children_.do_any_run_on();
    }
    // Tells core whether all workers that still run are past the ends of their scripts. Call it before anything is
    // reported that may show the job to hang. It reads the workers' stacks.
    void look_at_scripts();
    // For a worker that has missed a time limit of its own. Returns false, and does nothing, if its script still runs.
    [[nodiscard]] bool kill_if_script_has_ended(int local_rank);
    [[nodiscard]] std::vector<int> living_ranks() const;
    [[nodiscard]] bool all_are_dying() const;  // there are some, and each is exiting or dumps core
    [[nodiscard]] bool awaits_preloader() const {
        return !awaited_.empty() && !mpi_;
    }
    [[nodiscard]] std::vector<int> ranks_that_catch(int signal) const;  // with a handler of the program's own
    [[nodiscard]] core::SignalCatcher catcher_of(int signal) const;

private:
    // MPI has failed in a worker that may not end by itself, or whose wrapper may hide the code.
    struct MpiFailure {
        int exit_code = 1;
        std::string message;
        Instant at{};
        std::unique_ptr<net::Timer> kill;
    };

    struct Worker {
        int local_rank = 0;
        int serial = 0;
        std::unique_ptr<Child> child;
        pid_t session = -1;  // the session and group that it began in, and may leave; on a terminal, its pid
        std::vector<std::string> command;
        std::string error_file;
        std::string log_file;  // of its stderr, if there is one
        bool stopped = false;
        bool hung_after_script = false;
        bool killed = false;  // by a SIGKILL of ours
        bool reaped = false;
        bool lingers = false;       // core has been told that its main thread has raised
        bool was_debugged = false;  // after it had raised, so only its exit counts
        LastOutput last_output;     // before it was stopped, or at its end
        Instant kept_at{};          // what it said before was of another round
        Duration head_start{};      // see wire::Death
        std::optional<MpiFailure> mpi_failure;
        std::unique_ptr<CrashCatcher> crash;
        ExitWatch exit;
        ScriptWatch script;
        std::optional<os::ExitStatus> wrapped_failure;  // under way when the wrapper was stopped
    };

    struct Start {
        int local_rank = 0;
        int serial = 0;
        WorkerStreams streams;
        os::SpawnRequest request;
        plan::RankPlace place;
    };

    [[nodiscard]] std::optional<Start> prepare_one(plan::RankPlace place);
    // Takes `forked` as the worker if it has a pid, else spawns one.
    [[nodiscard]] bool start_one(const Start& start, os::Child forked = {});
    [[nodiscard]] bool begin_input(int first_fresh, bool keeps_workers);
    void on_lone_mpi(const std::string& text, bool is_certain);
    void reenter_working_directory();
    [[nodiscard]] std::vector<std::string> scratch_directories() const;
    void fork_awaited();
    void begin_mpi(const wire::Assignment& assignment);
    void start_with_mpi(const Result<void>& served);
    void fail_by_mpi(const core::MpiRankFailed& rank);
    [[nodiscard]] os::ExitStatus status_by_mpi(Worker& worker, os::ExitStatus status);
    [[nodiscard]] static std::vector<pid_t> groups_of(const Worker& worker);
    [[nodiscard]] bool sweep_after_success(const core::SweepFamilies& order, os::FamilyQuery& rest,
                                           std::vector<os::Member>& found, std::vector<os::Member>& out_of_reach);
    [[nodiscard]] bool has_died_after_script(const Worker& worker, os::ExitStatus status) const;
    [[nodiscard]] bool lives_after_script(const Worker& worker) const;
    [[nodiscard]] bool wraps_its_last_program(const Worker& worker) const;
    static void kill_group(const Worker& worker, int signal);
    void call_off_starts();
    void count_kills_soon();
    void look_for_exits();
    void report_if_lingering(Worker& worker);
    void add_last_output(Worker& worker, core::WorkerEnded& ended) const;
    void tell_of_hidden_crash(Worker& worker, const core::WorkerEnded& ended);
    [[nodiscard]] bool signal_only_wrapper_if_raised(const Worker& worker);
    [[nodiscard]] std::vector<pid_t> prepared_processes(const Worker& worker, int signal) const;
    [[nodiscard]] bool handles(const Worker& worker, int signal) const;
    [[nodiscard]] bool forward(const Worker& worker, int signal) const;
    [[nodiscard]] std::string core_dump_of(const Worker& worker, os::ExitStatus status,
                                           const core::WorkerEnded& ended) const;
    void release_steps();
    [[nodiscard]] bool library_defers(int local_rank, int signal) const;
    void keep_one(const plan::RankPlace& place);
    void ended(int serial, os::ExitStatus status);
    void explain_lost_loader(const Worker& worker);
    [[nodiscard]] LastOutput last_output(const Worker& worker, Fate fate) const;
    [[nodiscard]] std::vector<pid_t> living() const;
    [[nodiscard]] os::FamilyQuery families(const std::vector<int>* local_ranks) const;

    Children& children_;
    const plan::LaunchPlan& plan_;
    std::string nonce_;
    Guard& guard_;
    std::optional<os::WorkerCgroup>& cgroup_;
    LogPump& pump_;
    EventLog& events_;
    WorkerChannel& channel_;
    StackReader& stacks_;
    Sink sink_;
    net::Timer count_kills_;
    net::Timer exit_look_;
    std::vector<std::string> inherited_;
    std::optional<std::size_t> descriptor_limit_;     // what the workers should get
    std::vector<Worker> workers_;                     // of the current or last round
    std::map<std::string, std::string> interfaces_;   // likewise: towards which address
    ShimLookup shim_;                                 // likewise
    std::vector<os::Told> told_;                      // likewise: who has been asked to end
    std::vector<pid_t> left_alone_;                   // of other users: said once
    std::vector<plan::Variable> launched_variables_;  // likewise: they make Python run the launched text
    Generation generation_;
    bool testing_ = false;  // this round's workers check the nodes
    bool has_explained_loader_ = false;
    int base_rank_ = 0;
    int group_signal_ = 0;
    std::unique_ptr<TerminalGroup> terminal_;  // null unless a worker runs that keeps the terminal
    int rank_in_shutdown_ = -1;                // as core was last told; see wire::RoundProgress
    int cgroup_directory_ = -1;
    os::OomWatch oom_;
    int next_serial_ = 1;
    std::unique_ptr<Preloader> preloader_;  // null unless Python runs the program
    std::function<void()> before_forks_;
    std::vector<Start> awaited_;  // from the preloader, or until MPI is served
    std::unique_ptr<MpiWatch> mpi_watch_;
    std::unique_ptr<MpiRound> mpi_;  // null unless this round's workers are served MPI
    std::string mpi_directory_;
    std::function<void(const std::string&)> warn_;
    LeftChildren left_children_;
    std::string working_directory_;  // as it was called at the start
    ScratchKeeper scratch_;
    InputReplay input_;
    int standard_in_ = -1;  // What this round's workers read, if they may.
};

}  // namespace ddl::run
