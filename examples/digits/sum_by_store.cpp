// For ddlaunch-digits, which the packages bring and which has no Gloo. Every rank reads every other's numbers from the
// job's store, which is good enough for this small network and for no large one.
#include <algorithm>
#include <string>

#include "sum.hpp"

digits::Sum digits::make_sum(ddlaunch::Round& round, std::chrono::milliseconds timeout) {
    const ddlaunch::World& world = round.world();
    auto store = round.store({timeout}).prefixed("digits/" + std::to_string(world.restart_count));
    return [store, world, timeout, step = 0L](Numbers& numbers) mutable {
        const std::size_t bytes = numbers.size() * sizeof(double);
        auto now = store.prefixed(std::to_string(++step));
        now.set(std::to_string(world.rank), {reinterpret_cast<const char*>(numbers.data()), bytes}, timeout);
        Numbers part(numbers.size());
        numbers = part;
        for (int rank = 0; rank < world.world_size; ++rank) {
            now.get(std::to_string(rank), timeout).copy(reinterpret_cast<char*>(part.data()), bytes);
            std::transform(part.begin(), part.end(), numbers.begin(), numbers.begin(), std::plus<>());
        }
        // All have written this step, so all have read the last one.
        store.prefixed(std::to_string(step - 1)).delete_key(std::to_string(world.rank), timeout);
    };
}
