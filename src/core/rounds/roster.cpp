#include "core/rounds/roster.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

void Roster::add(PeerId id, std::string address) {
    peers_[id].address = std::move(address);
}

Peer Roster::remove(PeerId id) {
    Peer peer = std::move(peers_.at(id));
    peers_.erase(id);
    return peer;
}

bool Roster::contains(PeerId id) const {
    return peers_.contains(id);
}

Peer& Roster::at(PeerId id) {
    return peers_.at(id);
}

const Peer& Roster::at(PeerId id) const {
    return peers_.at(id);
}

std::optional<PeerId> Roster::find(const std::string& incarnation) const {
    for (const auto& [id, peer] : peers_) {
        if (peer.hello && peer.node().incarnation == incarnation) {
            return id;
        }
    }
    return std::nullopt;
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

int Roster::count_ready() const {
    return static_cast<int>(std::count_if(begin(), end(), [](const auto& entry) { return entry.second.ready; }));
}

int Roster::count_present() const {
    return static_cast<int>(std::count_if(begin(), end(), [](const auto& entry) { return entry.second.is_present(); }));
}

bool Roster::any(bool (Peer::*property)() const) const {
    return std::any_of(begin(), end(), [property](const auto& entry) { return (entry.second.*property)(); });
}

bool Roster::is_present(const std::string& name) const {
    return std::any_of(begin(), end(), [&name](const auto& entry) {
        return entry.second.is_present() && entry.second.node().name == name;
    });
}

}  // namespace ddl::core
