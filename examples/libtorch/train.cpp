// Fits a linear model with libtorch, data-parallel. When a rank dies, the others keep their processes, and all go on
// from the newest snapshot.
//
//   ddlaunch --nproc-per-node=4 --max-restarts=3 ./train [gloo|nccl] [steps]
//
// docs/guide/cpp.md#libtorch shows how to build it.
#include <torch/nn/modules/linear.h>
#include <torch/optim/sgd.h>

#include <cstdio>
#include <ddlaunch/c10d.hpp>
#include <ddlaunch/libtorch.hpp>
#include <string>
#include <vector>

namespace {

constexpr int kSamples = 256;
constexpr int kFeatures = 16;

c10::intrusive_ptr<c10d::Backend> make_group(ddlaunch::Round& round, const std::string& backend) {
#ifdef USE_C10D_NCCL
    if (backend == "nccl") {
        return ddlaunch::libtorch::make_nccl_group(round);
    }
#endif
    if (backend != "gloo") {
        throw std::invalid_argument("this build has no backend " + backend);
    }
    return ddlaunch::libtorch::make_gloo_group(round);
}

// Called again, in the same process, whenever a rank is lost or added.
void train(ddlaunch::Round& round, const std::string& backend, std::uint64_t steps) {
    const ddlaunch::World& world = round.world();
    const auto group = make_group(round, backend);
    const at::Device device = group->getBoundDeviceId().value_or(at::kCPU);

    at::manual_seed(0);  // all ranks make the same data and the same initial weights
    const auto inputs = at::randn({kSamples, kFeatures}).slice(0, world.rank, kSamples, world.world_size).to(device);
    const auto truth = at::randn({1, kFeatures}).to(device);
    torch::nn::Linear model(torch::nn::LinearOptions(kFeatures, 1).bias(false));
    model->to(device);
    torch::optim::SGD optimizer(model->parameters(), torch::optim::SGDOptions(0.0005).momentum(0.9));

    const std::vector state{ddlaunch::replicated("model", model), ddlaunch::replicated("optimizer", optimizer)};
    ddlaunch::Training training(round, "snapshots", state);  // loads the newest snapshot
    std::printf("rank %d of %d starts at step %lu\n", world.rank, world.world_size, training.step());
    std::fflush(stdout);
    for (; training.step() < steps; training.step_done()) {
        training.observe("batch", inputs);  // helps to explain a resume that differs
        optimizer.zero_grad();
        ((model(inputs) - inputs.mm(truth.t())).square().sum() / kSamples).backward();
        std::vector<at::Tensor> gradient{model->weight.grad()};
        group->allreduce(gradient)->wait();
        // NCCL's wait() does not block the host, and an aborted collective ends with garbage. So wait for the device,
        // and check the round before the update.
        static_cast<void>(gradient[0].sum().item());
        round.check();
        optimizer.step();
    }
    training.finish();
    round.store().barrier("done", world.rank, world.world_size);
    group->shutdown();
    const double error = (model->weight - truth).norm().item<double>();
    std::printf("rank %d: error %.5f after %lu steps\n", world.rank, error, steps);
}

}  // namespace

// Exceptions are not caught, so that ddlaunch's report shows where they were thrown.
int main(int argc, char** argv) {
    const std::string backend = argc > 1 ? argv[1] : "gloo";
    const std::uint64_t steps = argc > 2 ? std::stoull(argv[2]) : 500;
    ddlaunch::run_elastic([&](ddlaunch::Round& round) { train(round, backend, steps); });
    return 0;
}
