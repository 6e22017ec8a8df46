// A rank that starts NCCL, splits, connects and passes barriers, on a scripted NCCL. It compiles with the headers of
// the last release too. Prints each communicator's members and the first bytes of its ids.
#include <cstdio>
#include <string>

#include "ddlaunch/group_connecting.hpp"
#include "tests/support/stand_in_nccl/scripted_nccl.hpp"

int main() {
    const auto world = ddlaunch::World::from_environment();
    auto store = world.connect_store();
    std::string line;
    scripted_nccl::Script script;
    script.ids = 10 * world.rank;
    script.in_init = [&line](ncclComm*, const std::string& ids) {
        for (std::size_t at = 0; at < ids.size(); at += 128) {
            line += " id " + std::to_string(ids[at] / 10);
        }
        return 0;
    };
    scripted_nccl::script = &script;
    for (int step = 0; step < 6; ++step) {
        ddlaunch::nccl::detail::Request request;
        request.timeout = std::chrono::seconds(30);
        request.ranks_per_root = 2;
        request.share_devices = true;
        if (step % 3 == 1) {
            request.colouring.own = ddlaunch::Colour{world.rank % 2, -world.rank};
        } else if (step % 3 == 2) {
            request.colouring.rule = ddlaunch::rows_of(3);
        }
        const auto made = make_supervised(scripted_nccl::kCalls, request, world, &store, nullptr);
        made.supervisor->close();
        line += " of " + ddlaunch::detail::rank_text(made.group.members) + ";";
        ddlaunch::detail::Meeting meeting(world, store, "context", "world", request.colouring, request.timeout);
        meeting.wait_for_all();
        ddlaunch::detail::connect_together(meeting, [] {});
        store.barrier("step", world.rank, world.world_size, request.timeout);
        store.barrier("counted " + std::to_string(step), world.world_size, request.timeout);
    }
    std::printf("%d:%s\n", world.rank, line.c_str());
}
