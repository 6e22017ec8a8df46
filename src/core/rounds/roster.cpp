#include "core/rounds/roster.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

void Roster::add(PeerId id, std::string address) {
    peers_[id].address = std::move(address);
}

void Roster::greet(PeerId id, wire::Hello hello) {
    forget(id);
    Peer& peer = peers_.at(id);
    peer.hello = std::move(hello);
    by_name_[peer.node().name].insert(id);
    by_incarnation_[peer.node().incarnation].insert(id);
    count(peer, 1);
}

Peer Roster::remove(PeerId id) {
    forget(id);
    Peer peer = std::move(peers_.at(id));
    peers_.erase(id);
    return peer;
}

bool Roster::contains(PeerId id) const {
    return peers_.contains(id);
}

const Peer& Roster::at(PeerId id) const {
    return peers_.at(id);
}

std::optional<PeerId> Roster::find(const std::string& incarnation) const {
    const auto found = by_incarnation_.find(incarnation);
    return found == by_incarnation_.end() ? std::nullopt : std::optional(*found->second.begin());
}

const std::set<PeerId>& Roster::named(const std::string& name) const {
    static const std::set<PeerId> kNobody;
    const auto found = by_name_.find(name);
    return found == by_name_.end() ? kNobody : found->second;
}

std::vector<PeerId> Roster::remote() const {
    std::vector<PeerId> ids;
    for (const auto& [id, peer] : peers_) {
        if (id != PeerId::kLocal) {
            ids.push_back(id);
        }
    }
    return ids;
}

std::vector<PeerId> Roster::members() const {
    std::vector<PeerId> ids;
    for (const auto& [id, peer] : peers_) {
        if (peer.member) {
            ids.push_back(id);
        }
    }
    return ids;
}

bool Roster::is_present(const std::string& name) const {
    const std::set<PeerId>& ids = named(name);
    return std::any_of(ids.begin(), ids.end(), [this](PeerId id) { return at(id).is_present(); });
}

void Roster::count(const Peer& peer, int sign) {
    counts_.present += peer.is_present() ? sign : 0;
    counts_.ready += peer.ready ? sign : 0;
    counts_.ready_survivors += peer.is_ready_survivor() ? sign : 0;
    counts_.ready_and_healthy += peer.ready && !peer.excluded ? sign : 0;
    counts_.working += peer.is_working() ? sign : 0;
    counts_.ending_workers += peer.is_ending_workers() ? sign : 0;
}

// Removes the peer from the counts and the indexes, but leaves it in `peers_`.
void Roster::forget(PeerId id) {
    const auto erase_from = [id](Index& index, const std::string& key) {
        const auto found = index.find(key);
        found->second.erase(id);
        if (found->second.empty()) {
            index.erase(found);
        }
    };
    const Peer& peer = at(id);
    count(peer, -1);
    if (peer.hello) {
        erase_from(by_name_, peer.node().name);
        erase_from(by_incarnation_, peer.node().incarnation);
    }
}

}  // namespace ddl::core
