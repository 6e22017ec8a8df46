// A native program without sections, whose rank 1 makes the others wait in the library's barrier for a third of the
// time.
#include <chrono>
#include <thread>

#include <ddlaunch/collectives.hpp>
#include <ddlaunch/worker.hpp>

int main() {
    const int rank = ddlaunch::World::from_environment().rank;
    for (;;) {
        std::this_thread::sleep_for(std::chrono::milliseconds(rank == 1 ? 300 : 200));
        ddlaunch::barrier();
    }
}
