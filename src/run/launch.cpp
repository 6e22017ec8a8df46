#include "run/launch.hpp"

#include <fcntl.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <ctime>
#include <system_error>
#include <utility>

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"
#include "net/address.hpp"
#include "net/http_module.hpp"
#include "os/cpu_quota.hpp"
#include "os/gpus.hpp"
#include "os/host.hpp"
#include "os/inherited.hpp"
#include "os/module.hpp"
#include "os/process.hpp"
#include "os/terminal.hpp"
#include "os/topology.hpp"
#include "os/trial.hpp"
#include "os/write_all.hpp"
#include "plan/devices/binding.hpp"
#include "plan/make_plan.hpp"
#include "run/access/agent_keys.hpp"
#include "run/access/token_file.hpp"
#include "run/access/worker_keys.hpp"
#include "run/children/command.hpp"
#include "run/driver.hpp"
#include "run/linked_libraries.hpp"
#include "run/live/hardware_service.hpp"
#include "run/output/log_files.hpp"
#include "run/output/result_file.hpp"
#include "run/output/termination_message.hpp"
#include "run/own_address.hpp"
#include "run/program_file.hpp"
#include "run/slow_notice.hpp"
#include "run/slurm_addresses.hpp"
#include "run/unable.hpp"
#include "run/workers/crash_catcher.hpp"
#include "stacks/unwinder.hpp"
#include "wire/starter_job.hpp"

