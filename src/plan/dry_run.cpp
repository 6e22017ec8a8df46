#include "plan/dry_run.hpp"

#include <algorithm>
#include <csignal>
#include <string_view>

#include "base/cpu_list.hpp"
#include "base/secrets.hpp"
#include "base/text.hpp"
#include "plan/placeholders.hpp"
#include "plan/shell_words.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::plan {

namespace {

constexpr std::size_t kFlagColumn = 25;
constexpr std::string_view kLater = "<decided by the rendezvous>";
constexpr std::string_view kAtStart = "<chosen at the start>";

std::string line(std::string_view name, std::string_view value, std::size_t column = 18) {
    std::string text = "  ";
    text += name;
    text.append(name.size() < column ? column - name.size() : 1, ' ');
    return text.append(printable(value)) + "\n";
}

std::string stream_names(const std::vector<Streams>& by_rank) {
    std::vector<std::string> words;
    for (std::size_t rank = 0; rank < by_rank.size(); ++rank) {
        if (by_rank[rank] != Streams{}) {
            words.push_back(std::to_string(rank) + ":" + (by_rank[rank].out ? "out" : "") +
                            (by_rank[rank].out && by_rank[rank].err ? "+" : "") + (by_rank[rank].err ? "err" : ""));
        }
    }
    return words.empty() ? "none" : join(words, " ");
}

// Where a value came from, if nobody typed it.
std::string source(const LaunchPlan& plan, std::string_view name) {
    const auto found = plan.sources.find(name);
    return found == plan.sources.end() ? std::string() : " (from " + found->second + ")";
}

std::string node_count(const RendezvousPlan& rendezvous) {
    const std::string min = std::to_string(rendezvous.min_nodes);
    return rendezvous.min_nodes == rendezvous.max_nodes ? min : min + " to " + std::to_string(rendezvous.max_nodes);
}

std::string store_port(const LaunchPlan& plan) {
    if (plan.store_ports.first == 0) {
        return "a free port for every round";
    }
    const std::string first = std::to_string(plan.store_ports.first);
    return plan.store_ports.fixed() ? "port " + first + (plan.store_port_is_optional ? " if it is free" : "")
                                    : "a port of " + first + "-" + std::to_string(plan.store_ports.last);
}

std::string endpoint_list(const RendezvousPlan& rendezvous) {
    std::vector<std::string> texts;
    for (const Endpoint& endpoint : rendezvous.endpoints) {
        texts.push_back(host_and_port(endpoint.host, endpoint.port));
    }
    return join(texts, ", ");
}

std::string owner_text(const RendezvousPlan& rendezvous) {
    if (rendezvous.own_endpoint) {
        return "hosted by the first node";
    }
    return std::string("hosted by the owner of ") + (rendezvous.endpoints.size() > 1 ? "the first" : "that") +
           " address";
}

std::string describe_meeting_point(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const EtcdPlan& etcd = rendezvous.etcd;
    switch (rendezvous.kind) {
        case Rendezvous::kLocal:
            return line("rendezvous", "none: single node");
        case Rendezvous::kStatic:
            return line("rendezvous", endpoint_list(rendezvous) + ", hosted by node rank 0" + source(plan, "endpoint"));
        case Rendezvous::kDynamic:
            return line("rendezvous",
                        endpoint_list(rendezvous) + ", " + owner_text(rendezvous) + source(plan, "endpoint"));
        case Rendezvous::kEtcd:
            break;
    }
    return line("rendezvous", "etcd at " + endpoint_list(rendezvous) + (etcd.tls ? " (https" : " (http") +
                                  (etcd.user.empty() ? ")" : ", user " + etcd.user + ", password ***)"));
}

std::string describe_rendezvous(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const std::string job = rendezvous.job_id_typed ? rendezvous.job_id : rendezvous.job_id + " (generated)";
    std::string text =
        line("job", job + source(plan, "job")) + line("nodes", node_count(rendezvous) + source(plan, "nodes"));
    text += describe_meeting_point(plan);
    if (rendezvous.kind != Rendezvous::kLocal) {
        text += line("join timeout", exact_seconds(rendezvous.join_timeout));
    }
    if (rendezvous.node_rank) {
        text += line("node rank", std::to_string(*rendezvous.node_rank) + source(plan, "node rank"));
    }
    if (rendezvous.scheduler_order && rendezvous.kind != Rendezvous::kLocal) {
        text += line("node order", std::to_string(*rendezvous.scheduler_order) + source(plan, "node order"));
    }
    const bool served = plan.worker_store == WorkerStore::kAgent;
    return text + line("workers' store", (served ? "served by ddlaunch on " : "left to rank 0, on ") +
                                             store_port(plan) + (plan.loopback_only ? ", for this machine only" : ""));
}

std::string signal_list(const std::vector<int>& signals) {
    std::vector<std::string> words;
    for (const int signal : signals) {
        if (signal < SIGRTMIN) {
            words.push_back(signal_name(signal));
        }
    }
    if (words.size() < signals.size()) {
        words.emplace_back("real-time signals");
    }
    return join(words, ", ");
}

std::string describe_supervision(const LaunchPlan& plan) {
    const Supervision& supervision = plan.supervision;
    std::string text = line("grace", exact_seconds(supervision.restart_grace) + " before a restart, " +
                                         exact_seconds(supervision.shutdown_timeout) + " at a shutdown" +
                                         (supervision.waits_for_saves ? " and for ranks that may be saving" : ""));
    text += line("teardown", exact_seconds(supervision.teardown_timeout) + " for a dying worker to be gone");
    if (supervision.ends_at && supervision.end_notice > Duration::zero()) {
        text += line("time limit", "workers are asked for a checkpoint " + exact_seconds(supervision.end_notice) +
                                       " before it (SLURM_JOB_END_TIME)");
    }
    return text + line("forwarded", signal_list(supervision.forward_signals));
}

std::string describe_logs(const LogPlan& logs) {
    return line("to files", stream_names(logs.redirects)) + line("teed to files", stream_names(logs.tees)) +
           line("log directory", logs.directory.empty() ? "none given" : logs.directory);
}

std::string memory_text(const WorkerPlacement& placement) {
    switch (placement.memory) {
        case MemoryRule::kPrefer:
            return ", memory preferably of NUMA node " + cpu_list_text(placement.memory_nodes);
        case MemoryRule::kBind:
            return ", memory of NUMA node " + cpu_list_text(placement.memory_nodes) + " only";
        case MemoryRule::kNone:
            break;
    }
    return "";
}

std::string describe_placement(const LaunchPlan& plan, int local_rank) {
    const auto index = static_cast<std::size_t>(local_rank);
    std::string text;
    // Tasks that see the same GPUs divide them by their local ranks. The list is empty if Slurm has divided them.
    const auto share = plan.task && !plan.task->has_own_gpus ? static_cast<std::size_t>(plan.task->local_rank) : index;
    const std::ptrdiff_t each = plan.gpus_per_worker;
    const std::ptrdiff_t end = static_cast<std::ptrdiff_t>(share + 1) * each;
    if (each > 1 && end <= std::ssize(plan.devices)) {
        text += "  devices " + join({plan.devices.begin() + end - each, plan.devices.begin() + end}, ", ") + "\n";
    } else if (each <= 1 && !plan.devices.empty()) {
        text += "  device " + plan.devices[share % plan.devices.size()] + "\n";
    }
    if (index < plan.placements.size()) {
        const WorkerPlacement& placement = plan.placements[index];
        text += "  cpus " + cpu_list_text(placement.cpus) + memory_text(placement) + "\n";
    }
    return text;
}

// A place as the first round would give it if this node came first and every node were like this one.
RankPlace sample_place(const LaunchPlan& plan, int local_rank) {
    RankPlace place;
    const int nodes = plan.rendezvous.max_nodes;
    place.generation = 1;
    place.local_rank = local_rank;
    place.rank = place.role_rank = local_rank;
    place.world_size = place.role_world_size = nodes * plan.workers;
    place.group_world_size = nodes;
    place.master_addr = plan.master_addr.empty() ? "127.0.0.1" : plan.master_addr;
    place.job_id = plan.rendezvous.job_id;
    if (plan.rendezvous.kind == Rendezvous::kStatic) {
        place.master_addr = plan.rendezvous.endpoint.host;
    }
    if (plan.store_ports.fixed()) {
        place.master_port = plan.store_ports.first;
    }
    return place;
}

// True for what is not known before the job starts, and then only a placeholder can be shown.
std::string_view placeholder(const LaunchPlan& plan, const Variable& variable) {
    if (variable.name == "MASTER_PORT") {
        return plan.store_ports.fixed() ? std::string_view() : kAtStart;
    }
    if (variable.name == "TORCHELASTIC_ERROR_FILE") {
        return kAtStart;
    }
    const bool is_static = plan.rendezvous.kind == Rendezvous::kStatic;
    const bool alone = plan.rendezvous.max_nodes == 1 && plan.rendezvous.kind == Rendezvous::kLocal;
    const bool known = alone || (is_static && variable.name.starts_with("MASTER_"));
    if (variable.source == "rendezvous" && !known) {
        return kLater;
    }
    if (variable.name.ends_with("_RUN_ID") && !alone && !plan.rendezvous.job_id_typed) {
        return kLater;
    }
    return {};
}

std::string shown(const Variable& variable) {
    const std::string text = without_secret(variable.name, variable.value);
    return text == variable.value ? shell_word(text) : text;
}

std::string describe_flags(const std::vector<Variable>& flags) {
    std::string text = flags.empty() ? "" : "flags given\n";
    for (const Variable& flag : flags) {
        text += line(flag.name, shown(flag) + (flag.source.empty() ? "" : " (from " + flag.source + ")"), kFlagColumn);
    }
    return text;
}

std::string describe_worker(const LaunchPlan& plan, int local_rank, const std::vector<std::string>& inherited) {
    const RankPlace place = sample_place(plan, local_rank);
    std::vector<Variable> known = place_variables(plan, place);
    std::erase_if(known, [&plan](const Variable& variable) { return !placeholder(plan, variable).empty(); });
    const std::vector<std::string> arguments = fill_placeholders(worker_arguments(plan, local_rank), known);
    std::string text =
        "worker " + std::to_string(local_rank) + ": " + printable(command_line(without_secrets(arguments))) + "\n";
    text += describe_placement(plan, local_rank);
    for (Variable& variable : worker_environment(plan, place, inherited)) {
        if (variable.source == "inherited" && !has_placeholder(variable.value)) {
            continue;
        }
        variable.value = fill_placeholders(variable.value, known);
        const std::string_view later = placeholder(plan, variable);
        text += "  " + printable(variable.name) + "=" +
                (later.empty() ? printable(shown(variable)) : std::string(later)) + "  (" + variable.source + ")\n";
    }
    return text;
}

std::string describe_python(const Program& program, const HostFacts& host) {
    if (program.python_source.empty()) {
        return {};
    }
    const std::string& path = program.argv.front();
    const std::string version = host.version_of(path);
    return line("python", shell_word(path) + " (from " + program.python_source + "; " +
                              (version.empty() ? "version unknown" : version) + ")");
}

}  // namespace

