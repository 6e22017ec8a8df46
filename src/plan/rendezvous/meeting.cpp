#include "plan/rendezvous/meeting.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/rendezvous_derivation.hpp"

namespace ddl::plan {

namespace {

using std::chrono_literals::operator""s;

constexpr int kMaxPort = 65'535;
constexpr std::size_t kLongestJobId = 200;

Result<Backend> parse_backend(std::string_view text) {
    if (text == "c10d") {
        return Backend::kC10d;
    }
    if (text == "static") {
        return Backend::kStatic;
    }
    if (text == "etcd" || text == "etcd-v2") {
        return Backend::kEtcd;
    }
    return fail(quoted(text) + " is not a known backend; try c10d, static or etcd");
}

std::uint16_t default_port_of(Backend backend) {
    switch (backend) {
        case Backend::kStatic:
            return kStaticPort;
        case Backend::kEtcd:
            return kEtcdPort;
        case Backend::kUnsaid:
        case Backend::kC10d:
            break;
    }
    return kRendezvousPort;
}

// With the backends static and etcd, torchrun waits for its nodes as long as the key `timeout` says. Its other
// backends, etcd-v2 among them, do not read that key.
bool sets_join_timeout(const Asked& asked, const Meeting& meeting) {
    const bool is_read = meeting.is_static_form() || asked.text(Flag::kRdzvBackend) == "etcd";
    return is_read && meeting.conf.timeout && !meeting.conf.join_timeout && !asked.typed(Flag::kJoinTimeout);
}

// To torchrun the endpoint is then the path of a file in which the nodes meet.
bool meets_in_file(Asked& asked, const Meeting& meeting) {
    const std::string& type = meeting.conf.store_type;
    if (meeting.backend != Backend::kC10d || asked.on(Flag::kStandalone) || type == "tcp") {
        return false;
    }
    if (type != "file" || meeting.nodes.min > 1 || (meeting.nodes.max > 1 && asked.given(Flag::kRdzvEndpoint))) {
        asked.refuse(Flag::kRdzvConf, "store_type=" + quoted(type) +
                                          " is not supported here; remove it, and give --rdzv-endpoint HOST:PORT");
    }
    return true;
}

// srun, mpirun and --hostfile start each node once, and a reboot ends that. Such starters also share their console.
bool nodes_can_return(const RendezvousPlan& rendezvous, const HostFacts& host) {
    const bool has_all_nodes = rendezvous.one_console && rendezvous.max_nodes <= rendezvous.announced_nodes;
    return !has_all_nodes && !host.by_starter && !host.is_another;
}

Duration default_rejoin_timeout(const RendezvousPlan& rendezvous, const HostFacts& host) {
    if (rendezvous.nodes_are_replaced) {
        // A Job waits up to 10 minutes before it replaces a pod, which may then have to pull its image.
        return std::max<Duration>(900s, rendezvous.join_timeout);
    }
    return nodes_can_return(rendezvous, host) ? std::max<Duration>(60s, rendezvous.join_timeout) : 60s;
}

}  // namespace

Result<std::string> parse_job_id(std::string_view text) {
    const bool printable = std::all_of(text.begin(), text.end(), [](char c) {
        return static_cast<unsigned char>(c) >= 0x20 && static_cast<unsigned char>(c) != 0x7F;
    });
    if (!printable || text.empty() || text.size() > kLongestJobId) {
        return fail(quoted(text) + " is not a name of 1 to 200 printable characters");
    }
    return std::string(text);
}

Meeting read_meeting(Asked& asked) {
    Meeting meeting;
    meeting.nodes = asked.value(Flag::kNnodes, NodeRange{}, parse_node_range);
    meeting.backend = asked.value(Flag::kRdzvBackend, Backend::kUnsaid, parse_backend);
    meeting.conf = asked.value(Flag::kRdzvConf, RdzvConf{}, parse_rdzv_conf);
    const bool in_file = meets_in_file(asked, meeting);
    if (!in_file && !trim(asked.text(Flag::kRdzvEndpoint)).empty()) {
        const std::uint16_t default_port = default_port_of(meeting.backend);
        meeting.endpoints =
            asked.value(Flag::kRdzvEndpoint, std::vector<Endpoint>{Endpoint{}},
                        [default_port](std::string_view text) { return parse_endpoints(text, default_port); });
        meeting.endpoint = meeting.endpoints.front();
    }
    const bool at_any_port = meeting.endpoints.size() == 1 && meeting.endpoint->port == 0;
    if (meeting.nodes.min == 1 && meeting.nodes.max > 1 && (asked.on(Flag::kStandalone) || at_any_port || in_file)) {
        asked.note_no_effect(Flag::kNnodes, "above 1 (no other node can join)");
        meeting.nodes.max = 1;
    }
    meeting.master_addr = asked.value(Flag::kMasterAddr, std::string(), parse_host);
    meeting.master_port = static_cast<std::uint16_t>(
        asked.value(Flag::kMasterPort, 0, [](std::string_view text) { return parse_count(text, 0, kMaxPort); }));
    if (asked.given(Flag::kNodeRank)) {
        meeting.node_rank =
            asked.value(Flag::kNodeRank, 0, [](std::string_view text) { return parse_count(text, 0, kMaxNodes - 1); });
    }
    if (meeting.conf.timeout && !sets_join_timeout(asked, meeting)) {
        asked.note_no_effect(Flag::kRdzvConf, "timeout");
    }
    for (const std::string& key : meeting.conf.no_effect) {
        asked.note_no_effect(Flag::kRdzvConf, key);
    }
    return meeting;
}

void read_limits(Asked& asked, const Meeting& meeting, const HostFacts& host, LaunchPlan& plan) {
    RendezvousPlan& rendezvous = plan.rendezvous;
    const bool static_job = meeting.is_static_form() && rendezvous.max_nodes > 1;
    const Duration by_default = static_job ? 900s : 600s;  // torchrun's
    rendezvous.join_timeout = meeting.conf.join_timeout.value_or(by_default);
    plan.job.last_call_timeout = meeting.conf.last_call_timeout.value_or(30s);
    rendezvous.is_host = meeting.conf.is_host;
    const Duration shortcut = asked.value(Flag::kJoinTimeout, rendezvous.join_timeout, [](std::string_view text) {
        return parse_duration(text, 0.001, 365.0 * 86'400);
    });
    if (meeting.conf.join_timeout && shortcut != rendezvous.join_timeout) {
        asked.refuse(Flag::kJoinTimeout,
                     "contradicts join_timeout in " + asked.origin(Flag::kRdzvConf) + "; remove one of them");
    }
    rendezvous.join_timeout = sets_join_timeout(asked, meeting) ? meeting.conf.timeout.value_or(shortcut) : shortcut;
    // With c10d, torchrun waits `read_timeout` for the endpoint to answer, and only then for the other nodes.
    const Duration for_endpoint = meeting.conf.read_timeout.value_or(Duration::zero());
    if (meeting.backend == Backend::kC10d && for_endpoint > rendezvous.join_timeout &&
        !asked.typed(Flag::kJoinTimeout)) {
        rendezvous.join_timeout = for_endpoint;
    } else if (meeting.conf.read_timeout) {
        asked.note_no_effect(Flag::kRdzvConf, "read_timeout");
    }
    plan.job.rejoin_timeout = meeting.conf.rejoin_timeout.value_or(default_rejoin_timeout(rendezvous, host));
}

}  // namespace ddl::plan
