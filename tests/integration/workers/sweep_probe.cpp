// A Training with settings in variables: SEED acts on a small generator, RATE on each step, and LOG on nothing.
//
// The loop reads the variables that steer it, so they are no settings. It prints its first step and its result.
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>

namespace {

std::uint64_t setting(const char* name) {
    const char* const value = std::getenv(name);
    return value != nullptr ? std::strtoull(value, nullptr, 10) : 0;
}

const std::uint64_t kRate = 1 + setting("RATE");

}  // namespace

int main() try {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    setting("LOG");
    setting("SLURM_JOB_NAME");
    ::tzset();  // a library reads TZ
    std::vector<std::uint64_t> weights(100'000);
    std::mt19937_64 engine(setting("SEED"));
    ddlaunch::Training training(ddlaunch::World::from_environment(), "snapshots",
                                {ddlaunch::replicated("weights", weights), ddlaunch::own("random", engine)});
    std::printf("begins %lu\n", training.step());
    for (; training.step() < setting("STEPS"); training.step_done()) {
        std::ranges::fill(weights, weights[0] + (kRate * engine()));
        std::printf("step %lu\n", training.step());
        ::usleep(static_cast<useconds_t>(setting("PAUSE")));
        std::raise(static_cast<int>(setting("SIGNAL")));
        ddlaunch::barrier();
    }
    training.finish();
    std::printf("result %lu\n", weights[0]);
} catch (const std::exception&) {
    return 1;
}
