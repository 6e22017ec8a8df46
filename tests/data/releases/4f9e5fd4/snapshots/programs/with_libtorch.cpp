// A training with libtorch's module, optimiser, scheduler and generator. As in toy.py, every result is exact.
#include <torch/optim/schedulers/step_lr.h>
#include <torch/optim/sgd.h>

#include <ddlaunch/libtorch.hpp>
#include <fstream>
#include <iomanip>

#include "toy.h"

int main() {
    const auto world = ddlaunch::World::from_environment();
    at::manual_seed(1);
    torch::nn::Module model;
    const at::Tensor weight = model.register_parameter("weight", at::zeros({2}, at::kDouble));
    at::Tensor seen = model.register_buffer("seen", at::zeros({}, at::kDouble));
    torch::optim::SGD optimizer(model.parameters(), torch::optim::SGDOptions(0.5).momentum(0.5));
    torch::optim::StepLR scheduler(optimizer, 4, 0.5);
    const std::vector state{ddlaunch::replicated("model", model), ddlaunch::replicated("optimizer", optimizer),
                            ddlaunch::replicated("scheduler", scheduler),
                            ddlaunch::own("random", at::globalContext().defaultGenerator(at::kCPU))};
    ddlaunch::Training training(world, "snapshots", state, {"libtorch toy"});
    for (; training.step() < kSteps; training.step_done()) {
        const std::uint64_t step = training.step() + 1;
        const at::Tensor inputs = at::randint(16, {2}, at::kDouble);
        training.observe("inputs", inputs);
        stop_if_asked(step);
        seen += inputs.sum() + world.rank;
        optimizer.zero_grad();
        (weight * inputs).sum().backward();
        optimizer.step();
        scheduler.step();
        std::ofstream("steps.txt", std::ios::app)
            << std::setprecision(17) << step << " rank " << world.rank << ": " << weight[0].item<double>() << ' '
            << weight[1].item<double>() << ' ' << seen.item<double>() << '\n';
    }
    training.finish();
}
