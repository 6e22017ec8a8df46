// state_probe plain|elastic DIRECTORY BYTES ACTION...: loads a state of that size, checks it, and then acts.
//
//   save          makes the state of the next step, and saves it
//   once          skips the following saves if a state was loaded
//   churn         saves one step after the other until the round ends
//   wait          until the round ends
//
// Each line of output is: event, generation, rank, pid, step, CLOCK_MONOTONIC at its start and its end in ns.
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <ddlaunch/state.hpp>
#include <thread>

namespace {

using Words = std::vector<std::uint64_t>;

long long now() {
    return std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count();
}

void say(const char* event, const ddlaunch::World& world, unsigned long long step, long long start, long long end) {
    std::printf("%s %d %d %d %llu %lld %lld\n", event, static_cast<int>(world.generation), world.rank, ::getpid(), step,
                start, end);
    std::fflush(stdout);
}

std::uint64_t restore(ddlaunch::Checkpoints& checkpoints, const ddlaunch::World& world, Words& state) {
    const long long start = now();
    say("entered", world, 0, start, start);
    std::uint64_t step = 0;
    const char* source = "nothing";
    if (const auto newest = checkpoints.load()) {
        newest->copy_to(state);
        step = newest->step();
        source = "disk";
    }
    const long long end = now();
    for (std::size_t i = 0; step > 0 && i < state.size(); ++i) {
        source = state[i] == step * (i + 1) ? source : "garbage";
    }
    say(source, world, step, start, end);
    return step;
}

void act(ddlaunch::Checkpoints checkpoints, const ddlaunch::World& world, const ddlaunch::Round* round, Words& state,
         char** actions) {
    std::uint64_t step = restore(checkpoints, world, state);
    const auto save = [&] {
        ++step;
        for (std::size_t i = 0; i < state.size(); ++i) {
            state[i] = step * (i + 1);
        }
        const long long start = now();
        checkpoints.save(step, state);
        say("save", world, step, start, now());
    };
    for (bool skip = false; *actions != nullptr; ++actions) {
        const std::string action = *actions;
        if (action == "once") {
            skip = step > 0;
        } else if (action == "wait" || action == "churn") {
            say("ready", world, step, now(), now());
            while (round == nullptr || !round->broken()) {
                action == "churn" ? save() : std::this_thread::sleep_for(std::chrono::milliseconds(5));
            }
        } else if (!skip) {
            save();
        }
    }
}

}  // namespace

int main(int /*argc*/, char** argv) try {
    Words state(std::stoull(argv[3]) / sizeof(std::uint64_t));
    if (std::string_view(argv[1]) == "elastic") {
        ddlaunch::run_elastic([&](ddlaunch::Round& round) {
            act({round, argv[2]}, round.world(), &round, state, argv + 4);
        });
    } else {
        const auto world = ddlaunch::World::from_environment();
        act({world, argv[2]}, world, nullptr, state, argv + 4);
    }
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
