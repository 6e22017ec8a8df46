#include "run/settings.hpp"

#include <algorithm>
#include <chrono>
#include <csignal>

#include "base/text.hpp"
#include "base/unicode.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "plan/rendezvous/hosting.hpp"

namespace ddl::run {
namespace {

// After the job's end, agents have the shutdown timeout for their workers and this long for the rest.
constexpr auto kFarewellMargin = std::chrono::seconds(15);

const char* backend_name(plan::Rendezvous kind) {
    switch (kind) {
        case plan::Rendezvous::kStatic:
            return "static";
        case plan::Rendezvous::kEtcd:
            return "etcd";
        default:
            return "c10d";
    }
}

wire::JobConfig job_config(const plan::LaunchPlan& plan) {
    wire::JobConfig terms{plan.job};
    const std::string& id = plan.rendezvous.job_id;
    terms.job_id = plan.rendezvous.kind == plan::Rendezvous::kLocal ? id : escape_invalid_bytes(id);
    terms.job_id_typed = plan.rendezvous.job_id_typed;
    terms.min_nodes = plan.rendezvous.min_nodes;
    terms.max_nodes = plan.rendezvous.max_nodes;
    terms.backend = backend_name(plan.rendezvous.kind);
    terms.command_digest = plan.rendezvous.command_digest;
    terms.nodes_are_replaced = plan.rendezvous.nodes_are_replaced;
    terms.endpoint_name = plan.rendezvous.endpoint_name;
    return terms;
}

std::string endpoint_text(const plan::LaunchPlan& plan) {
    const plan::Endpoint& endpoint = plan.rendezvous.endpoint;
    if (plan.rendezvous.kind == plan::Rendezvous::kEtcd) {
        return "the address stored in etcd";
    }
    return endpoint.host.empty() ? "this node" : host_and_port(endpoint.host, endpoint.port);
}

std::string local_master_address(const plan::LaunchPlan& plan) {
    if (!plan.master_addr.empty()) {
        return plan.master_addr;
    }
    return plan.rendezvous.endpoint.host.empty() ? "127.0.0.1" : plan.rendezvous.endpoint.host;
}

// This agent as others reach it, as far as it can know: the port is added when it is open.
wire::Contact own_contact(const plan::LaunchPlan& plan, const std::string& nonce) {
    const plan::RendezvousPlan& rendezvous = plan.rendezvous;
    return {plan.node_name, nonce, rendezvous.local_addr.empty() ? rendezvous.endpoint.host : rendezvous.local_addr, 0};
}

std::vector<wire::Contact> endpoint_contacts(const plan::LaunchPlan& plan) {
    std::vector<wire::Contact> contacts;
    for (const plan::Endpoint& endpoint : plan.rendezvous.endpoints) {
        for (const std::uint16_t port : {endpoint.port, endpoint.second_port}) {
            if (plan.job.takeover && port != 0) {
                const std::string text = host_and_port(endpoint.host, port);
                contacts.push_back({text, "endpoint " + text, endpoint.host, port});
            }
        }
    }
    return contacts;
}

// A terminal's signals and SIGTERM may be meant for one node.
std::vector<int> job_signals(const plan::LaunchPlan& plan) {
    std::vector<int> signals = plan.supervision.signals;
    std::erase_if(signals, [&plan](int signal) {
        return signal == SIGTERM || signal == SIGHUP || signal == SIGQUIT ||
               (signal == SIGINT && plan.platform.stop != plan::PlatformStop::kInterruptThenTerm);
    });
    return signals;
}

}  // namespace

core::AgentSettings agent_settings(const plan::LaunchPlan& plan, const std::string& nonce) {
    core::AgentSettings settings;
    settings.terms = job_config(plan);
    settings.node.name = plan.node_name;
    settings.node.incarnation = nonce;
    settings.node.has_check = !plan.supervision.node_check.empty();
    settings.node.workers = plan.workers;
    settings.node.role = escape_invalid_bytes(plan.role);
    settings.node.requested_rank = plan.rendezvous.node_rank;
    settings.node.scheduler_order = plan.rendezvous.scheduler_order;
    settings.node.switches = plan.rendezvous.switches;
    settings.node.announced_address = plan.rendezvous.local_addr;
    if (!plan.loopback_only) {
        settings.node.addresses = os::interface_addresses();
    }
    settings.endpoint_text = endpoint_text(plan);
    settings.line_for_seekers = plan::line_for_this_node(plan);
    settings.inference = plan.rendezvous.inference;
    settings.hosts = plan.rendezvous.kind == plan::Rendezvous::kLocal;
    settings.one_console = plan.rendezvous.one_console;
    settings.forward_signals = plan.supervision.forward_signals;
    settings.job_signals = job_signals(plan);
    settings.join_timeout = plan.rendezvous.join_timeout;
    settings.restart_grace = plan.supervision.restart_grace;
    settings.shutdown_timeout = plan.supervision.shutdown_timeout;
    settings.teardown_timeout = plan.supervision.teardown_timeout;
    settings.is_replaceable_pod = plan.exit_code_pod || plan.rendezvous.nodes_are_replaced;
    settings.is_under_slurm = plan.platform.is_slurm;
    settings.needs_all_nodes =
        plan.rendezvous.min_nodes >= std::max(plan.rendezvous.max_nodes, plan.rendezvous.announced_nodes);
    settings.waits_for_saves = plan.supervision.waits_for_saves;
    settings.uses_early_warning = plan.supervision.uses_early_warning;
    const core::StopLimits limits = stop_limits(plan);
    settings.ends_at = limits.ends_at;
    settings.end_notice = limits.end_notice;
    return settings;
}

core::CoordinatorSettings coordinator_settings(const plan::LaunchPlan& plan, const std::string& nonce) {
    core::CoordinatorSettings settings;
    settings.terms = job_config(plan);
    settings.endpoint_host = local_master_address(plan);
    settings.endpoint_text = endpoint_text(plan);
    settings.local_name = plan.node_name;
    settings.join_timeout = plan.rendezvous.join_timeout;
    settings.farewell_timeout = plan.supervision.shutdown_timeout + kFarewellMargin;
    if (!plan.supervision.node_check.empty()) {  // a node reports the end of its workers after its check
        settings.farewell_timeout += plan.supervision.hook_timeout;
    }
    settings.restart_grace = plan.supervision.restart_grace;
    settings.line_for_others = plan::line_for_others(plan);
    settings.inference = plan.rendezvous.inference;
    settings.self = own_contact(plan, nonce);
    settings.announced_nodes = plan.rendezvous.announced_nodes;
    settings.node_names = plan.rendezvous.node_names;
    return settings;
}

core::NodeSettings node_settings(const plan::LaunchPlan& plan, const std::string& nonce,
                                 const wire::ProgramFacts& program, bool by_starter) {
    core::NodeSettings settings{agent_settings(plan, nonce), coordinator_settings(plan, nonce), endpoint_contacts(plan),
                                plan.rendezvous.endpoint.second_port != 0};
    settings.agent.node.program = program;
    settings.coordinator.own_addresses = settings.agent.node.addresses;
    if (by_starter) {  // nobody has typed the endpoint, and all nodes' output comes together
        settings.agent.one_console = true;
        settings.agent.line_for_seekers.clear();
        settings.coordinator.line_for_others.clear();
    }
    return settings;
}

core::StopLimits stop_limits(const plan::LaunchPlan& plan) {
    core::StopLimits limits{plan.supervision.shutdown_timeout};
    if (plan.supervision.ends_at) {
        const Duration left = *plan.supervision.ends_at - std::chrono::system_clock::now().time_since_epoch();
        limits.ends_at = os::now() + left;
        limits.end_notice = plan.supervision.end_notice;
    }
    return limits;
}

}  // namespace ddl::run
