// Many members of one communicator as threads of one process: each goes the whole way of make_communicator up to NCCL's
// initialisation, over a store connection of its own. Prints one line, then waits for a signal so that the bootstrap
// roots can be looked at.
//
//   nccl_members HOST PORT MEMBERS
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <ddlaunch/nccl.hpp>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace {

using Ids = std::vector<std::string>;

// The ids that member `rank` would initialise with.
Ids ids_of_member(const std::string& host, std::uint16_t port, int rank, int members) {
    ddlaunch::World world;
    world.rank = rank;
    world.world_size = members;
    ddlaunch::nccl::Options options;
    options.timeout = std::chrono::seconds(60);
    const ddlaunch::Store store(host, port);
    ddlaunch::nccl::detail::Making making(world, &store, options);
    const bool scalable = ddlaunch::nccl::detail::find_init_scalable() != nullptr;
    const int roots = ddlaunch::nccl::detail::number_of_roots(making.group, 0, scalable);
    Ids ids;
    for (const ncclUniqueId& id : ddlaunch::nccl::detail::ids_of(making, roots)) {
        ids.emplace_back(id.internal, sizeof id.internal);
    }
    making.meeting->say_ready();
    return ids;
}

}  // namespace

int main(int, char** argv) {
    const std::string host = argv[1];
    const auto port = static_cast<std::uint16_t>(std::atoi(argv[2]));
    const int members = std::atoi(argv[3]);
    std::mutex mutex;
    std::set<Ids> seen;
    std::vector<std::thread> threads;
    for (int rank = 0; rank < members; ++rank) {
        threads.emplace_back([&, rank] {
            Ids ids = ids_of_member(host, port, rank, members);
            const std::lock_guard<std::mutex> lock(mutex);
            seen.insert(std::move(ids));
        });
    }
    for (std::thread& thread : threads) {
        thread.join();
    }
    const std::set<std::string> different(seen.begin()->begin(), seen.begin()->end());
    std::printf("members %d answers %zu roots %zu different %zu\n", members, seen.size(), seen.begin()->size(),
                different.size());
    std::fflush(stdout);
    ::pause();
    return 0;
}
