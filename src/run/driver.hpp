// Joins the pure core to the world: every readiness becomes an event, every effect a call.
//
// One per process, on the main thread. A callback from the loop puts an event into the queue; the queue is worked off
// (step, perform effects, which may queue more), and the loop's alarm is set to the nearest deadline of core and logs.
// So a handler never nests and core sees one event at a time.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/agent/flag_wait.hpp"
#include "core/agent/job_exit.hpp"
#include "core/agent/signal_policy.hpp"
#include "core/node.hpp"
#include "net/loop.hpp"
#include "os/cgroup.hpp"
#include "os/fd.hpp"
#include "os/signals.hpp"
#include "os/terminal.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/guard.hpp"
#include "run/children/hooks.hpp"
#include "run/ended/job_recorder.hpp"
#include "run/hangs/work_watch.hpp"
#include "run/live/hardware_watch.hpp"
#include "run/live/live_job.hpp"
#include "run/neighbours.hpp"
#include "run/output/console.hpp"
#include "run/output/debug_lines.hpp"
#include "run/output/debug_log.hpp"
#include "run/output/event_log.hpp"
#include "run/output/file_process.hpp"
#include "run/output/log_pump.hpp"
#include "run/output/result_file.hpp"
#include "run/rendezvous.hpp"
#include "run/snapshots/launched_program.hpp"
#include "run/snapshots/service.hpp"
#include "run/snapshots/task_link.hpp"
#include "run/store_host.hpp"
#include "run/views/live_line.hpp"
#include "run/views/web_views.hpp"
#include "run/workers/progress_watch.hpp"
#include "run/workers/save_watch.hpp"
#include "run/workers/store_wait_watch.hpp"
#include "run/workers/tracer.hpp"
#include "run/workers/worker_channel.hpp"
#include "run/workers/workers.hpp"
#include "wire/starter_job.hpp"

namespace ddl::run {

struct DriverParts {
    std::optional<os::WorkerCgroup> cgroup;
    os::SignalSource signals;
    std::unique_ptr<Guard> guard;
    CleanupList cleanup;
    EventLog events;
    DebugLog debug_log;
    std::optional<FileState> result_file;  // as it was at the start
    os::Fd lifeline;  // of an agent that a starter has started (commands/hosts/orders.hpp); else none
    std::shared_ptr<net::Keys> keys;
    std::function<void()> update_worker_keys;  // Derives the keys in the plan anew, after the job's key has changed.
    wire::ProgramFacts program;                // of a job that may have other nodes
};

class Driver {
public:
    Driver(const plan::LaunchPlan& plan, Children& children, DriverParts parts, Console& console,
           ConsoleOutputs outputs);
    ~Driver();

    // Blocks until this node's part of the job is over; returns the process's exit code.
    [[nodiscard]] int run();
    [[nodiscard]] wire::StatusSource status_source();

private:
    void put(core::NodeEvent event);
    void happened(core::NodeEvent event);
    void work();
    void step(const core::NodeEvent& event);
    [[nodiscard]] core::Node make_node();
    [[nodiscard]] LiveParts live_parts();
    [[nodiscard]] StoreAccess store_access();
    [[nodiscard]] SnapshotService::Callbacks snapshot_callbacks();
    [[nodiscard]] std::function<void(const std::string&)> warner();
    [[nodiscard]] bool speaks_for_job() const;
    void warn_of_state(const core::SnapshotKeeper::Warning& warning);
    void tell_of_finding(const wire::Finding& finding);
    [[nodiscard]] core::ProgramSigns program_signs() const;
    void say_of_flags(const std::vector<core::Say>& lines);
    [[nodiscard]] core::Report judge_flags(core::Report report);
    [[nodiscard]] core::SavedWork saved_work() const;
    void write_result(bool is_amendment);
    void say_once(const std::string& text);
    void arm();
    void alarm();
    void signal_ready();
    void lifeline_ready();
    void pass_signal(int signal);
    void workers_hang(std::vector<core::Hung> hung);
    void open_channel();
    void tell_snapshots(const core::AgentEvent& event);
    void open_views();
    void prepare_store();

    [[nodiscard]] std::string begin_log(const core::StartWorkers& round);  // its folder; empty: none

    void perform(const core::PrepareStore& effect);
    void perform(const core::CheckHardware& effect);
    void perform(const core::CloseStore& effect);
    void perform(const core::StartWorkers& effect);
    void perform(const core::BreakRound& effect);
    void perform(const core::TakeTraces& effect);
    void perform(const core::OrderSteps& effect);
    void perform(const core::SignalWorkers& effect);
    void perform(const core::PauseWorkers& effect);
    void perform(const core::LookAtWorker& effect);
    void perform(const core::LookForSaves& effect);
    void perform(const core::LookAtStore& effect);
    void perform(const core::WriteSnapshots& effect);
    void perform(const core::SweepFamilies& effect);
    void perform(const core::Say& effect);
    void perform(const core::Report& effect);
    void perform(const core::Finish& effect);
    void perform(const core::ExamineJob& effect);
    void perform(const core::MayLeave& effect);
    template <class OfRendezvous>
    void perform(const OfRendezvous& effect) {
        rendezvous_.perform(effect);
    }

    void leave_when_told();
    void leave();
    void say_farewell();
    void finish_snapshots();
    void finish_files();
    void on_key_changed();
    void drain_console();
    [[nodiscard]] bool is_told_to_hurry();

    const plan::LaunchPlan& plan_;
    DriverParts parts_;
    Console& console_;
    ConsoleOutputs outputs_;
    Children& children_;
    net::Loop& loop_;
    FileProcess files_;
    LogPump pump_;
    Neighbours neighbours_;
    StoreHost store_;
    SnapshotService snapshots_;
    LaunchedProgram launched_;
    TaskLink task_link_;
    WorkerChannel channel_;
    ProgressWatch progress_;
    HardwareWatch hardware_;
    StackReader stacks_;
    Workers workers_;
    StoreWaitWatch store_wait_;
    WorkWatch work_watch_;
    Tracer tracer_;
    SaveWatch saves_;
    Rendezvous rendezvous_;
    core::Node node_;
    Journal journal_;
    LiveJob live_;
    Hooks hooks_;
    JobRecorder recorder_;
    os::TerminalSettings terminal_;
    core::SignalPolicy signal_policy_{plan_};
    core::FlagWait flag_wait_{plan_};
    bool uses_snapshots_ = false;
    std::optional<std::int64_t> earlier_step_;  // the last step of the rounds before this one
    FileText result_;                           // it is set when the job ends
    core::ExitContext exit_context_{static_cast<bool>(parts_.lifeline)};
    std::unique_ptr<net::Watch> signal_watch_;
    std::unique_ptr<net::Watch> lifeline_watch_;
    std::unique_ptr<WebViews> web_views_;
    std::unique_ptr<LiveLine> live_line_;
    std::deque<core::NodeEvent> queue_;
    DebugLines debug_lines_;
    bool working_ = false;
    std::optional<Instant> leave_by_;  // with what is still to be sent
    std::optional<int> reported_exit_code_;
    wire::Farewell farewell_;       // for a starter
    std::optional<int> exit_code_;  // set once this node's part is over
    bool has_job_succeeded_ = false;
    ReportLines stop_report_;  // a stopped job's report, which is printed once its snapshots are on disk
    bool may_leave_ = false;
    bool has_hung_up_ = false;
    bool loop_stopped_ = false;
};

}  // namespace ddl::run
