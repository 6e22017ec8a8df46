// A worker to be looked at: it stays from round to round, says its place in each, and steps inside two sections.
#include <ddlaunch/ddlaunch.h>
#include <unistd.h>

#include <csignal>
#include <cstdint>
#include <cstdio>

#include <ddlaunch/elastic.hpp>

int main() {
    ddl_enable_stack_dumps(SIGUSR2);
    std::uint64_t step = 0;
    ddlaunch::run_elastic([&step](ddlaunch::Round& round) {
        const ddlaunch::World& world = round.world();
        ddl_section_enter("epoch", 600'000);
        ddl_section_enter("load", 600'000);
        static_cast<void>(ddl_checkpoint_requested(++step, nullptr));
        std::printf("rank %d of %d copies from %d\n", world.rank, world.world_size, world.state_source);
        while (!round.broken()) {
            if (ddl_checkpoint_requested(++step, nullptr) != 0) {
                std::puts("checkpoint");
            }
            std::fflush(stdout);
            ::usleep(20'000);
        }
        ddl_section_leave();
        ddl_section_leave();
        round.check();
    });
}
