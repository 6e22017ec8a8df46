#include "plan/schedulers/typed_job.hpp"

#include <array>

#include "base/text.hpp"
#include "plan/flags/asked.hpp"
#include "plan/node_test.hpp"
#include "plan/rendezvous/meeting.hpp"

namespace ddl::plan {

namespace {

// The flags that a Kubernetes operator sets through PET_* variables, to tell a pod its place in the job.
constexpr std::array kPlacing = {Flag::kNnodes, Flag::kNodeRank, Flag::kMasterAddr, Flag::kMasterPort,
                                 Flag::kRdzvEndpoint};

Place place_of_host(const std::string& host) {
    return is_loopback_host(host) || host == "0.0.0.0" || host == "::" ? Place::kLoopback : Place::kShared;
}

Place place_of(const Asked& asked, const Meeting& meeting) {
    if (meeting.backend == Backend::kEtcd || meeting.endpoints.size() > 1) {
        return Place::kShared;
    }
    if (meeting.endpoint) {
        return meeting.endpoint->port == 0 ? Place::kLoopback : place_of_host(meeting.endpoint->host);
    }
    if (!asked.text(Flag::kMasterAddr).empty()) {
        return place_of_host(meeting.master_addr);
    }
    return asked.typed(Flag::kMasterPort) ? Place::kPortOnly : Place::kNone;
}

void drop_placing_variables(Requested& requested) {
    for (const Flag flag : kPlacing) {
        if (requested.is_variable(flag)) {
            requested.unset(flag);
        }
    }
}

// Whether the job uses the static rendezvous and the environment gives this pod a node rank above 0, which means that
// another pod is the master.
bool is_later_static_node(const Requested& requested, const std::vector<std::string>& environment) {
    const std::string rank = requested.is_variable(Flag::kNodeRank)
                                 ? requested.text(Flag::kNodeRank)
                                 : std::string(lookup(environment, variable_name(Flag::kNodeRank)).value);
    const bool is_static = !requested[Flag::kRdzvBackend] || requested.text(Flag::kRdzvBackend) == "static";
    return is_static && parse_integer(rank).value_or(0) > 0;
}

}  // namespace

// All nodes of a job must come to the same result here. So any given node rank, even 0, counts as a sign that there are
// other nodes.
bool TypedJob::is_alone() const {
    if (standalone) {
        return true;
    }
    if (nodes_said) {
        const bool takes_spares = has_endpoint && place == Place::kShared && !is_static && !is_etcd;
        return nodes.max == 1 && !takes_spares;
    }
    return (place == Place::kPortOnly || place == Place::kLoopback) && !rank_said && !host_said;
}

TypedJob read_typed_job(const Requested& requested) {
    Asked asked(requested);
    const Meeting meeting = read_meeting(asked);
    TypedJob job;
    job.standalone = asked.on(Flag::kStandalone);
    job.says_torchrun = requested.says_torchrun;
    job.nodes_said = asked.given(Flag::kNnodes) || job.says_torchrun;
    job.nodes = meeting.nodes;
    job.place = place_of(asked, meeting);
    job.has_endpoint = meeting.endpoint.has_value();
    job.is_static = meeting.backend == Backend::kStatic;
    job.is_etcd = meeting.backend == Backend::kEtcd;
    job.rank_said = meeting.node_rank.has_value();
    job.host_said = meeting.conf.is_host.has_value();
    const bool own_program = !requested.program.empty() && requested.program.front() == kOwnProgram;
    job.workers_said = !own_program && (asked.given(Flag::kNprocPerNode) || asked.given(Flag::kDevices));
    job.leaves_size_to_scheduler = !own_program && requested.command_line.empty() && !job.workers_said &&
                                   !job.nodes_said && !job.rank_said && !job.is_alone();
    const bool at_master = asked.given(Flag::kWorkerStore) || (!job.has_endpoint && !asked.given(Flag::kRdzvBackend));
    job.needs_rank = job.is_static || (!meeting.master_addr.empty() && at_master);
    job.defaults_to_localhost = !job.names_place() && meeting.is_static_form() && job.rank_said && job.nodes_said;
    job.takeover = !job.is_static && meeting.conf.takeover.value_or(true);
    job.master_port = meeting.master_port;
    return job;
}

void read_as_torchrun(Requested& requested) {
    const TypedJob job = read_typed_job(requested);
    if (!job.says_torchrun || job.standalone || job.has_endpoint || job.nodes.min > 1) {
        return;
    }
    if (job.nodes.max > 1 && requested.text(Flag::kRdzvBackend) == "c10d") {
        requested.set(Flag::kRdzvEndpoint, {"localhost", "torchrun's default", false});
    }
    // Without --master-port, torchrun runs a single-node job as if --standalone were given. It ignores --master-addr
    // then, even if the node rank says that another node is the master.
    if (job.nodes.max == 1 && !requested[Flag::kMasterPort] && parse_integer(requested.text(Flag::kNodeRank)) > 0) {
        requested.unset(Flag::kMasterAddr);
    }
}

void drop_contradicted_variables(Requested& requested, const std::vector<std::string>& environment) {
    const auto is_stated = [&requested](Flag flag) {
        return requested[flag] && !requested.is_variable(flag);
    };
    if (requested.is_on(Flag::kStandalone) && is_stated(Flag::kStandalone)) {
        return drop_placing_variables(requested);
    }
    if (!is_stated(Flag::kNnodes)) {
        return;
    }
    if (parse_node_range(requested.text(Flag::kNnodes)).value_or(NodeRange{}).max > 1) {
        return requested.unset(Flag::kStandalone);
    }
    if (is_stated(Flag::kRdzvEndpoint) || is_later_static_node(requested, environment)) {
        drop_placing_variables(requested);
    }
}

}  // namespace ddl::plan
