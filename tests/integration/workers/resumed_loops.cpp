// A Training of 80 steps that is killed once, a few steps after its first snapshot. It prints "result WEIGHT UPDATES".
//
// The argument names its mistake or habit:
//   right       none
//   forgetful   it does not name its momentum
//   unequal     it names its rate as replicated, although each rank has another
//   noisy       it adds unseeded noise
//   timed       it names a counter that starts anew in each process, and has no effect on the weights
//   counting    its loop counts from 0
//   converging  its loop runs until a named value is reached, and never asks for its step
//   breaking    its loop ends by `break`, and it fails after finish()
//   saving      it writes a checkpoint without the momentum just before it is killed
// The file "fault" arms the fault. The file "rate" is a settings file if it is the second argument.
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
#include <fstream>
#include <random>

namespace {

constexpr long kSteps = 80;
constexpr long kStepOfFault = 60;

struct Program {
    std::vector<double> weights = std::vector<double>(64, 1);
    std::vector<double> momentum = std::vector<double>(64);
    long updates = 0;
    long steps_of_process = 0;
    double rate = 0.001;

    void update(bool is_noisy) {
        std::random_device noise;
        for (std::size_t index = 0; index < weights.size(); ++index) {
            momentum[index] = 0.9 * momentum[index] + weights[index] - 3 + (is_noisy ? noise() % 100 * 0.1 : 0);
            weights[index] -= rate * momentum[index];
        }
        ++updates;
    }
};

bool is_armed() {
    return ::access("fault", F_OK) == 0;
}

}  // namespace

int main(int /*argc*/, char** argv) {
    const std::string kind = argv[1];
    const ddlaunch::World world = ddlaunch::World::from_environment();
    Program program;
    std::ifstream("rate") >> program.rate;
    ddlaunch::TrainingOptions options{.stall_budget = 1e-9};  // only the first snapshot of a round is due
    if (std::ifstream checkpoint("checkpoint"); checkpoint >> options.first_step) {
        checkpoint >> program.weights[0];
        program.weights.assign(program.weights.size(), program.weights[0]);
        program.updates = static_cast<long>(options.first_step);
    }
    std::vector state{ddlaunch::own("weights", program.weights), ddlaunch::own("updates", program.updates),
                      ddlaunch::own("steps_of_process", program.steps_of_process)};
    if (kind == "unequal") {
        program.rate *= 1 + world.rank;
        state.push_back(ddlaunch::replicated("rate", program.rate));
    }
    if (kind != "forgetful") {
        state.push_back(ddlaunch::own("momentum", program.momentum));
    }
    ddlaunch::Training training(world, "snapshots", state, options);
    const auto goes_on = [&](long count) {
        return kind == "counting"     ? count < kSteps
               : kind == "converging" ? program.updates < 2 * kSteps
                                      : kind == "breaking" || training.step() < kSteps;
    };
    for (long count = 0; goes_on(count); ++count) {
        if (is_armed() && kind != "breaking" && (program.updates < 40 || kind == "saving")) {
            ::usleep(40'000);
        }
        ddlaunch::barrier();
        if (program.updates == kStepOfFault && kind != "breaking" && world.rank == 0 && ::unlink("fault") == 0) {
            if (kind == "saving") {
                std::ofstream("checkpoint") << program.updates << " " << program.weights[0];
            }
            std::raise(SIGKILL);
        }
        program.update(kind == "noisy");
        program.steps_of_process = kind == "timed" ? count : 0;
        training.step_done();
        if (kind == "breaking" && training.step() % kSteps == 0) {
            break;
        }
    }
    training.finish();
    if (world.rank == 0) {
        if (::unlink("fault") == 0) {
            return 1;
        }
        std::printf("result %.12f %ld\n", program.weights[0], program.updates);
    }
}