namespace ddl::run {
namespace {

constexpr int kNonceBytes = 8;
constexpr auto kVersionLimit = std::chrono::seconds(5);    // a Python on a slow file server
constexpr auto kPlatformLimit = std::chrono::seconds(20);  // all nodes of a job ask at once

plan::FileFacts probe(const std::string& path) {
    plan::FileFacts facts;
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0) {
        return facts;
    }
    facts.exists = true;
    facts.is_directory = S_ISDIR(info.st_mode);
    facts.executable = ::access(path.c_str(), X_OK) == 0;
    facts.read_only = facts.is_directory && ::access(path.c_str(), W_OK) != 0;
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    char bytes[256];
    const ssize_t got = file ? ::read(file.get(), bytes, sizeof bytes) : 0;
    facts.first_bytes.assign(bytes, static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
    return facts;
}

std::string home_of_account() {
    passwd entry{};
    passwd* found = nullptr;
    std::array<char, 4096> texts{};
    ::getpwuid_r(::geteuid(), &entry, texts.data(), texts.size(), &found);
    return found != nullptr ? entry.pw_dir : "";
}

// An unknown list of interfaces is nobody's mistake: then every address may be ours.
bool owns_address(const std::string& address) {
    const std::vector<std::string> own = os::interface_addresses();
    const auto set = net::AddressSet::parse(own);
    return own.empty() || !set || set->contains(plain_address(address));
}

// What another machine's topology (HWLOC_XMLFILE) lists has nothing to do with the cpus that we may use.
Result<Topology> usable_topology(const std::vector<std::string>& pci_addresses) {
    Result<Topology> topology = os::read_topology(pci_addresses);
    return !topology || topology->made_up ? topology : plan::restricted_to(*topology, os::usable_cpus());
}

// TERM and INT always end the job in order, whatever --signals-to-handle leaves out. An alarm that was set for this
// process (perl -e 'alarm 60; exec @ARGV' ddlaunch ...) and a failing power supply end it, too.
std::vector<int> handled_signals(const plan::LaunchPlan& plan) {
    std::vector<int> signals = plan.supervision.signals;
    signals.insert(signals.end(), {SIGINT, SIGALRM, SIGPWR});
    signals.insert(signals.end(), plan.supervision.forward_signals.begin(), plan.supervision.forward_signals.end());
    std::erase_if(signals, os::is_ignored);
    signals.insert(signals.end(), {SIGTERM, SIGCHLD, SIGWINCH});
    std::sort(signals.begin(), signals.end());
    signals.erase(std::unique(signals.begin(), signals.end()), signals.end());
    return signals;
}

bool writes_logs(const plan::LogPlan& logs) {
    const auto none = std::count(logs.redirects.begin(), logs.redirects.end(), plan::Streams{});  // tees are among them
    return !logs.directory.empty() &&
           (none != std::ssize(logs.redirects) || !logs.stdout_filters.empty() || !logs.stderr_filters.empty());
}

struct Outputs {
    EventLog events;
    DebugLog debug_log;
    std::optional<FileState> result_file;
};

// Those that were printed while the plan was made, when no --events file was known yet.
std::vector<std::string>& warnings_of_planning() {
    static std::vector<std::string> warnings;
    return warnings;
}

// What cannot be written is said before anything starts: after hours of training it is too late.
Result<Outputs> open_outputs(const plan::LaunchPlan& plan) {
    Outputs outputs;
    if (writes_logs(plan.logs)) {
        if (const auto writable = check_log_directory(plan.logs.directory); !writable) {
            return unexpected(writable.error());
        }
    }
    if (!plan.result_file.empty()) {
        const auto writable = check_result_file(plan.result_file);
        if (!writable) {
            return unexpected(writable.error());
        }
        outputs.result_file = *writable;
    }
    if (!plan.events_file.empty()) {
        Result<EventLog> events = EventLog::open(plan.events_file, plan.node_name);
        if (!events) {
            return unexpected(events.error());
        }
        outputs.events = std::move(*events);
        for (const std::string& text : warnings_of_planning()) {
            outputs.events.write({.event = wire::EventKind::kSaid, .text = text}, LogLevel::kWarning);
        }
    }
    if (!plan.debug_log.empty()) {
        Result<DebugLog> log = DebugLog::open(plan.debug_log);
        if (!log) {
            return unexpected(log.error());
        }
        outputs.debug_log = std::move(*log);
    }
    return outputs;
}

// A library that is missing is said before anything starts. The modules that are loaded only later are kept now, since
// an upgrade may replace them meanwhile.
Result<void> load_modules(plan::LaunchPlan& plan, const Result<std::shared_ptr<net::Keys>>& keys) {
    os::keep_module(kShimModule);
    os::keep_module(stacks::kUnwindModule);
    if (plan.rendezvous.kind == plan::Rendezvous::kEtcd) {
        if (const auto module = net::load_http_module(); !module) {
            return fail("--rdzv-backend etcd: " + module.error().message);
        }
    }
    return keys ? set_worker_keys(plan, (*keys)->job_key) : unexpected(keys.error());
}

Result<DriverParts> prepare(const plan::LaunchPlan& plan, Children& children, Outputs outputs) {
    const std::string nonce = os::random_hex(kNonceBytes);
    const std::vector<int> handled = handled_signals(plan);
    auto signals = os::SignalSource::open(handled);
    // Errors of a single write, and timers of whoever started this process: nothing to die of.
    for (const int number : {SIGPIPE, SIGXFSZ, SIGVTALRM, SIGPROF, SIGIO}) {
        if (!std::binary_search(handled.begin(), handled.end(), number)) {
            ::signal(number, SIG_IGN);
        }
    }
    if (!signals) {
        return unexpected(signals.error());
    }
    // A job of one node does without: births into a group copy page tables, a tenth of its whole start-up time.
    auto cgroup = plan.loopback_only ? std::nullopt : os::WorkerCgroup::create(nonce);
    CleanupList cleanup{nonce, cgroup ? cgroup->path() : "", private_directory_path(nonce),
                        os::scratch_base() + "/ddlaunch-" + nonce + ".sock"};
    auto guard = Guard::start(children, cleanup);
    if (!guard) {
        return unexpected(guard.error());
    }
    os::become_subreaper();
    return DriverParts{std::move(cgroup),
                       std::move(*signals),
                       std::move(*guard),
                       std::move(cleanup),
                       std::move(outputs.events),
                       std::move(outputs.debug_log),
                       outputs.result_file,
                       {},
                       {},
                       {},
                       {}};
}

}  // namespace

plan::HostFacts host_facts(const std::string& invoked_as) {
    plan::HostFacts facts;
    facts.host_name = os::host_name();
    facts.user_id = ::getuid();
    facts.user = os::own_user;
    facts.cpus = static_cast<int>(os::usable_cpus().size());
    facts.gpus = [name = facts.host_name] {
        return list_gpus([&name](const std::string& text) {
            static_cast<void>(os::write_all(STDERR_FILENO, "ddlaunch[" + name + "]: warning: " + text + "\n"));
            warnings_of_planning().push_back(text);
        });
    };
    facts.shares_group = [](int pid) {
        const pid_t group = ::getpgid(pid);
        return group < 0 || group == ::getpgrp();
    };
    facts.gpus_at_a_glance = [] {
        return os::gpus_at_a_glance();
    };
    facts.cores = os::usable_cores;
    facts.cpu_quota = [] {
        return os::cpu_quota();
    };
    facts.topology = usable_topology;
    facts.stdin_is_terminal = os::is_our_terminal(STDIN_FILENO);
    struct stat input {};
    facts.stdin_is_redirected = ::fstat(STDIN_FILENO, &input) == 0 && !S_ISCHR(input.st_mode);
    facts.environment = os::environment();
    facts.invoked_as = invoked_as;
    facts.fresh_id = os::random_hex(kNonceBytes);
    facts.now = std::time(nullptr);
    facts.probe = probe;
    facts.refuses_to_execute = os::kernel_refuses;
    facts.links_worker_library = [](const std::string& path) {
        return links_worker_library(path, std::string(plan::lookup(os::environment(), "LD_LIBRARY_PATH").value));
    };
    facts.home_of_account = home_of_account;
    facts.read_secret = read_secret;
    facts.say_if_slow = [](const std::string& line) {
        return std::make_shared<SlowNotice>("ddlaunch: warning: " + line + "\n");
    };
    facts.read_file = read_small_file;
    facts.answer_of = [](const std::vector<std::string>& command) {
        return answer_of(command, kPlatformLimit);
    };
    facts.owns_address = owns_address;
    facts.version_of = [](const std::string& path) {
        return version_of_program(path, kVersionLimit);
    };
    return facts;
}

int launch(const plan::LaunchPlan& made, os::Fd lifeline) {
    plan::LaunchPlan plan = made;
    ConsoleOutput out(STDOUT_FILENO);
    ConsoleOutput err(STDERR_FILENO);
    const ConsoleOutputs outputs{out, err};
    Console console(plan.node_name, plan.log_level, err);
    if (writes_logs(plan.logs)) {
        console.expect_file();
    }
    const Result<std::shared_ptr<net::Keys>> keys = make_agent_keys(plan);
    const Result<void> loaded = load_modules(plan, keys);
    Result<Outputs> files = loaded ? open_outputs(plan) : unexpected(loaded.error());
    const bool may_be_slurm = files && plan.platform.name.empty();
    if (const Result<void> names = may_be_slurm ? find_nodes_of_slurm(plan.rendezvous, console) : Result<void>();
        !names) {
        files = unexpected(names.error());
    }
    if (const Result<void> address = files ? check_own_address(plan, console) : Result<void>(); !address) {
        files = unexpected(address.error());
    }
    if (!files) {
        console.error(files.error().message);
        drain(outputs);
        write_termination_message(plan.platform.failure_file, "ddlaunch: " + files.error().message + "\n");
        if (!lifeline && keys) {  // else the starter has heard it
            tell_coordinator(plan, *keys, plan::kUsageError, files.error().message);
        }
        return plan::kUsageError;
    }
    net::Loop loop;
    Children children(loop);
    Result<DriverParts> parts = prepare(plan, children, std::move(*files));
    if (!parts) {
        console.error(parts.error().message);
        drain(outputs);
        return core::kExitInternal;
    }
    parts->lifeline = std::move(lifeline);
    if (plan.rendezvous.kind != plan::Rendezvous::kLocal) {
        parts->program = program_facts(plan.program);
    }
    parts->keys = *keys;
    parts->update_worker_keys = [&plan, keys = *keys] {
        static_cast<void>(set_worker_keys(plan, keys->job_key));
    };
    if (parts->lifeline) {
        out.write(wire::kAgentGreeting);
    }
    if (plan.task && plan.task->rank > 0) {  // all tasks would print the same
        plan.notes.clear();
    }
    for (const std::string& note : plan.notes) {
        console.note(note);
    }
    return Driver(plan, children, std::move(*parts), console, outputs).run();
}

}  // namespace ddl::run
