#include "commands/slurm/agent_parent.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/slurm_job.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/signals.hpp"
#include "os/write_all.hpp"
#include "run/children/command.hpp"

namespace ddl::commands {
namespace {

// The first task sends this signal to the whole step, so that all agents stop together. Slurm may deliver a signal to
// every process of the step, and workers ignore SIGWINCH. SIGTERM would reach a worker from both Slurm and its agent,
// and could end the worker's children during a save.
constexpr int kStopTheStep = SIGWINCH;

class AgentParent {
public:
    explicit AgentParent(const ParentOptions& options) : options_(options), children_(loop_), alarm_(loop_) {
    }

    AgentEnd run(os::SignalSource& signals) {
        const auto watch = loop_.watch_readable(signals.fd(), [this, &signals] {
            while (const std::optional<os::CaughtSignal> signal = signals.next()) {
                signal->number == SIGCHLD ? reap() : pass_on(signal->number == kStopTheStep ? SIGTERM : signal->number);
            }
        });
        if (!options_.show_job.empty()) {
            ask_for_limit();
        }
        reap();
        loop_.run();
        return end_;
    }

private:
    void reap() {
        if (int status = 0; ::waitpid(options_.agent, &status, WNOHANG) == options_.agent) {
            end_.was_killed = WIFSIGNALED(status);
            end_.exit_code = end_.was_killed ? core::kExitSignalBase + WTERMSIG(status) : WEXITSTATUS(status);
            loop_.stop();
        }
    }

    // A second SIGTERM, as from sbatch's --signal after our own stop, would end the workers while they save.
    void pass_on(int signal) {
        if (signal != SIGTERM || !std::exchange(end_.had_stop_signal, true)) {
            ::kill(options_.agent, signal);
        }
    }

    void call(const std::vector<std::string>& arguments, const run::Command::Done& done) {
        command_ = run::Command::start(children_, {arguments, kSlurmCommandLimit}, done).value_or(nullptr);
        if (!command_) {
            done({});
        }
    }

    void ask_for_limit() {
        call(options_.show_job, [this](const run::CommandResult& result) { on_answer(parse_slurm_job(result.out)); });
    }

    void on_answer(const std::optional<SlurmJob>& job) {
        constexpr Duration kPrecision = std::chrono::seconds(2);
        const std::string problem = job ? job->why_not_requeueable : "scontrol does not answer on this node";
        if (!notice_ && !problem.empty()) {
            if (!std::exchange(has_warned_, true)) {
                tell_user("warning: --requeue: this job cannot be requeued, because " + problem);
            }
            if (!job) {  // slurmctld is often too busy to answer when a job starts, so the question is repeated.
                alarm_.start(std::chrono::minutes(1), [this] { ask_for_limit(); });
            }
            return;
        }
        if (end_.had_stop_signal || options_.end_notice == Duration::zero() || (job && !job->time_left)) {
            return;
        }
        const Duration left = job.value_or(SlurmJob()).time_left.value_or(Duration::zero());
        notice_ = notice_.value_or(std::min(options_.end_notice, left / 2));  // A short job must have time to train.
        if (left > *notice_ + kPrecision) {
            alarm_.start(left - *notice_, [this] { ask_for_limit(); });
        } else if (options_.step.empty()) {
            pass_on(SIGTERM);
        } else {
            call({"scancel", "--signal=" + std::to_string(kStopTheStep), options_.step},
                 [this](const run::CommandResult&) { pass_on(SIGTERM); });
        }
    }

    const ParentOptions& options_;
    net::Loop loop_;
    run::Children children_;
    net::Timer alarm_;
    std::unique_ptr<run::Command> command_;
    std::optional<Duration> notice_;  // How long before its time limit the job stops, once that is known.
    bool has_warned_ = false;
    AgentEnd end_;
};

}  // namespace

void tell_user(const std::string& line) {
    static_cast<void>(os::write_all(STDERR_FILENO, "ddlaunch: " + line + "\n"));
}

Result<AgentEnd> await_agent(const ParentOptions& options) {
    std::vector<int> handled = {SIGCHLD, SIGHUP,  SIGINT, SIGQUIT, SIGTERM, SIGUSR1,
                                SIGUSR2, SIGALRM, SIGPWR, SIGXCPU, SIGURG,  SIGPIPE};
    for (int signal = SIGRTMIN; signal <= SIGRTMAX; ++signal) {
        handled.push_back(signal);
    }
    if (::isatty(STDIN_FILENO) == 0) {  // In a terminal, SIGWINCH means that the window has a new size.
        handled.push_back(kStopTheStep);
    }
    return os::SignalSource::open(handled).transform(
        [&options](os::SignalSource signals) { return AgentParent(options).run(signals); });
}

}  // namespace ddl::commands
