#include "plan/rendezvous/hosting.hpp"

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::plan {

namespace {

bool is_static(const RendezvousPlan& rendezvous) {
    return rendezvous.kind == Rendezvous::kStatic;
}

std::string flags_for(const RendezvousPlan& rendezvous, const std::string& host) {
    const std::uint16_t port = rendezvous.endpoint.port;
    return is_static(rendezvous) ? "--master-addr " + host + " --master-port " + std::to_string(port)
                                 : "--rdzv-endpoint " + host_and_port(host, port);
}

}  // namespace

bool never_hosts(const RendezvousPlan& rendezvous) {
    return is_static(rendezvous) ? rendezvous.node_rank != 0 : rendezvous.is_host == false;
}

bool claims_to_host(const RendezvousPlan& rendezvous) {
    return is_static(rendezvous) ? rendezvous.node_rank == 0 : rendezvous.is_host == true;
}

Hosting decide_hosting(const RendezvousPlan& rendezvous, Leads leads) {
    if (never_hosts(rendezvous)) {
        // A static rank is exact, and rank 0's agent on this machine may only be late.
        const bool may_host = !is_static(rendezvous) && (leads == Leads::kHere || leads == Leads::kToWhoeverAsks);
        return may_host ? Hosting::kHostsIfNobodyDoes : Hosting::kJoins;
    }
    if (leads == Leads::kHere || leads == Leads::kToWhoeverAsks) {
        return Hosting::kHosts;
    }
    return leads == Leads::kToSeveral || claims_to_host(rendezvous) ? Hosting::kHostsUnlessAnswered : Hosting::kJoins;
}

bool is_pod_of_endpoint(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    return rendezvous.endpoints.size() == 1 && !rendezvous.endpoint_name.empty() &&
           rendezvous.endpoint_name == first_label(plan.node_name);
}

bool has_store_at_endpoint(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const bool same_port = rendezvous.kind == Rendezvous::kDynamic && plan.store_ports.fixed() &&
                           plan.store_ports.first == rendezvous.endpoint.port;
    return plan.worker_store == WorkerStore::kAgent && (is_static(rendezvous) || same_port);
}

bool is_known_by_endpoint(const LaunchPlan& plan, Leads leads) {
    const bool port_is_mapped = is_static(plan.rendezvous) || has_store_at_endpoint(plan);
    return leads == Leads::kHere || (leads == Leads::kElsewhere && port_is_mapped);
}

std::string line_for_others(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const bool typed = rendezvous.kind == Rendezvous::kDynamic || rendezvous.kind == Rendezvous::kStatic;
    if (!typed || rendezvous.own_endpoint || rendezvous.is_told_by_platform || rendezvous.max_nodes < 2) {
        return "";
    }
    const std::string& host = rendezvous.endpoint.host;
    if (!rendezvous.endpoint_name.empty()) {
        return "the other pods may need 30 s to resolve the name " + host +
               "; if they take longer, check them and the headless Service";
    }
    if (!is_loopback_host(host) || is_loopback_host(rendezvous.local_addr)) {
        return "start all nodes with " + flags_for(rendezvous, host);
    }
    const std::string& own = rendezvous.local_addr.empty() ? plan.node_name : rendezvous.local_addr;
    return host + " is not reachable from other nodes; start them with " + flags_for(rendezvous, own);
}

std::string line_for_this_node(const LaunchPlan& plan) {
    const RendezvousPlan& rendezvous = plan.rendezvous;
    if (!rendezvous.first_node.empty() && rendezvous.endpoint_name.empty()) {
        return "one of the job's own nodes must have the address " + rendezvous.endpoint.host +
               "; if none has, name its first node: " + flags_for(rendezvous, rendezvous.first_node);
    }
    if (line_for_others(plan).empty()) {
        return "";
    }
    if (is_loopback_host(rendezvous.endpoint.host)) {
        return rendezvous.endpoint.host +
               " is this machine; if the coordinator runs on another one, use: " + flags_for(rendezvous, "HOST");
    }
    if (!rendezvous.endpoint_name.empty()) {
        return "this is normal until that pod has run for 30 s; after that, check the pod and its headless Service";
    }
    return "is ddlaunch running there, with " + flags_for(rendezvous, rendezvous.endpoint.host) + "?";
}

}  // namespace ddl::plan
