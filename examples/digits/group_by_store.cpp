// Group without Gloo, for the program ddlaunch-digits that packages bring: all numbers go through the job's store.
// Every rank reads every other's, which is good enough for this small network and for no large one.
#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

#include "group.hpp"

namespace digits {

struct Group::Connections {
    ddlaunch::Store store;
    std::chrono::milliseconds timeout;
    int rank;
    int size;
    std::int64_t exchanges = 0;

    static std::string key(std::int64_t exchange, int of_rank) {
        return std::to_string(exchange) + "/" + std::to_string(of_rank);
    }

    // Every rank's numbers, in the order of the ranks.
    std::vector<Numbers> gather(const Numbers& own) {
        const std::size_t bytes = own.size() * sizeof(double);
        store.set(key(++exchanges, rank), {reinterpret_cast<const char*>(own.data()), bytes}, timeout);
        std::vector<std::string> keys;
        for (int other = 0; other < size; ++other) {
            keys.push_back(key(exchanges, other));
        }
        std::vector<Numbers> all;
        for (const std::string& value : store.multi_get(keys, timeout)) {
            std::memcpy(all.emplace_back(own.size()).data(), value.data(), std::min(bytes, value.size()));
        }
        store.delete_key(key(exchanges - 1, rank), timeout);  // whoever has written this one has read that one
        return all;
    }
};

Group Group::of(ddlaunch::Round& round, std::chrono::milliseconds timeout) {
    const ddlaunch::World& world = round.world();
    Group group;
    group.rank_ = world.rank;
    group.size_ = world.world_size;
    if (world.world_size > 1) {
        ddlaunch::StoreOptions options;
        options.connect_timeout = timeout;
        const auto own = "digits/" + std::to_string(world.generation) + "." + std::to_string(world.restart_count);
        group.connections_ = std::make_shared<Connections>(
            Connections{round.store(options).prefixed(own), timeout, world.rank, world.world_size});
    }
    return group;
}

void Group::sum(Numbers& numbers) {
    if (!connections_) {
        return;
    }
    const std::vector<Numbers> all = connections_->gather(numbers);
    std::fill(numbers.begin(), numbers.end(), 0.0);
    for (const Numbers& part : all) {
        for (std::size_t i = 0; i < numbers.size(); ++i) {
            numbers[i] += part[i];
        }
    }
}

std::int64_t Group::highest(std::int64_t value) {
    if (connections_) {
        for (const Numbers& other : connections_->gather({static_cast<double>(value)})) {
            value = std::max(value, static_cast<std::int64_t>(other[0]));
        }
    }
    return value;
}

void Group::copy_from(int source, Numbers& numbers) {
    if (connections_) {
        numbers = connections_->gather(numbers).at(static_cast<std::size_t>(source));
    }
}

void Group::wait_for_all() {
    static_cast<void>(highest(0));
}

void Group::leave() {
    if (connections_) {
        connections_->store.barrier("leave", size_, connections_->timeout);
    }
}

}  // namespace digits
