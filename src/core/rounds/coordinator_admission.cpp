// Who may take part: what every node of a job has to agree on, and the words for one that does not.

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"
#include "core/rounds/program_facts.hpp"

namespace ddl::core {
namespace {

std::string nodes_text(const wire::JobTerms& terms) {
    const std::string max = std::to_string(terms.max_nodes);
    return terms.min_nodes == terms.max_nodes ? max : std::to_string(terms.min_nodes) + ":" + max;
}

constexpr int kMaxWorkersPerNode = 4096;

std::string duration_text(Duration time) {
    return decimal(seconds(time)) + " s";
}

// What a node has to be told instead, with both nodes' names.
struct Disagreement {
    const std::string& node;
    const std::string& host;

    [[nodiscard]] std::string about(const std::string& flag, const std::string& theirs, const std::string& ours) const {
        return flag + " is " + theirs + " on " + node + " but " + ours + " on " + host;
    }
    [[nodiscard]] std::string settled(const std::string& flag, const std::string& theirs, const std::string& ours,
                                      const std::string& line) const {
        return about(flag, theirs, ours) + "; try " + line + " on " + node;
    }
    [[nodiscard]] std::string settled(const std::string& flag, const std::string& theirs,
                                      const std::string& ours) const {
        return settled(flag, theirs, ours, flag + " " + ours);
    }
};

// What the agent in this process runs, once it has said hello.
template <class Peers>
wire::ProgramFacts local_program(const Peers& peers) {
    const auto local = peers.find(PeerId::kLocal);
    return local != peers.end() && local->second.hello ? local->second.hello->node.program : wire::ProgramFacts{};
}

}  // namespace

std::string Coordinator::objection(const wire::Hello& hello) const {
    const wire::JobTerms& ours = settings_.terms;
    const wire::JobTerms& theirs = hello.terms;
    const Disagreement differs{hello.node.name, settings_.local_name};
    if (hello.protocol != wire::kProtocolVersion) {
        return differs.about("the agent protocol", std::to_string(hello.protocol),
                             std::to_string(wire::kProtocolVersion)) +
               "; run the same ddlaunch release on both";
    }
    const wire::ProgramFacts own = local_program(peers_);
    const bool other_program = are_other_programs(hello.node.program, own);
    if (theirs.job_id_typed && theirs.job_id != ours.job_id) {
        return other_program ? of_another_job(hello, own) : differs.settled("--rdzv-id", theirs.job_id, ours.job_id);
    }
    // Without an id or a place of its own it may as well be another job's node that found this port.
    const bool belongs_here = (theirs.job_id_typed && ours.job_id_typed) || ours.backend == "static";
    if (other_program && !belongs_here) {
        return of_another_job(hello, own);
    }
    if (theirs.min_nodes != ours.min_nodes || theirs.max_nodes != ours.max_nodes) {
        return differs.settled("--nnodes", nodes_text(theirs), nodes_text(ours));
    }
    if (theirs.max_restarts != ours.max_restarts) {
        return differs.settled("--max-restarts", std::to_string(theirs.max_restarts),
                               std::to_string(ours.max_restarts));
    }
    if (theirs.lease != ours.lease) {
        return differs.settled("lease_timeout", duration_text(theirs.lease), duration_text(ours.lease),
                               "--rdzv-conf lease_timeout=" + decimal(seconds(ours.lease)));
    }
    if (theirs.takeover != ours.takeover) {
        const auto text = [](bool takeover) {
            return std::string(takeover ? "majority" : "off");
        };
        return differs.settled("takeover", text(theirs.takeover), text(ours.takeover),
                               "--rdzv-conf takeover=" + text(ours.takeover));
    }
    if (theirs.hang_timeout != ours.hang_timeout) {
        return differs.settled("--hang-timeout", duration_text(theirs.hang_timeout), duration_text(ours.hang_timeout),
                               "--hang-timeout " + decimal(seconds(ours.hang_timeout)));
    }
    if (theirs.backend != ours.backend) {
        return differs.settled("--rdzv-backend", theirs.backend, ours.backend);
    }
    if (theirs.command_digest != ours.command_digest && !belongs_here) {
        return how_commands_differ({hello.node.name, hello.node.program}, {settings_.local_name, own}) +
               "; type the same there, or, if they are to differ, the same --rdzv-id on all nodes";
    }
    if (const auto unfit = unfit_.find(hello.node.name); unfit != unfit_.end()) {
        return hello.node.name + " takes no further part in this job: " + unfit->second;
    }
    if (hello.node.workers < 1 || hello.node.workers > kMaxWorkersPerNode) {
        return "--nproc-per-node is " + std::to_string(hello.node.workers) + " on " + hello.node.name +
               "; possible are 1 to " + std::to_string(kMaxWorkersPerNode);
    }
    return "";
}

// Two people, or two jobs of one, have chosen the same port.
std::string Coordinator::of_another_job(const wire::Hello& hello, const wire::ProgramFacts& own) const {
    constexpr std::uint16_t kLastPort = 65'535;
    const std::uint16_t port = settings_.self.port;
    const std::string free =
        port == 0 || port == kLastPort
            ? "another port in --rdzv-endpoint"
            : "--rdzv-endpoint " + host_and_port(settings_.endpoint_host, static_cast<std::uint16_t>(port + 1));
    return "another job runs at this port: " +
           how_commands_differ({hello.node.name, hello.node.program}, {settings_.local_name, own}) + "; try " + free +
           " on all nodes of the new job, or, if both are parts of one, the same --rdzv-id";
}

// Whoever waits for that node hears of it, too.
void Coordinator::refuse(PeerId id, const std::string& name, const std::string& reason, bool awaited) {
    const std::string& address = peers_[id].address;
    const std::string text = name + (address.empty() ? "" : " (" + address + ")") + " was refused: " + reason;
    constexpr int kMostSaid = 8;
    if (++refusals_ <= kMostSaid) {
        say(Severity::kWarning, text);
    }
    for (const auto& [other, peer] : peers_) {
        if (awaited && refusals_ <= kMostSaid && other != id && other != PeerId::kLocal && peer.hello) {
            send(other, wire::Notice{text, true, true});
        }
    }
    send(id, wire::Refused{reason, settings_.terms.job_id});
    effects_.emplace_back(DropPeer{id});
    on(PeerGone{id, "refused"});
    if (awaited) {
        note_unable(name, "it was refused: " + reason, kExitUsage);
    }
}

// What differs may be meant (a node's own folder, say), or be an old copy of the script.
void Coordinator::note_other_command(const wire::Hello& hello) {
    if (hello.terms.command_digest != settings_.terms.command_digest) {
        say(Severity::kInfo,
            how_commands_differ({hello.node.name, hello.node.program}, {settings_.local_name, local_program(peers_)}));
    }
}

// A rank is a wish: one file or one line for all nodes names the same everywhere.
void Coordinator::note_shared_rank(PeerId id, const wire::Hello& hello) {
    const std::optional<int> wish = hello.node.requested_rank;
    if (!wish || last_counter_ > 0 || shared_rank_noted_) {
        return;
    }
    const auto other = std::find_if(peers_.begin(), peers_.end(), [&](const auto& entry) {
        const Peer& peer = entry.second;
        return entry.first != id && peer.hello && !peer.leaving && peer.hello->node.requested_rank == wish;
    });
    if (other == peers_.end()) {
        return;
    }
    shared_rank_noted_ = true;
    say(Severity::kInfo, "node rank " + std::to_string(*wish) + " is asked for by " + other->second.hello->node.name +
                             " and " + hello.node.name + ": one of them gets another");
}

}  // namespace ddl::core
