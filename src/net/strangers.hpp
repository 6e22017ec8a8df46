// Strangers limits the resources that unauthenticated connections may use at an agent's port: their number, and the
// bytes that they have transferred.
//
// The hub shares the object with every connection that is not yet known to belong to the job. When there are too many
// connections, the address with the most loses its oldest. When there are too many bytes, the connection that has
// transferred the most is evicted. So a flood evicts only its own connections. This class does no I/O.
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

    // Registers a connection from `address`. `on_evicted` is called after the connection has been evicted, which may
    // happen within this call. The callback must not call this object.
    [[nodiscard]] Id add(const std::string& address, std::function<void()> on_evicted);
    // Counts bytes that the connection has received or sent, and evicts connections while the total exceeds the limit.
    void charge(Id id, std::size_t bytes);
    // Forgets the connection. An unknown id is ignored.
    void remove(Id id);

    // Returns whether one more connection of a flood may be served instead of being reset. It allows ten per second.
    // Serving a connection costs three times as much as resetting it. But if none were served, a set of idle
    // connections could lock out all other clients on the same host.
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
    // The sort key of an address: the negated number of its connections, and the id of its oldest connection. So the
    // first entry of `ranks_` names the connection to evict.
    using Rank = std::tuple<std::ptrdiff_t, Id>;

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
