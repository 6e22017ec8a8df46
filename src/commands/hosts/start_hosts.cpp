// start_hosts() of run/launch.hpp.
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <filesystem>

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "commands/hosts/first_host.hpp"
#include "commands/hosts/starter.hpp"
#include "commands/subcommands.hpp"
#include "core/rounds/restart_policy.hpp"
#include "net/agent_sessions.hpp"
#include "os/host.hpp"
#include "os/inherited.hpp"
#include "os/own_program.hpp"
#include "os/process.hpp"
#include "os/signals.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/make_plan.hpp"
#include "run/access/token_file.hpp"
#include "run/output/event_log.hpp"

namespace ddl::commands {
namespace {

// The folder as the user knows it, where that is the same one: through a link that the other hosts have, too.
std::string current_directory(const plan::HostFacts& host) {
    const std::string shell(plan::lookup(host.environment, "PWD").value);
    std::error_code error;
    if (shell.starts_with('/') && std::filesystem::equivalent(shell, ".", error) && !error) {
        return shell;
    }
    return std::filesystem::current_path(error).string();
}

bool is_installed(const std::string& program, const plan::HostFacts& host) {
    const std::vector<std::string_view> folders = split(plan::lookup(host.environment, "PATH").value, ':');
    return std::any_of(folders.begin(), folders.end(), [&program](std::string_view folder) {
        return ::access((std::string(folder) + "/" + program).c_str(), X_OK) == 0;
    });
}

// With what the launcher itself needs; of a name that is there twice programs may take either.
std::vector<std::string> launcher_environment(const plan::RemotePlan& plan, std::vector<std::string> environment) {
    for (const std::string& variable : plan.launcher_environment) {
        const std::string start = variable.substr(0, variable.find('=') + 1);
        std::erase_if(environment, [&start](const std::string& one) { return one.starts_with(start); });
        environment.push_back(variable);
    }
    return environment;
}

plan::RemoteFacts remote_facts(const plan::HostFacts& host) {
    const auto make_token = [](std::string path) {
        return run::make_automatic_token(path);
    };
    const auto addresses_of = [](const std::string& name) {
        return net::resolve_now(name).value_or(std::vector<std::string>());
    };
    return {current_directory(host),
            os::own_program(),
            read_small_file,
            [&host](const std::string& program) { return is_installed(program, host); },
            make_token,
            addresses_of};
}

// What keeps a job from being started.
struct Refusal {
    Error error;
    int exit_code = plan::kUsageError;
};
using Planned = std::expected<plan::RemotePlan, Refusal>;

Planned planned(Result<plan::RemotePlan> plan) {
    return plan ? Planned(std::move(*plan)) : unexpected(Refusal{plan.error()});
}

// With the first host's own address in it, where the others need that.
Planned make_plan_for_all(const plan::Requested& requested, const plan::HostFacts& host, bool dry_run) {
    plan::RemoteFacts facts = remote_facts(host);
    Planned plan = planned(plan::make_remote_plan(requested, host, facts));
    if (!plan || !plan->first_host || dry_run) {
        return plan;
    }
    const AddressAnswer answer = ask_for_address(*plan->first_host, launcher_environment(*plan, host.environment));
    if (answer.address.empty()) {
        return unexpected(Refusal{Error{answer.error},
                                  answer.unreached ? core::kExitTooFewNodes : static_cast<int>(plan::kUsageError)});
    }
    facts.first_host = answer.address;
    return planned(plan::make_remote_plan(requested, host, facts));
}

// Three pipes and the process for each host; a lower limit would be met in the middle of the start.
Result<void> make_room_for(std::size_t hosts) {
    constexpr std::size_t kForEach = 4;
    constexpr std::size_t kOurs = 64;
    static_cast<void>(os::raise_descriptor_limit());
    rlimit limit{};
    const std::size_t needed = kForEach * hosts + kOurs;
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= needed) {
        return {};
    }
    return fail(std::to_string(hosts) + " hosts need " + std::to_string(needed) +
                " open files, and this shell allows " + std::to_string(limit.rlim_cur) +
                "; raise its hard limit (ulimit -Hn), or start the command on each host");
}

// The file is opened only now, since its folder need not exist on a machine that runs no agent.
void add_to_events(const std::string& path, const std::string& warning) {
    if (Result<run::EventLog> events = run::EventLog::open(path)) {
        events->write({.event = wire::EventKind::kSaid, .text = warning}, LogLevel::kWarning);
    }
}

struct Attempt {
    int exit_code = core::kExitInternal;
    std::string lacking_host;  // see Starter
};

Attempt start(const plan::RemotePlan& plan, const std::vector<int>& handled, const run::Console& console,
              run::ConsoleOutputs outputs, const plan::HostFacts& host) {
    auto signals = os::SignalSource::open(handled);
    if (!signals) {
        console.error(signals.error().message);
        return {};
    }
    const std::vector<std::string> environment = launcher_environment(plan, host.environment);
    Starter starter(plan, std::move(*signals), console, outputs);
    const int code = starter.run(environment);
    return {code, starter.lacking_host()};
}

// Where the first host's name turned out to be known here only, by /etc/hosts for instance.
Attempt start_with_address(const plan::Requested& requested, const plan::HostFacts& host,
                           const plan::RemotePlan& before, const Attempt& failed, const std::vector<int>& handled,
                           const run::Console& console, run::ConsoleOutputs outputs) {
    plan::RemoteFacts facts = remote_facts(host);
    facts.first_host = best_address(facts.addresses_of(before.first_name));
    const std::string what = "host " + failed.lacking_host + " cannot resolve the name " + before.first_name;
    const auto plan = facts.first_host.empty() ? Result<plan::RemotePlan>(fail("this machine cannot resolve it either"))
                                               : plan::make_remote_plan(requested, host, facts);
    if (!plan) {
        console.error(what + ": " + plan.error().message +
                      "; set the endpoint yourself with --rdzv-endpoint HOST:PORT");
        return {plan::kUsageError, ""};
    }
    console.note(what + ": retrying the launch with the address " + facts.first_host);
    return start(*plan, handled, console, outputs, host);
}

}  // namespace

