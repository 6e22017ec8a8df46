// Fits a linear model with libtorch, data-parallel. When a rank dies, the others keep their processes and weights.
//
//   ddlaunch --nproc-per-node=4 --max-restarts=3 ./train [gloo|nccl] [steps]
//
// docs/library/cpp.md shows how to compile it.
#include <cstdio>
#include <ddlaunch/c10d.hpp>
#include <string>
#include <vector>

namespace {

constexpr int kSamples = 256;
constexpr int kFeatures = 16;

struct Model {
    at::Tensor weights = at::zeros({kFeatures});
    at::Tensor steps = at::zeros({1}, at::kLong);
};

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

// Into a copy, because a collective that fails leaves its tensor half written.
at::Tensor broadcast(c10d::Backend& group, const at::Tensor& tensor, int source) {
    std::vector<at::Tensor> copy{tensor.clone()};
    c10d::BroadcastOptions options;
    options.rootRank = source;
    group.broadcast(copy, options)->wait();
    return copy[0];
}

// NCCL's wait() does not block the host, and an aborted collective ends with garbage. So wait for the device, and only
// then ask whether the round is whole.
void commit(ddlaunch::Round& round, Model& model, const Model& next) {
    static_cast<void>(next.steps.item());
    round.check();
    model = next;
}

void train(ddlaunch::Round& round, Model& model, const std::string& backend, int steps) {
    const ddlaunch::World& world = round.world();
    const auto group = make_group(round, backend);
    const at::Device device = group->getBoundDeviceId().value_or(at::kCPU);
    const int source = std::max(world.state_source, 0);
    commit(round, model,
           {broadcast(*group, model.weights.to(device), source), broadcast(*group, model.steps.to(device), source)});
    std::printf("rank %d of %d starts at step %d\n", world.rank, world.world_size, model.steps.item<int>());
    std::fflush(stdout);

    at::manual_seed(0);
    const auto inputs = at::randn({kSamples, kFeatures}).slice(0, world.rank, kSamples, world.world_size).to(device);
    const auto truth = at::randn({kFeatures}).to(device);
    while (model.steps.item<int>() < steps) {
        const auto weights = model.weights.detach().requires_grad_();
        (inputs.mv(weights) - inputs.mv(truth)).square().sum().backward();
        std::vector<at::Tensor> gradient{weights.grad()};
        group->allreduce(gradient)->wait();
        commit(round, model, {model.weights - gradient[0] * (0.005 / kSamples), model.steps + 1});
    }
    round.store().barrier("done", world.rank, world.world_size);
    group->shutdown();
    std::printf("rank %d: error %.5f after %d steps\n", world.rank, (model.weights - truth).norm().item<double>(),
                steps);
}

}  // namespace

// Exceptions are not caught, so that ddlaunch's report shows where they were thrown.
int main(int argc, char** argv) {
    const std::string backend = argc > 1 ? argv[1] : "gloo";
    const int steps = argc > 2 ? std::stoi(argv[2]) : 500;
    Model model;  // survives restarts
    ddlaunch::run_elastic([&](ddlaunch::Round& round) { train(round, model, backend, steps); });
    return 0;
}
