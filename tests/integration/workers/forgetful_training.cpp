// A Training whose resumes differ, because it counts its steps in a variable that it does not name.
//
// Files in the working directory steer it, so that a test can change it while it runs:
//   mended   it uses the training's own count instead
//   unequal  each rank has another value in replicated state
//   often    it takes a snapshot each second, and writes each to disk
//   weights  it also names weights, a mask and losses that become NaN, and prints a weight after a resume
//   spoil    one of the weights becomes NaN, or all of them if the file "all" exists too
//   drift    rank 1 changes one of its weights in each step, or all of them
//   die      rank 0 removes this file, and is killed
//   end      it finishes, after three steps at least
#include <cmath>
#include <csignal>
#include <cstdio>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
#include <filesystem>
#include <span>
#include <thread>

namespace {

using std::filesystem::exists;

constexpr std::size_t kTouched = 12345;  // no sample covers this weight

void add(std::vector<float>& weights, float change) {
    for (float& weight : exists("all") ? std::span(weights) : std::span(&weights[kTouched], 1)) {
        weight += change;
    }
}

}  // namespace

int main() {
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
    std::vector<float> weights(1U << 16U);
    std::vector<float> mask(1U << 16U);
    std::vector<float> losses(4);
    mask[kTouched] = -INFINITY;
    std::vector state{ddlaunch::replicated("sum", sum), ddlaunch::replicated("rate", rate),
                      ddlaunch::replicated("seed", seed), ddlaunch::own("rank", rank)};
    if (exists("weights")) {
        state.insert(state.end(), {ddlaunch::replicated("weights", weights), ddlaunch::replicated("mask", mask),
                                   ddlaunch::replicated("losses", losses)});
    }
    ddlaunch::Training training(world, "snapshots", state, options);
    if (training.resumed() && exists("weights")) {
        std::printf("rank %d has %g\n", world.rank, weights[kTouched]);
    }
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
        losses[0] = NAN;
        add(weights, exists("spoil") ? NAN : world.rank == 1 && exists("drift") ? 1.F : 0.F);
        training.step_done();
    }
    training.finish();
}
