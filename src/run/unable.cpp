#include "run/unable.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/unicode.hpp"
#include "net/agent_sessions.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/host.hpp"
#include "plan/make_plan.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "run/access/agent_keys.hpp"
#include "run/own_address.hpp"

namespace ddl::run {
namespace {

constexpr auto kLimit = std::chrono::seconds(2);

// A node that would have coordinated has nobody to tell.
std::vector<net::LinkTarget> coordinator_of(const plan::RendezvousPlan& rendezvous) {
    const bool meets = rendezvous.kind == plan::Rendezvous::kDynamic || rendezvous.kind == plan::Rendezvous::kStatic;
    if (!meets || rendezvous.max_nodes < 2 || rendezvous.endpoint.host.empty() || rendezvous.own_endpoint == 0 ||
        plan::claims_to_host(rendezvous)) {
        return {};
    }
    std::vector<net::LinkTarget> targets;
    for (const std::uint16_t port : {rendezvous.endpoint.port, rendezvous.endpoint.second_port}) {
        if (port != 0) {
            targets.push_back({rendezvous.endpoint.host, port});
        }
    }
    return targets;
}

}  // namespace

void tell_coordinator(const plan::LaunchPlan& plan, std::shared_ptr<const wire::Keyring> keys, int exit_code,
                      const std::string& why) {
    const plan::RendezvousPlan& rendezvous = plan.rendezvous;
    std::vector<net::LinkTarget> targets = coordinator_of(rendezvous);
    if (targets.empty()) {
        return;
    }
    const bool all_start_together = rendezvous.scheduler_order.has_value();
    net::Loop loop;
    std::unique_ptr<net::AgentLink> link;
    net::LinkCallbacks callbacks;
    callbacks.up = [&](const std::string& /*own*/) {
        link->send(wire::Unable{rendezvous.job_id_typed ? escape_invalid_bytes(rendezvous.job_id) : "", plan.node_name,
                                exit_code, why});
        link->close_when_sent([&loop] { loop.stop(); });
    };
    callbacks.received = [](const wire::Message& /*message*/) {
    };
    callbacks.down = [&loop](const std::string& /*why*/) {
        loop.stop();
    };
    callbacks.retrying = [&loop, all_start_together](const std::string& /*why*/, bool /*nobody_listens*/) {
        if (!all_start_together) {
            loop.stop();
        }
    };
    callbacks.refused = [&loop](const std::string& /*why*/) {
        loop.stop();
    };
    net::Timer limit(loop);
    limit.start(kLimit, [&loop] { loop.stop(); });
    link = std::make_unique<net::AgentLink>(loop, std::move(targets), std::move(callbacks), std::move(keys));
    loop.run();
}

void tell_coordinator(const plan::Requested& requested, const plan::HostFacts& host, int exit_code,
                      const std::string& why) {
    using plan::Flag;
    constexpr std::array kOfRendezvous = {Flag::kStandalone, Flag::kNnodes,   Flag::kRdzvEndpoint, Flag::kRdzvBackend,
                                          Flag::kRdzvId,     Flag::kRdzvConf, Flag::kNodeRank,     Flag::kMasterAddr,
                                          Flag::kMasterPort, Flag::kTokenFile};
    plan::Requested rendezvous;
    for (const Flag flag : kOfRendezvous) {
        if (requested[flag]) {
            rendezvous.set(flag, *requested[flag]);
        }
    }
    rendezvous.program = {"/bin/sh"};
    rendezvous.set(Flag::kNoPython, {"1", "--no-python"});
    // Counting the workers could fail. But in a Slurm step, a number would make each of a node's tasks a separate job.
    if (requested[Flag::kNprocPerNode] || !plan::lookup(host.environment, "SLURM_STEP_ID").found) {
        rendezvous.set(Flag::kNprocPerNode, {"1", "--nproc-per-node"});
    }
    plan::HostFacts facts = host;
    facts.links_worker_library = [](const std::string& /*path*/) {
        return true;  // A Slurm task with several GPUs must not refuse the shell, which never runs.
    };
    Result<plan::LaunchPlan> plan = plan::make_plan(rendezvous, facts);
    if (!plan || coordinator_of(plan->rendezvous).empty()) {
        return;
    }
    if (const auto keys = make_agent_keys(*plan)) {
        tell_coordinator(*plan, *keys, exit_code, why);
    }
}

}  // namespace ddl::run
