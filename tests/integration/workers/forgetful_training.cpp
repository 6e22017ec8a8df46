// A Training whose resumes differ, because it counts its steps in a variable that it does not name.
//
// Files in the working directory steer it, so that a test can change it while it runs:
//   mended   it uses the training's own count instead
//   unequal  each rank has another value in replicated state
//   often    it takes a snapshot each second, and writes each to disk
//   die      rank 0 removes this file, and is killed
//   end      it finishes, after three steps at least
#include <csignal>
#include <cstdio>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
#include <filesystem>
#include <thread>

int main() {
    using std::filesystem::exists;
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    const ddlaunch::World world = ddlaunch::World::from_environment();
    std::uint64_t sum = 0;
    int rate = 1;
    int seed = exists("unequal") ? world.rank : 0;
    int rank = world.rank;
    ddlaunch::TrainingOptions options;
    options.stall_budget = 1e-9;  // only the first snapshot of a round is due
    if (exists("often")) {
        options.stall_budget = 1;
        options.disk_interval = {};
    }
    ddlaunch::Training training(world, "snapshots",
                                {ddlaunch::replicated("sum", sum), ddlaunch::replicated("rate", rate),
                                 ddlaunch::replicated("seed", seed), ddlaunch::own("rank", rank)},
                                options);
    for (std::uint64_t count = 0;; ++count) {
        const int ends = count >= 3 && exists("end") ? 1 : 0;
        if (ddlaunch::all_reduce(ends, ddlaunch::Reduction::kMax) != 0) {
            break;
        }
        if (world.rank == 0 && std::filesystem::remove("die")) {
            std::raise(SIGKILL);
        }
        std::printf("step %d\n", static_cast<int>(training.step()));
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
        sum += exists("mended") ? training.step() : count;
        training.step_done();
    }
    training.finish();
}
