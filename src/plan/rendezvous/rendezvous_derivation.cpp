#include "plan/rendezvous/rendezvous_derivation.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/access_derivation.hpp"
#include "plan/rendezvous/authority_derivation.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "plan/rendezvous/meeting.hpp"

namespace ddl::plan {

namespace {

void fix_store_port(Asked& asked, LaunchPlan& plan, std::uint16_t port, const std::string& because) {
    const PortRange fixed{port, port};
    if (plan.store_ports.first != 0 && (plan.store_ports.first != port || plan.store_ports.last != port)) {
        asked.refuse(Flag::kStorePort, "MASTER_PORT is already set to " + std::to_string(port) + " by " + because +
                                           "; remove one of them");
    }
    plan.store_ports = fixed;
}

void check_node_rank(Asked& asked, const RendezvousPlan& rendezvous) {
    if (rendezvous.node_rank && *rendezvous.node_rank >= rendezvous.max_nodes) {
        asked.refuse(Flag::kNodeRank, std::to_string(*rendezvous.node_rank) +
                                          " is too high: ranks start at 0, and the number of nodes is " +
                                          std::to_string(rendezvous.max_nodes));
    }
}

// torchrun puts the store of one node at the typed address and port only in its static form: at the endpoint, or else
// at the master's if a port is given. Whatever else was typed is used where it works, and never fails the job.
void place_local_store(Asked& asked, const Meeting& meeting, LaunchPlan& plan) {
    const bool is_static = meeting.is_static_form() && !asked.on(Flag::kStandalone);
    const Endpoint endpoint = meeting.endpoint.value_or(Endpoint{});
    const bool at_endpoint = is_static && endpoint.port != 0;
    const std::uint16_t port = at_endpoint ? endpoint.port : meeting.master_port;
    const bool is_binding = is_static && port != 0 && (meeting.master_port == 0 || meeting.master_port == port);
    if (at_endpoint || (meeting.master_addr.empty() && meeting.endpoint && !is_loopback_host(endpoint.host))) {
        plan.master_addr = endpoint.host;
    } else {
        plan.master_addr = meeting.master_addr;
    }
    const bool has_two_addresses = !meeting.master_addr.empty() && meeting.master_addr != plan.master_addr;
    plan.master_addr_is_optional = (!is_binding || has_two_addresses) && !plan.master_addr.empty();
    plan.master_addr = plan.master_addr.empty() ? plan.rendezvous.local_addr : plan.master_addr;
    plan.loopback_only = plan.master_addr.empty() || is_loopback_host(plan.master_addr);

    const std::uint16_t other_port = at_endpoint ? meeting.master_port : endpoint.port;
    plan.second_store_port = other_port == port ? 0 : other_port;
    if (is_binding && !plan.platform.is_array_task) {  // all tasks of an array name the same port
        fix_store_port(asked, plan, port, asked.origin(at_endpoint ? Flag::kRdzvEndpoint : Flag::kMasterPort));
    } else if (plan.store_ports.first != 0) {
        asked.note_no_effect(Flag::kMasterPort);
    } else {
        plan.store_ports = {port, port};
        plan.store_port_is_optional = port != 0;
    }
}

// One node and nobody to wait for. A node rank matters only where a static master is named: --nnodes is missing then.
void plan_local(Asked& asked, const Meeting& meeting, LaunchPlan& plan) {
    plan.rendezvous.kind = Rendezvous::kLocal;
    const bool names_master = meeting.endpoint || !meeting.master_addr.empty() || meeting.master_port != 0;
    if (meeting.is_static_to_torchrun() && names_master && !asked.on(Flag::kStandalone)) {
        check_node_rank(asked, plan.rendezvous);
    } else if (meeting.node_rank.value_or(0) != 0) {
        asked.note_no_effect(Flag::kNodeRank);
    }
    plan.rendezvous.node_rank.reset();
    place_local_store(asked, meeting, plan);
}

void plan_standalone(Asked& asked, Meeting meeting, LaunchPlan& plan) {
    if (plan.rendezvous.max_nodes > 1) {
        asked.refuse(Flag::kStandalone, "is for one node, but " + asked.origin(Flag::kNnodes) + " asks for " +
                                            asked.text(Flag::kNnodes) + "; try --rdzv-endpoint HOST:PORT instead");
    }
    if (meeting.endpoint && !is_loopback_host(meeting.endpoint->host)) {  // left over from a line for several nodes
        asked.note_no_effect(Flag::kRdzvEndpoint);
    }
    if (meeting.backend == Backend::kStatic || meeting.backend == Backend::kEtcd) {
        asked.note_no_effect(Flag::kRdzvBackend);
    }
    meeting.endpoint.reset();
    plan_local(asked, meeting, plan);
}

// 0.0.0.0 is where a server listens; whoever dials it reaches itself, as by localhost.
Endpoint for_clients(Endpoint endpoint) {
    const bool is_wildcard = endpoint.host == "0.0.0.0" || endpoint.host == "::";
    endpoint.host = is_wildcard ? "localhost" : endpoint.host;
    return endpoint;
}

void check_port(Asked& asked, Flag flag, const Endpoint& endpoint) {
    if (endpoint.port == 0) {
        asked.refuse(flag, "port 0 picks a random port, which other nodes cannot know; give a fixed port");
    }
}

// Who of several agents on one machine owns which of its endpoints cannot be told.
void check_endpoint_list(Asked& asked, const LaunchPlan& plan) {
    for (const Endpoint& endpoint : plan.rendezvous.endpoints) {
        if (plan.rendezvous.max_nodes > 1 && is_loopback_host(endpoint.host)) {
            asked.refuse(Flag::kRdzvEndpoint, quoted(endpoint.host) + " would make each node connect to itself; in a " +
                                                  "list, name addresses that all nodes can reach");
        }
        check_port(asked, Flag::kRdzvEndpoint, endpoint);
    }
}

// At one of the nodes, or through etcd: an etcd on every node's localhost (a gateway) is one etcd nevertheless.
void plan_at_endpoint(Asked& asked, const Meeting& meeting, LaunchPlan& plan) {
    const bool etcd = meeting.backend == Backend::kEtcd;
    plan.rendezvous.kind = etcd ? Rendezvous::kEtcd : Rendezvous::kDynamic;
    plan.rendezvous.endpoint = for_clients(*meeting.endpoint);
    plan.rendezvous.endpoints.clear();
    std::transform(meeting.endpoints.begin(), meeting.endpoints.end(), std::back_inserter(plan.rendezvous.endpoints),
                   for_clients);
    if (!etcd && meeting.endpoints.size() > 1) {
        check_endpoint_list(asked, plan);
    } else {
        check_port(asked, Flag::kRdzvEndpoint, plan.rendezvous.endpoint);
    }
}

// An endpoint and a node rank without a backend, which is static to torchrun. The job gets what that promises: node
// rank 0 hosts, and the workers need no other port. It stays c10d, so that it keeps its spares and its takeover.
void adopt_static_form(Asked& asked, const Meeting& meeting, LaunchPlan& plan) {
    RendezvousPlan& rendezvous = plan.rendezvous;
    const bool one_typed_endpoint = meeting.endpoints.size() == 1 && !rendezvous.own_endpoint;
    if (meeting.backend != Backend::kUnsaid || !meeting.node_rank || !one_typed_endpoint ||
        rendezvous.min_nodes != rendezvous.max_nodes) {
        return;
    }
    if (!asked.given(Flag::kNnodes)) {  // it was forgotten; else a rank beyond it makes a spare
        check_node_rank(asked, rendezvous);
    }
    rendezvous.is_host = rendezvous.is_host.value_or(meeting.node_rank == 0);
    if (plan.store_ports.first == 0 && plan.worker_store == WorkerStore::kAgent) {
        plan.store_ports = {rendezvous.endpoint.port, rendezvous.endpoint.port};
    }
}

// Node rank 0's address and port, from whichever flags say it. As in torchrun, the endpoint wins, and
// without any address it is this machine.
Endpoint static_endpoint(Asked& asked, const Meeting& meeting) {
    const std::uint16_t port = meeting.master_port != 0 ? meeting.master_port : kStaticPort;
    const Endpoint by_master{meeting.master_addr.empty() ? "127.0.0.1" : meeting.master_addr, port};
    if (!meeting.endpoint) {
        return by_master;
    }
    if (!meeting.master_addr.empty() && meeting.master_addr != meeting.endpoint->host) {
        asked.note_no_effect(Flag::kMasterAddr);
    }
    if (meeting.master_port != 0 && meeting.master_port != meeting.endpoint->port) {
        asked.note_no_effect(Flag::kMasterPort);
    }
    return *meeting.endpoint;
}

// An address that is mapped to this node, or the same --node-rank on every node: that is found out when they meet.
void note_foreign_master(Asked& asked, const Meeting& meeting, const HostFacts& host, LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const std::string& address = rendezvous.endpoint.host;
    if (meeting.node_rank == 0 && !rendezvous.is_host && is_numeric_address(address) && !is_loopback_host(address) &&
        !host.owns_address(address)) {
        const Flag flag = meeting.endpoint ? Flag::kRdzvEndpoint : Flag::kMasterAddr;
        plan.notes.push_back(asked.origin(flag) + ": " + address +
                             " is not an address of this node, although it is node " +
                             "rank 0; make sure that the other nodes can reach it at that address");
    }
}

std::string_view tls_variable(const Asked& asked, const HostFacts& host) {
    return store_tls_variable([&](std::string_view name) {
        return name == kStoreTlsRequired && asked.on(Flag::kStoreTls) ? "" : asked.variable(name, host.environment);
    });
}

bool store_speaks_tls(const Asked& asked, const HostFacts& host) {
    return !tls_variable(asked, host).empty();
}

// The agents of a static rendezvous meet at the master's port, so rank 0 serves its store at another, a free one.
void keep_off_rendezvous_port(Asked& asked, LaunchPlan& plan) {
    const std::uint16_t port = plan.rendezvous.endpoint.port;
    const std::string agents = std::to_string(port) + " is the port of the static rendezvous";
    if (plan.store_ports.first <= port && port <= plan.store_ports.last) {
        asked.refuse(Flag::kStorePort, agents + ", and rank 0 serves the workers' store itself; name another port");
    } else {
        plan.notes.push_back("the workers get a different MASTER_PORT: " + agents);
    }
}

void plan_static(Asked& asked, const Meeting& meeting, const HostFacts& host, LaunchPlan& plan) {
    RendezvousPlan& rendezvous = plan.rendezvous;
    rendezvous.kind = Rendezvous::kStatic;
    rendezvous.node_rank = meeting.node_rank.value_or(0);
    rendezvous.endpoint = for_clients(static_endpoint(asked, meeting));
    rendezvous.endpoints = {rendezvous.endpoint};
    if (meeting.endpoints.size() > 1) {
        asked.refuse(Flag::kRdzvEndpoint, quoted(asked.text(Flag::kRdzvEndpoint)) +
                                              " is a list, but the static backend needs one endpoint; give the address "
                                              "of node rank 0, or use --rdzv-backend c10d");
    }
    check_node_rank(asked, rendezvous);
    check_port(asked, meeting.endpoint ? Flag::kRdzvEndpoint : Flag::kMasterAddr, rendezvous.endpoint);
    if (std::exchange(rendezvous.min_nodes, rendezvous.max_nodes) != rendezvous.max_nodes) {
        plan.notes.push_back(asked.origin(Flag::kNnodes) + ": a static rendezvous waits for all " +
                             std::to_string(rendezvous.max_nodes) +
                             " nodes; for a range, use --rdzv-backend c10d with --rdzv-endpoint HOST:PORT");
    }
    if (rendezvous.is_host && *rendezvous.is_host != (rendezvous.node_rank == 0)) {  // one line for all nodes
        asked.note_no_effect(Flag::kRdzvConf, "is_host");
        rendezvous.is_host.reset();
    }
    if (plan.worker_store == WorkerStore::kWorker && asked.given(Flag::kWorkerStore)) {
        asked.refuse(
            Flag::kWorkerStore,
            "\"worker\" needs port " + std::to_string(rendezvous.endpoint.port) +
                " for rank 0, but the static rendezvous uses it; add --rdzv-endpoint HOST:PORT with another port");
    }
    note_foreign_master(asked, meeting, host, plan);
    if (store_speaks_tls(asked, host)) {
        return keep_off_rendezvous_port(asked, plan);
    }
    plan.worker_store = WorkerStore::kAgent;
    fix_store_port(asked, plan, rendezvous.endpoint.port, "the static rendezvous");
}

// Workers that host MASTER_PORT themselves on several nodes, with a meeting point of their own for the agents.
bool is_static_beside_endpoint(const Asked& asked, const Meeting& meeting, const LaunchPlan& plan) {
    return plan.worker_store == WorkerStore::kWorker && asked.given(Flag::kWorkerStore) && meeting.endpoint &&
           !meeting.master_addr.empty() && plan.rendezvous.max_nodes > 1;
}

void plan_static_beside_endpoint(Asked& asked, Meeting meeting, LaunchPlan& plan) {
    const std::uint16_t port = meeting.master_port != 0 ? meeting.master_port : kStaticPort;
    if (meeting.endpoint->port == port && meeting.endpoint->host == meeting.master_addr) {
        asked.refuse(Flag::kRdzvEndpoint,
                     "is the same as MASTER_ADDR:MASTER_PORT, which rank 0 needs; choose another port");
    }
    plan.master_addr = meeting.master_addr;
    fix_store_port(asked, plan, port, "--master-port");
    plan.rendezvous.node_rank = meeting.node_rank.value_or(0);
    if (meeting.node_rank && !plan.rendezvous.is_host && meeting.endpoints.size() == 1) {
        plan.rendezvous.is_host = *meeting.node_rank == 0;
    }
    plan_at_endpoint(asked, meeting, plan);
    check_node_rank(asked, plan.rendezvous);
}

void refuse_nowhere_to_meet(Asked& asked, const Meeting& meeting) {
    const std::string host = meeting.master_addr.empty() ? "HOST" : meeting.master_addr;
    const std::string example = meeting.backend == Backend::kEtcd ? "E1:2379,E2:2379" : host + ":29400";
    asked.refuse(Flag::kNnodes, quoted(asked.text(Flag::kNnodes)) + " needs a rendezvous endpoint",
                 "try --rdzv-endpoint " + example + ", the same on all nodes");
}

void read_job(Asked& asked, NodeRange nodes, const HostFacts& host, LaunchPlan& plan) {
    plan.rendezvous.min_nodes = nodes.min;
    plan.rendezvous.max_nodes = nodes.max;
    plan.rendezvous.nodes_are_replaced = plan.platform.is_pod && nodes.max > 1;
    plan.rendezvous.job_id_typed = !asked.text(Flag::kRdzvId).empty();
    plan.rendezvous.job_id =
        plan.rendezvous.job_id_typed ? asked.value(Flag::kRdzvId, host.fresh_id, parse_job_id) : host.fresh_id;
    plan.rendezvous.local_addr = asked.value(Flag::kLocalAddr, std::string(), parse_host);
    if (nodes.max > 1 && (plan.rendezvous.local_addr == "0.0.0.0" || plan.rendezvous.local_addr == "::")) {
        asked.refuse(Flag::kLocalAddr, plan.rendezvous.local_addr +
                                           " stands for all addresses of a machine; name the "
                                           "one at which the other nodes reach this one");
    }
    plan.store_ports = asked.value(Flag::kStorePort, PortRange{}, parse_port_range);
}

Result<WorkerStore> parse_worker_store(std::string_view text) {
    if (text == "agent" || text == "worker") {
        return text == "agent" ? WorkerStore::kAgent : WorkerStore::kWorker;
    }
    return fail(quoted(text) + " is neither agent nor worker");
}

void read_worker_store(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    // Rank 0 of DeepSpeed's listens itself: no variable tells it that somebody else does.
    const bool unshared = lookup(host.environment, "TORCH_DISABLE_SHARE_RDZV_TCP_STORE").value == "1" ||
                          plan.worker_variables == WorkerVariables::kDeepspeed;
    const std::string tls(tls_variable(asked, host));
    plan.worker_store = asked.value(
        Flag::kWorkerStore, unshared || !tls.empty() ? WorkerStore::kWorker : WorkerStore::kAgent, parse_worker_store);
    if (tls.empty()) {
        return;
    }
    if (asked.on(Flag::kStoreTls)) {
        asked.refuse(Flag::kStoreTls, "gives the store a key, but so does " + tls + "; remove one of them");
    } else if (plan.worker_store == WorkerStore::kAgent) {
        asked.refuse(Flag::kWorkerStore, "agent: ddlaunch would serve a plain store, but " + tls +
                                             " makes workers speak TLS to it; remove one of them");
    } else if (!unshared && !asked.given(Flag::kWorkerStore)) {
        plan.notes.push_back(tls + ": the workers' store speaks TLS, so rank 0 serves it instead of ddlaunch");
    }
}

// One node, with an endpoint that nobody else can or need reach.
bool is_alone(const Meeting& meeting, const RendezvousPlan& rendezvous) {
    if (rendezvous.max_nodes > 1) {
        return false;
    }
    return !meeting.endpoint || is_loopback_host(meeting.endpoint->host) || meeting.endpoint->port == 0 ||
           meeting.backend == Backend::kStatic || meeting.backend == Backend::kEtcd;
}

void plan_alone(Asked& asked, Meeting meeting, LaunchPlan& plan) {
    if (meeting.backend == Backend::kEtcd) {
        asked.note_no_effect(Flag::kRdzvBackend,
                             asked.text(Flag::kRdzvBackend) + " (a single node needs no rendezvous)");
        meeting.endpoint.reset();
    }
    plan_local(asked, meeting, plan);
}

// Workers look for rank 0 there: most often somebody forgot to say how many nodes there are. By name alone, as looking
// at the interfaces costs a start of one node too much.
void note_other_node(Asked& asked, const std::string& master, const HostFacts& host, LaunchPlan& plan) {
    const bool named = asked.typed(Flag::kMasterAddr) && !is_numeric_address(master) && !is_loopback_host(master);
    if (named && first_label(master) != first_label(host.host_name)) {
        plan.notes.push_back(asked.origin(Flag::kMasterAddr) + ": " + master + " is not this node, " + host.host_name +
                             ", but the job has only one node; for a multi-node job, add --nnodes 2 (or more) on each");
    }
}

void plan_meeting(Asked& asked, Meeting meeting, const HostFacts& host, LaunchPlan& plan) {
    if (asked.on(Flag::kStandalone)) {
        return plan_standalone(asked, meeting, plan);
    }
    if (is_alone(meeting, plan.rendezvous)) {
        note_other_node(asked, meeting.master_addr, host, plan);
        return plan_alone(asked, meeting, plan);
    }
    if (is_static_beside_endpoint(asked, meeting, plan)) {
        return plan_static_beside_endpoint(asked, meeting, plan);
    }
    const bool meets_at_master = meeting.backend == Backend::kUnsaid && !meeting.endpoint;
    if (meeting.backend == Backend::kStatic || meets_at_master) {
        const bool somewhere =
            meeting.endpoint || !meeting.master_addr.empty() || meeting.master_port != 0 || meeting.node_rank;
        return somewhere ? plan_static(asked, meeting, host, plan) : refuse_nowhere_to_meet(asked, meeting);
    }
    if (!meeting.endpoint) {  // torchrun's default, unless the line shows that the job needs other machines
        const bool names_master = !meeting.master_addr.empty() && !is_loopback_host(meeting.master_addr);
        if (meeting.backend == Backend::kEtcd || (names_master && plan.rendezvous.min_nodes > 1)) {
            return refuse_nowhere_to_meet(asked, meeting);
        }
        meeting.endpoint = meeting.endpoints.emplace_back(Endpoint{"localhost", kRendezvousPort});
    }
    asked.note_no_effect(Flag::kMasterAddr);
    asked.note_no_effect(Flag::kMasterPort);
    plan_at_endpoint(asked, meeting, plan);
    adopt_static_form(asked, meeting, plan);
}

void name_endpoint(RendezvousPlan& rendezvous) {
    const std::string& host = rendezvous.endpoint.host;
    if (rendezvous.nodes_are_replaced && rendezvous.kind != Rendezvous::kEtcd && !is_numeric_address(host) &&
        !is_loopback_host(host)) {
        rendezvous.endpoint_name = first_label(host);
    }
}

}  // namespace

void derive_rendezvous(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const Meeting meeting = read_meeting(asked);
    read_job(asked, meeting.nodes, host, plan);
    read_worker_store(asked, host, plan);
    read_limits(asked, meeting, host, plan);
    plan.rendezvous.node_rank = meeting.node_rank;
    plan_meeting(asked, meeting, host, plan);
    name_endpoint(plan.rendezvous);
    derive_authority(asked, meeting, host, plan);
    derive_access(asked, host, plan);
}

}  // namespace ddl::plan
