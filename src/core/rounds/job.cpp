#include "core/rounds/job.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/loopback.hpp"
#include "base/node_list.hpp"
#include "base/text.hpp"

namespace ddl::core {

JobSizes Job::sizes() const {
    const wire::JobConfig& terms = settings.terms;
    const int needed = snapshot_needs.nodes;
    if (size_waiver) {
        return job_sizes(terms.min_nodes, std::min(needed, terms.max_nodes), terms.node_multiple);
    }
    // `ddlaunch resize` has asked for a size at which the snapshot does not load. Allow that size, because the program
    // can continue from its own checkpoint instead.
    if (snapshot_needs.has_own_checkpoint && resized_to && *resized_to != needed && sizes_by_flags().contains(needed)) {
        return job_sizes(std::min(*resized_to, needed), std::max(*resized_to, needed), terms.node_multiple);
    }
    return job_sizes(terms.min_nodes, terms.max_nodes, terms.node_multiple, snapshot_needs);
}

JobSizes Job::sizes_by_flags() const {
    return job_sizes(settings.terms.min_nodes, settings.terms.max_nodes, settings.terms.node_multiple);
}

int Job::most_nodes() const {
    const JobSizes all = sizes();
    return std::max(all.min, all.largest_with(resized_to.value_or(all.max)));
}

int Job::size_with(int nodes) const {
    return std::min(sizes().largest_with(nodes), most_nodes());
}

void Job::emit(CoordinatorEffect effect) {
    effects.push_back(std::move(effect));
}

void Job::send(PeerId peer, wire::Message message) {
    effects.emplace_back(SendTo{peer, std::move(message)});
}

void Job::say(Severity severity, std::string text) {
    emit(Say{severity, {std::move(text)}});
}

void Job::say(Severity severity, UserMessage message) {
    emit(Say{severity, std::move(message)});
}

void Job::notify_all(const std::string& text, bool warning) {
    notify_all(wire::Notice{{text}, warning, true});
}

void Job::note(wire::EventKind event, const Peer& about, const std::string& what) {
    const std::string name = name_of(about);
    news.push_back({event, "node " + name + " " + what, name});
}

void Job::notify_all(const wire::Notice& notice) {
    send_to_all(notice);
}

void Job::send_to_all(const wire::Message& message) {
    for (const auto& [id, peer] : roster) {
        if (peer.hello) {
            send(id, message);
        }
    }
}

// A proxy on this host, such as a service mesh's sidecar, makes connections seem to come from a loopback address or
// from this host's own address. In that case, use the address that the peer has reported for itself.
const std::string& Job::address_of(const Peer& peer) const {
    if (!peer.hello || peer.address.empty() || is_loopback(peer.node().connection_address)) {
        return peer.address;
    }
    const bool is_of_this_host =
        is_loopback(peer.address) || std::ranges::count(settings.own_addresses, peer.address) > 0;
    return is_of_this_host && !peer.node().connection_address.empty() ? peer.node().connection_address : peer.address;
}

// The name alone may be ambiguous, because containers and cloned machines often share a host name.
std::string Job::name_of(const Peer& peer) const {
    const wire::NodeFacts& node = peer.node();
    const std::set<PeerId>& namesakes = roster.named(node.name);
    const bool unique = std::all_of(namesakes.begin(), namesakes.end(), [this, &node](PeerId other) {
        return roster.at(other).node().incarnation == node.incarnation;
    });
    const std::string& address = peer.address.empty() ? settings.self.address : address_of(peer);
    // The scheduler's list names a machine once for each of its tasks, which no address can tell apart.
    const bool is_one_of_tasks = !unique && std::ranges::count(settings.node_names, node.name) > 1;
    return unique || is_one_of_tasks || address.empty() ? node.name : node.name + " (" + address + ")";
}

bool Job::has_tasks() const {
    return std::ranges::adjacent_find(settings.node_names) != settings.node_names.end();
}

std::string Job::names_of(const std::vector<PeerId>& ids) const {
    std::vector<std::string> names;
    names.reserve(ids.size());
    for (const PeerId id : ids) {
        names.push_back(roster.at(id).node().name);
    }
    const std::set distinct(names.begin(), names.end());
    if (has_tasks()) {  // A machine with several Slurm tasks is named only once.
        return node_list_text({distinct.begin(), distinct.end()}, kNamesShown);
    }
    if (names.size() != 1 && distinct.size() == names.size()) {
        return node_list_text(names, kNamesShown);
    }
    names.resize(std::min(ids.size(), kNamesShown));
    for (std::size_t i = 0; i < names.size(); ++i) {
        names[i] = name_of(roster.at(ids[i]));
    }
    const std::size_t rest = ids.size() - names.size();
    return join(names, ", ") + (rest > 0 ? " and " + std::to_string(rest) + " more" : "");
}

wire::JobOver launcher_verdict(int exit_code, std::string why) {
    return {exit_code, wire::ExitOrigin::kLauncher, std::move(why), {}};
}

std::string whole_seconds(Duration time) {
    return std::to_string(std::chrono::duration_cast<std::chrono::seconds>(time).count()) + " s";
}

}  // namespace ddl::core