// The restart window's text includes the number of restarts. With etcd, the election there replaces `takeover`.
std::string describe_job_settings(const LaunchPlan& plan) {
    const Rendezvous kind = plan.rendezvous.kind;
    std::string text = "job-wide settings (the first coordinator's apply)\n";
    for (const auto& [info, value] : setting_texts(plan.job)) {
        if (info.key != "max_restarts" && !info.key.starts_with("auto_") &&
            (info.is_flag() || kind != Rendezvous::kLocal)) {
            const bool is_by_etcd = kind == Rendezvous::kEtcd && info.key == "takeover";
            text += line(info.name, is_by_etcd ? "by election in etcd" : value, kFlagColumn);
        }
    }
    return text;
}

std::string describe(const LaunchPlan& plan, const HostFacts& host, const std::string& preload) {
    const std::vector<std::string>& inherited = host.environment;
    std::string text = "plan for " + printable(plan.node_name) + "\n" + describe_rendezvous(plan);
    text +=
        line("workers", std::to_string(plan.workers) + " on this node, role " + plan.role + source(plan, "workers"));
    if (!plan.devices.empty()) {
        text += line("devices", join(plan.devices, ", "));
    }
    if (!plan.binding.empty()) {
        text += line("binding", plan.binding);
    }
    text += line("program", command_line(without_secrets(plan.program.argv)));
    text += describe_python(plan.program, host);
    if (!preload.empty()) {
        text += line("preload", preload);
    }
    if (const MpiPlan& mpi = plan.mpi; mpi.served()) {
        const std::string pmix = "PMIx by " + printable(mpi.pmix_library);
        text += line("mpi", (!mpi.pmix ? "PMI"
                             : mpi.pmi ? "PMI and " + pmix
                                       : pmix) +
                                " (" + printable(mpi.reason) + ")");
    }
    if (plan.test.when == NodeTest::kFirst) {
        text += line("test", "check the nodes before the program starts; --test-fail-on=" + plan.test.fail_on);
    }
    text += describe_supervision(plan) + describe_logs(plan.logs);
    if (const RendezvousPlan& job = plan.rendezvous; job.kind != Rendezvous::kLocal) {
        text += line("token", (job.token.empty() ? "made at the first launch" : "***") + source(plan, "token"));
    }
    if (plan.store_tls) {
        text += line("store tls", "with a key that the workers find in TORCH_TCPSTORE_TLS_PSK");
    }
    if (!plan.allowed_users.empty()) {
        std::vector<std::string> names;
        for (const User& user : plan.allowed_users) {
            names.push_back(user.name == kAnyUser ? "any" : user_text(user));
        }
        text += line("users", "also " + join(names, ", "));
    }
    for (const std::string& note : plan.notes) {
        text += line("note", note);
    }
    text += describe_job_settings(plan) + describe_flags(plan.given_flags);
    for (int local_rank = 0; local_rank < plan.workers; ++local_rank) {
        text += describe_worker(plan, local_rank, inherited);
    }
    return text;
}

}  // namespace ddl::plan
