// A training for test_restart_command.py. It prints what it does, and its arguments select from these:
//
//   elastic   runs under run_elastic
//   forgets   does not name a part of its state
//   saves     also asks when to write its own checkpoint
//   short     finishes two steps after a resume
#include <unistd.h>

#include <cstdio>
#include <set>
#include <string>
#include <thread>

#include <ddlaunch/checkpoint.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/training.hpp>

namespace {

void say(const char* what, std::uint64_t step) {
    std::printf("%d %s %s\n", ::getpid(), what, std::to_string(step).c_str());
    std::fflush(stdout);
}

template <class Place>
void train(Place& place, const std::set<std::string>& modes) {
    std::vector<double> weights(8);
    double momentum = 0;
    std::vector state{ddlaunch::replicated("weights", weights)};
    if (!modes.contains("forgets")) {
        state.push_back(ddlaunch::replicated("momentum", momentum));
    }
    ddlaunch::Training training(place, "snapshots", state);
    say("begins", training.step());
    const std::uint64_t end = training.resumed() && modes.contains("short") ? training.step() + 2 : UINT64_MAX;
    for (; training.step() < end; training.step_done()) {
        if (modes.contains("saves") && ddlaunch::checkpoint_requested(training.step())) {
            say("saves", training.step());
        }
        training.observe("momentum", ++momentum);
        for (double& weight : weights) {
            weight += momentum;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
        say("made", training.step() + 1);
    }
    training.finish();
}

}  // namespace

int main(int argc, char** argv) {
    const std::set<std::string> modes(argv + 1, argv + argc);
    if (modes.contains("elastic")) {
        ddlaunch::run_elastic([&modes](ddlaunch::Round& round) { train(round, modes); });
    } else {
        const auto world = ddlaunch::World::from_environment();
        train(world, modes);
    }
}