int start_hosts(const plan::Requested& requested, const plan::HostFacts& host, bool dry_run) {
    Planned plan = make_plan_for_all(requested, host, dry_run);
    if (const Result<void> room = plan && !dry_run ? make_room_for(plan->hosts.size()) : Result<void>(); !room) {
        plan = unexpected(Refusal{room.error()});
    }
    if (!plan) {
        const auto& [error, exit_code] = plan.error();
        static_cast<void>(complain(exit_code == plan::kUsageError ? requested.lost_value.value_or(error) : error));
        return exit_code;
    }
    if (dry_run) {
        return std::fputs(describe(*plan).c_str(), stdout) < 0 || std::fflush(stdout) != 0 ? 1 : 0;
    }
    ::signal(SIGPIPE, SIG_IGN);
    std::vector<int> handled = {SIGINT, SIGQUIT, SIGHUP, SIGALRM, SIGPWR, SIGUSR1, SIGUSR2, SIGXCPU};
    std::erase_if(handled, os::is_ignored);
    handled.push_back(SIGTERM);
    run::ConsoleOutput out(STDOUT_FILENO);
    run::ConsoleOutput err(STDERR_FILENO);
    const run::ConsoleOutputs outputs{out, err};
    run::Console console(host.host_name, plan->log_level, err);
    console.copy_warnings_to([path = plan->events_file](const std::string& text) { add_to_events(path, text); });
    for (const std::string& note : plan->notes) {
        console.note(note);
    }
    Attempt attempt = start(*plan, handled, console, outputs, host);
    if (!attempt.lacking_host.empty()) {
        attempt = start_with_address(requested, host, *plan, attempt, handled, console, outputs);
    }
    drain(outputs);
    return attempt.exit_code;
}

}  // namespace ddl::commands
