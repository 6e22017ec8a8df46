// Limits what connections from outside the job may hold at an agent's port: their number, and their bytes.
//
// Shared by the hub and by each connection that is not known to be the job's. The address with the most connections
// loses its oldest, and the connection that has moved the most bytes goes first, so a flood displaces only itself.
// Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <tuple>

#include "base/time.hpp"

namespace ddl::net {

class Strangers {
public:
    using Id = std::uint64_t;

    void set_limits(std::size_t connections, std::size_t bytes);

    // `on_evicted` is called once it has been removed, maybe from within this call. It must not call this object.
    [[nodiscard]] Id add(const std::string& address, std::function<void()> on_evicted);
    void charge(Id id, std::size_t bytes);  // received or sent
    void remove(Id id);                     // unknown ids are fine

    // Whether one more connection of a flood may be served: ten a second. Serving costs three times as much as a reset,
    // and with none at all, idle connections would lock out everybody else on their host.
    [[nodiscard]] bool take_flood_turn(Instant now);

    [[nodiscard]] std::size_t count() const {
        return entries_.size();
    }
    [[nodiscard]] std::size_t count_from(const std::string& address) const;

private:
    struct Entry {
        std::string address;
        std::function<void()> on_evicted;
        std::size_t bytes = 0;
    };
    using Rank = std::tuple<std::ptrdiff_t, Id>;  // of an address: minus its connections, and the oldest of them

    [[nodiscard]] static Rank rank_of(const std::set<Id>& ids);
    void evict(Id id);

    std::size_t max_connections_ = SIZE_MAX;
    std::size_t max_bytes_ = SIZE_MAX;
    std::map<Id, Entry> entries_;
    std::map<std::string, std::set<Id>> by_address_;
    std::set<Rank> ranks_;
    std::size_t bytes_ = 0;
    Id last_id_ = 0;
    Instant next_flood_turn_{};
};

}  // namespace ddl::net
