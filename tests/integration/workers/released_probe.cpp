// A training in integers, which test_released_binaries.py links with the library of each release since 0.3.0.
//
//   released_probe snapshots|training|stages|checkpoints|lost-checkpoint
//
// It prints "start STEP SOURCE", then "step STEP" after each step, and at last "result REPLICATED OWN".
// Without the variable LAST_STEP, it trains slowly until it is stopped.
#include <ddlaunch/version.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/checkpoint.hpp>
#include <ddlaunch/snapshots.hpp>
#include <filesystem>
#include <string>
#include <thread>

#if DDLAUNCH_VERSION_MAJOR > 0 || DDLAUNCH_VERSION_MINOR >= 4
#define PROBE_HAS_TRAINING
#include <ddlaunch/training.hpp>
#endif

namespace {

struct Model {
    std::uint64_t replicated = 1;
    std::uint64_t own = 0;
};

bool is_over(std::uint64_t step) {
    const char* last = std::getenv("LAST_STEP");
    return last != nullptr && step >= std::stoull(last);
}

void train(const ddlaunch::World& world, Model& model, std::uint64_t step) {
    static ddlaunch::Store store = world.connect_store();
    if (std::getenv("LAST_STEP") == nullptr) {
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
    }
    store.barrier("step", world.rank, world.world_size);
    model.replicated = 3 * model.replicated + step;
    model.own = 5 * model.own + model.replicated + static_cast<std::uint64_t>(world.rank);
    std::printf("step %lu\n", step + 1);
}

// Copies a snapshot or a checkpoint into `state`, if there is one, and returns its step.
template <class Found, class State>
std::uint64_t load(const std::optional<Found>& found, State& state) {
    if (!found) {
        std::puts("start 0 nothing");
        return 0;
    }
    found->copy_to(state);
    std::printf("start %lu %s\n", found->step(), found->from_memory() ? "memory" : "disk");
    return found->step();
}

void with_snapshots(const ddlaunch::World& world, Model& model) {
    ddlaunch::Snapshots snapshots(world, "state0");
    for (std::uint64_t step = load(snapshots.resume(), model); !is_over(step); ++step) {
        if (snapshots.due(step)) {
            snapshots.take(step, model);
        }
        train(world, model, step);
    }
    snapshots.finish();
}

#ifdef PROBE_HAS_TRAINING
// Each restart names another directory, so the library finds its training only through the agents' notes.
void with_training(const ddlaunch::World& world, Model& model) {
    const std::vector state{ddlaunch::replicated("replicated", model.replicated), ddlaunch::own("own", model.own)};
    ddlaunch::Training training(world, "state" + std::to_string(world.restart_count), state);
    std::printf("start %lu unknown\n", training.step());
    for (; !is_over(training.step()); training.step_done()) {
        training.observe("own", model.own);
        train(world, model, training.step());
    }
    training.finish();
}

// Both stages have one directory. The first has three steps.
void with_stages(const ddlaunch::World& world, Model& model) {
    const std::vector state{ddlaunch::replicated("replicated", model.replicated), ddlaunch::own("own", model.own)};
    for (const bool is_first : {true, false}) {
        ddlaunch::Training training(world, "state0", state);
        std::printf("start %lu unknown\n", training.step());
        for (; is_first ? training.step() < 3 : !is_over(training.step()); training.step_done()) {
            train(world, model, training.step());
        }
        training.finish();
    }
}
#endif

void with_checkpoints(const ddlaunch::World& world, Model& model) {
    ddlaunch::Checkpoints checkpoints(world, "state0");
    for (std::uint64_t step = load(checkpoints.load(), model.replicated); !is_over(step); ++step) {
        if (ddlaunch::checkpoint_requested(step)) {
            checkpoints.save(step, model.replicated);
        }
        checkpoints.keep(step, model.replicated);
        train(world, model, step);
    }
    model.own = 0;  // Checkpoints keep only what is equal on all ranks
}

// The first round saves, removes the file and fails. The second prints why it cannot load.
int lose_checkpoint(const ddlaunch::World& world, Model& model) try {
    ddlaunch::Checkpoints checkpoints(world, "state0");
    load(checkpoints.load(), model);
    checkpoints.save(17, model);
    std::filesystem::remove_all("state0");
    return 3;
} catch (const ddlaunch::CheckpointError& error) {
    std::puts(error.what());
    return 0;
}

}  // namespace

int main(int argc, char** argv) {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    const std::string way = argc > 1 ? argv[1] : "";
    const auto world = ddlaunch::World::from_environment();
    Model model;
    if (way == "lost-checkpoint") {
        return lose_checkpoint(world, model);
    }
    if (way == "snapshots") {
        with_snapshots(world, model);
    } else if (way == "checkpoints") {
        with_checkpoints(world, model);
#ifdef PROBE_HAS_TRAINING
    } else if (way == "training") {
        with_training(world, model);
    } else if (way == "stages") {
        with_stages(world, model);
#endif
    } else {
        return 2;
    }
    std::printf("result %lu %lu\n", model.replicated, model.own);
}
