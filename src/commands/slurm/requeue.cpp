// Implements launch_with_requeue(): runs the agent as a child, and then requeues the Slurm job if core says so.
//
// A requeue ends all tasks, so it must wait until every node has written its last snapshot. Each task therefore holds a
// shared lock on the job's record, ddlaunch-JOB.requeue, while its agent runs, and the last one to let go decides.
#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>

#include "base/concat.hpp"
#include "base/node_list.hpp"
#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "commands/slurm/agent_parent.hpp"
#include "commands/subcommands.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/procfs.hpp"
#include "plan/flags/grammar.hpp"
#include "run/children/command.hpp"
#include "run/launch.hpp"
#include "run/output/result_outcome.hpp"

namespace ddl::commands {
namespace {

// Slurm's controller may be too busy to answer. The first pause is short, because a requeue's own SIGTERM may have
// ended the command, and SIGKILL follows.
bool retry_with_pauses(const std::function<bool()>& attempt) {
    for (const unsigned pause : {0U, 1U, 10U, 30U}) {
        ::sleep(pause);
        if (attempt()) {
            return true;
        }
    }
    return false;
}

// Takes or releases a lock on the whole file. It uses fcntl(), because GPFS keeps the locks of flock() on one node.
bool set_lock(const os::Fd& file, decltype(flock::l_type) type) {
    struct flock whole_file {};
    whole_file.l_type = type;
    return ::fcntl(file.get(), F_OFD_SETLK, &whole_file) == 0;
}

class RequeuedRun {
public:
    RequeuedRun(plan::LaunchPlan plan, const plan::HostFacts& host) : plan_(std::move(plan)), host_(host) {
        // One task of an array has the id of the whole array, so that id would requeue all tasks.
        const std::string array_task = variable("SLURM_ARRAY_TASK_ID");
        job_ = array_task.empty() ? variable("SLURM_JOB_ID") : variable("SLURM_ARRAY_JOB_ID") + "_" + array_task;
        record_path_ = "ddlaunch-" + job_ + ".requeue";
        run_ = plan::parse_count(variable("SLURM_RESTART_COUNT"), 0, INT16_MAX).value_or(0);
        if (plan_.result_file.empty()) {
            plan_.result_file = "ddlaunch-" + job_ + ".json";
        }
    }

    int launch() {
        const bool is_first_task = parse_integer(variable("SLURM_PROCID")).value_or(0) == 0;
        record_file_.reset(::open(record_path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666));
        if (!record_file_) {
            return complain({concat({"--requeue: cannot create ", record_path_, ": ", std::strerror(errno),
                                     "; start in a directory that all nodes share"})});
        }
        const bool has_locks = set_lock(record_file_, F_RDLCK);
        // Slurm may have killed the last run before it could count its outcome.
        const core::RunOutcome earlier = read_outcome();
        const auto stored =
            run_ == 0 ? std::nullopt : core::parse_requeue_record(os::read_whole(record_path_).value_or(""));
        record_ = core::with_outcome(
            stored.value_or(core::RequeueRecord{.first_run = run_, .last_outcome = earlier.id}), earlier, run_);
        if (const std::string why = core::why_give_up(record_, earlier, run_); !why.empty()) {
            if (is_first_task) {
                tell_user("job " + job_ + " ends: " + why);
            }
            return core::kExitTooFewNodes;
        }
        if (is_first_task) {
            write_record();
        }
        const Result<AgentEnd> end = run_agent(is_first_task);
        if (!end) {
            return complain(end.error());
        }
        set_lock(record_file_, F_UNLCK);
        if (has_locks ? set_lock(record_file_, F_WRLCK) : is_first_task) {
            return conclude(outcome_of(*end, earlier.id), *end);
        }
        // Only the task that ends last exits with the job's code. A failure code from an earlier task could make Slurm
        // kill the last one, and would be wrong if a spare had replaced this agent.
        return has_locks && plan_.rendezvous.max_nodes > 1 ? 0 : end->exit_code;
    }

private:
    [[nodiscard]] std::string variable(std::string_view name) const {
        return std::string(plan::lookup(host_.environment, name).value);
    }

    [[nodiscard]] std::vector<std::string> show_job() const {
        return {"scontrol", "--oneliner", "show", "job", job_};
    }

    // Reads the job's result file. A job of one node gets no failure limit, because all its failures begin on that
    // node.
    [[nodiscard]] core::RunOutcome read_outcome() const {
        const int machines = plan_.task ? plan_.task->nodes : plan_.rendezvous.max_nodes;
        const int limit = plan_.job.auto_failure_limit ? 2 : plan_.job.node_failure_limit;
        std::error_code error;
        const bool is_file = std::filesystem::is_regular_file(plan_.result_file, error);
        return run::outcome_of_result(is_file ? os::read_whole(plan_.result_file).value_or("") : "",
                                      machines > 1 ? limit : 0);
    }

    // Overwrites the record in place, which needs no new space and so also works on a full disk.
    bool write_record() const {
        const std::string text = core::to_text(record_);
        return ::pwrite(record_file_.get(), text.data(), text.size(), 0) == std::ssize(text);
    }

