// many_trainings COUNT named|unnamed shared|separate: runs so many Trainings, in one directory or in one each.
//
// The first round is killed before the last but one. Rank 0 prints "ROUND INDEX FIRST_STEP RESULT" for each training.
#include <csignal>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
#include <iostream>

int main(int argc, char** argv) try {
    const std::vector<std::string> args(argv + 1, argv + argc);
    const int count = std::stoi(args.at(0));
    const auto world = ddlaunch::World::from_environment();
    for (int index = 0; index < count; ++index) {
        if (world.restart_count == 0 && index == count - 2) {
            ddlaunch::barrier();
            std::raise(SIGKILL);
        }
        ddlaunch::TrainingOptions options;
        options.identity = args.at(1) == "named" ? std::to_string(index) : "";
        const std::string directory = args.at(2) == "shared" ? "snapshots" : "snapshots/" + std::to_string(index);
        int weight = 10 * index;
        ddlaunch::Training training(world, directory, {ddlaunch::replicated("weight", weight)}, options);
        const std::uint64_t first_step = training.step();
        while (training.step() < 3) {
            ++weight;
            training.step_done();
        }
        training.finish();
        if (world.rank == 0) {
            std::cout << world.restart_count << ' ' << index << ' ' << first_step << ' ' << weight << '\n'
                      << std::flush;
        }
    }
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
