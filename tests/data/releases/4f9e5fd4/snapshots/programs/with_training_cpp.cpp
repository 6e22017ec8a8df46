// A training in integers, with a struct, a sampler, a random engine, containers and a sharded matrix.
#include <ddlaunch/sampler.hpp>
#include <ddlaunch/training.hpp>
#include <fstream>
#include <numeric>
#include <random>

#include "toy.h"

struct Totals {
    std::uint64_t samples = 0;
    double scale = 1;
};

int main() {
    constexpr std::uint64_t kRows = 4;
    const auto world = ddlaunch::World::from_environment();
    const std::uint64_t rows = kRows / world.world_size;
    const std::uint64_t first_row = world.rank * rows;
    Totals totals;
    ddlaunch::Sampler sampler(8, 2);
    std::minstd_rand engine(world.rank + 1);
    std::vector<int> drawn;
    std::vector<std::string> texts(2);
    std::vector<std::uint64_t> matrix(2 * rows);
    const std::vector state{
        ddlaunch::replicated("totals", totals), ddlaunch::replicated("sampler", sampler),
        ddlaunch::replicated("texts", texts),   ddlaunch::own("engine", engine),
        ddlaunch::own("drawn", drawn),          ddlaunch::shard("matrix", matrix, {kRows, 2}, {first_row, 0})};
    ddlaunch::Training training(world, "snapshots", state, {"named numbers"});
    for (; training.step() < kSteps; training.step_done()) {
        const std::uint64_t step = training.step() + 1;
        const std::vector<std::uint64_t> batch = sampler.indices(0, 1);
        training.observe("batch", batch);
        stop_if_asked(step);
        sampler.advance();
        totals = {totals.samples + batch[0], 2 * totals.scale};
        drawn.push_back(engine() % 100);
        texts[step % 2] += std::to_string(batch[1]);
        std::ofstream file("steps.txt", std::ios::app);
        file << step << " rank " << world.rank << ": " << totals.samples << ' ' << totals.scale << ' '
             << texts[step % 2] << ' ' << std::accumulate(drawn.begin(), drawn.end(), 0) << '\n';
        for (std::uint64_t row = 0; row < rows; ++row) {
            matrix[2 * row] += first_row + row + batch[0];
            matrix[2 * row + 1] += matrix[2 * row];
            file << step << " row " << first_row + row << ": " << matrix[2 * row + 1] << '\n';
        }
    }
    training.finish();
}
