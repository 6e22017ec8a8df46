// Implements run_own_step(): runs srun for a command that stands in its place, and passes signals on to the step.
//
// srun answers SIGTERM by killing its tasks at once, before the workers can save. So srun gets a session of its own,
// where no signal for the batch shell or the terminal reaches it, and this process has scancel deliver such signals.
#include "plan/schedulers/own_step.hpp"

#include <unistd.h>

#include <csignal>

#include "base/secrets.hpp"
#include "base/text.hpp"
#include "commands/subcommands.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/inherited.hpp"
#include "os/signals.hpp"
#include "plan/shell_words.hpp"
#include "run/children/command.hpp"

namespace ddl::commands {
namespace {

constexpr auto kSlurmAnswerLimit = std::chrono::seconds(20);

// Returns the id of the step that the process `srun` has made, or an empty string if it has made none yet.
std::string step_of(pid_t srun, const plan::HostFacts& host) {
    constexpr std::string_view kId = "StepId=";
    const std::string job(plan::lookup(host.environment, "SLURM_JOB_ID").value);
    const std::string steps = run::answer_of({"scontrol", "--oneliner", "show", "step", job}, kSlurmAnswerLimit);
    for (const std::string_view step : split(steps, '\n')) {
        const std::vector<std::string_view> fields = split(step, ' ');
        for (const std::string_view field : fields) {
            if (step.starts_with(kId) && field.starts_with("SrunHost:Pid=") &&
                field.ends_with(":" + std::to_string(srun))) {
                return std::string(fields.front().substr(kId.size()));
            }
        }
    }
    return "";
}

// srun itself passes SIGUSR1 and SIGUSR2 on to its tasks. While it waits for a step, any signal ends it. Slurm lists
// such a step as JOB.TBD, which scancel refuses.
void pass_on(int signal, const run::Child& srun, const plan::HostFacts& host) {
    const std::string step = signal == SIGUSR1 || signal == SIGUSR2 ? "" : step_of(srun.pid(), host);
    const std::vector<std::string> cancel = {"scancel", "--signal=" + std::to_string(signal), step};
    if (step.empty() || step.ends_with(".TBD") || !run::succeeds(cancel, kSlurmAnswerLimit)) {
        srun.kill(signal);
    }
}

}  // namespace

int run_own_step(const plan::OwnStep& step, const plan::HostFacts& host, bool dry_run) {
    if (dry_run) {
        return print("runs in a new Slurm step: " + printable(plan::command_line(without_secrets(step.command))) +
                     "\n");
    }
    std::vector<int> handled = {SIGINT, SIGQUIT, SIGHUP, SIGALRM, SIGPWR, SIGUSR1, SIGUSR2, SIGXCPU};
    std::erase_if(handled, os::is_ignored);
    handled.push_back(SIGTERM);
    Result<os::SignalSource> signals = os::SignalSource::open(handled);
    if (!signals) {
        return complain(signals.error());
    }
    net::Loop loop;
    run::Children children(loop);
    os::SpawnRequest request;
    request.arguments = step.command;
    request.environment = host.environment;
    request.standard_in = host.stdin_is_terminal || host.stdin_is_redirected ? STDIN_FILENO : -1;
    int exit_code = core::kExitInternal;
    const auto srun = children.spawn(request, [&exit_code, &loop](os::ExitStatus status) {
        exit_code = status.signalled ? core::kExitSignalBase + status.number : status.number;
        loop.stop();
    });
    if (!srun) {
        return complain(
            {"cannot start a Slurm step: " + srun.error().text() + "; for a job on this node alone, add --standalone"});
    }
    const auto watch = loop.watch_readable(signals->fd(), [&signals, &srun, &host] {
        while (const std::optional<os::CaughtSignal> signal = signals->next()) {
            pass_on(signal->number, **srun, host);
        }
    });
    loop.run();
    return exit_code;
}

}  // namespace ddl::commands
