#include "net/strangers.hpp"

#include <algorithm>
#include <utility>

namespace ddl::net {

void Strangers::set_limits(std::size_t connections, std::size_t bytes) {
    max_connections_ = connections;
    max_bytes_ = bytes;
}

Strangers::Rank Strangers::rank_of(const std::set<Id>& ids) {
    return {-std::ssize(ids), ids.empty() ? 0 : *ids.begin()};
}

Strangers::Id Strangers::add(const std::string& address, std::function<void()> on_evicted) {
    const Id id = ++last_id_;
    entries_.emplace(id, Entry{address, std::move(on_evicted)});
    std::set<Id>& ids = by_address_[address];
    ranks_.erase(rank_of(ids));
    ids.insert(id);
    ranks_.insert(rank_of(ids));
    while (entries_.size() > max_connections_) {
        evict(std::get<Id>(*ranks_.begin()));
    }
    return id;
}

void Strangers::charge(Id id, std::size_t bytes) {
    const auto found = entries_.find(id);
    if (found == entries_.end()) {
        return;
    }
    found->second.bytes += bytes;
    bytes_ += bytes;
    while (bytes_ > max_bytes_) {
        const auto is_smaller = [](const auto& one, const auto& other) {
            return one.second.bytes < other.second.bytes;
        };
        evict(std::max_element(entries_.begin(), entries_.end(), is_smaller)->first);
    }
}

void Strangers::remove(Id id) {
    const auto entry = entries_.extract(id);
    if (entry.empty()) {
        return;
    }
    bytes_ -= entry.mapped().bytes;
    std::set<Id>& ids = by_address_.at(entry.mapped().address);
    ranks_.erase(rank_of(ids));
    ids.erase(id);
    if (ids.empty()) {
        by_address_.erase(entry.mapped().address);
    } else {
        ranks_.insert(rank_of(ids));
    }
}

bool Strangers::take_flood_turn(Instant now) {
    if (now < next_flood_turn_) {
        return false;
    }
    next_flood_turn_ = now + std::chrono::milliseconds(100);
    return true;
}

std::size_t Strangers::count_from(const std::string& address) const {
    const auto found = by_address_.find(address);
    return found == by_address_.end() ? 0 : found->second.size();
}

void Strangers::evict(Id id) {
    const std::function<void()> on_evicted = std::move(entries_.at(id).on_evicted);
    remove(id);
    on_evicted();
}

}  // namespace ddl::net