    Result<AgentEnd> run_agent(bool is_first_task) {
        const pid_t agent = ::fork();
        if (agent == 0) {
            record_file_.reset();
            ::prctl(PR_SET_PDEATHSIG, SIGTERM);
            std::exit(run::launch(plan_, {}));
        }
        if (agent < 0) {
            return fail(concat({"--requeue: cannot start the agent: ", std::strerror(errno)}));
        }
        const std::string step = variable("SLURM_STEP_ID");
        return await_agent({agent, is_first_task ? show_job() : std::vector<std::string>(),
                            is_slurm_step(step) ? job_ + "." + step : "", plan_.supervision.end_notice});
    }

    // Without a new result file, only this task's agent shows what has happened.
    [[nodiscard]] core::RunOutcome outcome_of(const AgentEnd& end, const std::string& earlier_id) const {
        using enum core::RunEnd;
        if (core::RunOutcome outcome = read_outcome(); !outcome.id.empty() && outcome.id != earlier_id) {
            return outcome;
        }
        const bool is_fault = end.was_killed || end.exit_code == core::kExitTooFewNodes;
        const core::RunEnd failure = end.had_stop_signal ? kPlannedStop : is_fault ? kFault : kProgramFailed;
        return {.end = end.exit_code == 0 && !end.had_stop_signal ? kSuccess : failure,
                .exit_code = end.exit_code,
                .why_unsaved = end.was_killed ? "" : "the run wrote no result to " + plan_.result_file};
    }

    int conclude(const core::RunOutcome& outcome, const AgentEnd& end) {
        record_ = core::with_outcome(record_, outcome, run_ + 1);
        if (!write_record()) {  // Without a record, every earlier run must be taken as unsaved.
            record_.unsaved_runs = run_ + 1;
            record_.first_run = outcome.end == core::RunEnd::kPlannedStop ? run_ + 1 : 0;
        }
        const std::string why_not = outcome.end == core::RunEnd::kSuccess ? "" : requeue(outcome);
        if (!why_not.empty()) {
            tell_user("job " + job_ + " is not requeued: " + why_not);
        }
        if (!why_not.empty() || outcome.end == core::RunEnd::kSuccess) {
            ::unlink(record_path_.c_str());
        }
        return end.was_killed ? outcome.exit_code : end.exit_code;
    }

    // Returns why the job is not requeued, or "".
    [[nodiscard]] std::string requeue(const core::RunOutcome& outcome) const {
        std::vector<std::string> sick;
        for (const core::SickNode& node : outcome.sick_nodes) {
            sick.push_back(node.name);
        }
        std::optional<SlurmJob> job;
        core::RequeueDecision decision;
        const bool is_done = retry_with_pauses([&] {
            job = parse_slurm_job(run::answer_of(show_job(), kSlurmCommandLimit));
            if (job && job->nodes.empty()) {  // A job that Slurm has already requeued lists no nodes.
                job->nodes = expand_node_list(variable("SLURM_JOB_NODELIST"), plan::kMaxNodes).value_or(sick);
            }
            const auto replaceable =
                job && !sick.empty()
                    ? replaceable_nodes(*job, sick, run::answer_of(sinfo_command(*job), kSlurmCommandLimit))
                    : sick;
            decision =
                core::decide_requeue(record_, outcome, run_, job.value_or(SlurmJob{.is_running = true}), replaceable);
            return !decision.why_not.empty() ||
                   (job &&
                    (decision.is_requeued_already || run::succeeds({"scontrol", "requeue", job_}, kSlurmCommandLimit)));
        });
        if (!is_done) {
            return job ? "Slurm has refused it" : "Slurm does not answer";
        }
        if (job && decision.why_not.empty()) {
            exclude(decision.excluded, job->excluded_nodes);
            tell_user("job " + job_ + " is requeued");
        }
        return decision.why_not;
    }

    // Adds `nodes` to the job's ExcNodeList. `all` holds the nodes that the job excludes already. Slurm accepts the
    // change only while the job is pending. By default, a requeued job stays pending for at least two minutes.
    void exclude(const std::vector<core::SickNode>& nodes, std::vector<std::string> all) const {
        for (const core::SickNode& node : nodes) {
            all.push_back(node.name);
        }
        const std::vector<std::string> update = {"scontrol", "update", "JobId=" + job_,
                                                 "ExcNodeList=" + join(all, ",")};
        const bool is_done =
            nodes.empty() || retry_with_pauses([&update] { return run::succeeds(update, kSlurmCommandLimit); });
        for (const core::SickNode& node : nodes) {
            tell_user(concat({"for the administrators: node ", node.name, " seems faulty (", node.reason, "); job ",
                              job_, is_done ? " now excludes it" : " could not exclude it"}));
        }
    }

    plan::LaunchPlan plan_;
    const plan::HostFacts& host_;
    std::string job_;
    int run_ = 0;
    std::string record_path_;
    os::Fd record_file_;
    core::RequeueRecord record_;
};

}  // namespace

int launch_with_requeue(const plan::LaunchPlan& plan, const plan::HostFacts& host) {
    return RequeuedRun(plan, host).launch();
}

}  // namespace ddl::commands
