// A worker for test_libtorch.py. libtorch's headers are slow to compile, so it contains the example as well.
//
//   gloo|nccl [STEPS]  the example
//   dying N            the example's training; in each of N rounds a rank dies after 100 more steps
//   source N           the same with a training that broadcasts from World::state_source and has no snapshots
//   faults SIGNAL N    in each of N rounds a rank raises SIGNAL, by turns while it connects and in a large all-reduce
//   nccl-survivor      two NCCL groups that nobody shuts down; rank 0 dies in the first round (on simulated GPUs)
//   nccl-timeout       rank 1 never joins the second all-reduce, which libtorch's watchdog then aborts
//   plain gloo|nccl    an all-reduce without run_elastic
//   wrong-shape        libtorch throws under run_elastic
//   groups MS          a timeout of MS milliseconds, groups by colour, and the store adapter
#include <ATen/record_function.h>
#include <dlfcn.h>

#include <ddlaunch/c10d.hpp>
#include <ddlaunch/progress.hpp>

#define main example_main
#include "../../examples/libtorch/train.cpp"
#undef main

namespace {

using namespace std::chrono_literals;
using namespace ddlaunch;  // must leave c10d:: unambiguous

bool is_victim(const World& world, int faults) {
    return world.restart_count < faults && world.rank == world.restart_count % world.world_size;
}

struct Model {
    at::Tensor weights = at::zeros({kFeatures});
    at::Tensor steps = at::zeros({1}, at::kLong);
};

// Broadcasts into a copy, because a collective that fails leaves its tensor half written.
at::Tensor broadcast(c10d::Backend& group, const at::Tensor& tensor, int source) {
    std::vector<at::Tensor> copy{tensor.clone()};
    c10d::BroadcastOptions options;
    options.rootRank = source;
    group.broadcast(copy, options)->wait();
    return copy[0];
}

void commit(Round& round, Model& model, const Model& next) {
    round.check();
    model = next;
}

// The survivors keep the model, and all take it from World::state_source.
void train_from_source(Round& round, Model& model, int steps) {
    const World& world = round.world();
    const auto group = libtorch::make_gloo_group(round);
    const int source = std::max(world.state_source, 0);
    commit(round, model, {broadcast(*group, model.weights, source), broadcast(*group, model.steps, source)});
    std::printf("rank %d of %d starts at step %d\n", world.rank, world.world_size, model.steps.item<int>());
    std::fflush(stdout);

    at::manual_seed(0);
    const auto inputs = at::randn({kSamples, kFeatures}).slice(0, world.rank, kSamples, world.world_size);
    const auto truth = at::randn({kFeatures});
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

// If this rank is the round's victim, delays each of its steps by `pause`, and kills it after 100 steps.
void arm_victim(const World& world, int deaths, std::chrono::milliseconds pause) {
    static std::chrono::milliseconds step_pause;  // a callback cannot capture
    step_pause = pause;
    if (is_victim(world, deaths)) {
        at::addThreadLocalCallback(
            at::RecordFunctionCallback([](const at::RecordFunction& operation) -> std::unique_ptr<at::ObserverContext> {
                static int steps = 0;
                if (std::string_view(operation.name()) == "aten::square") {  // once in each step
                    std::this_thread::sleep_for(step_pause);
                    if (++steps > 100) {
                        std::raise(SIGKILL);
                    }
                }
                return nullptr;
            }));
    }
}

int sum(c10d::Backend& group, int value, std::int64_t count = 1) {
    std::vector<at::Tensor> tensors{at::full({count}, value, at::kInt)};
    group.allreduce(tensors)->wait();
    return tensors[0][0].item<int>();
}

void faults(Round& round, int signal, int count) {
    const int turn = round.world().restart_count;
    const auto fail_after = [&](std::chrono::microseconds delay) {
        if (is_victim(round.world(), count)) {
            std::thread([delay, signal] {
                std::this_thread::sleep_for(delay);
                expect_heartbeats(300ms);  // by which the agent notices a stopped process
                std::raise(signal);
            }).detach();
        }
    };
    round.store().barrier("here", round.world().world_size);
    if (turn % 2 == 1) {
        fail_after(turn * 700us % 8ms);
    }
    const auto group = libtorch::make_gloo_group(round);
    if (turn % 2 == 0) {
        fail_after(100ms + turn * 7ms % 50ms);
    }
    while (round.world().restart_count < count) {
        sum(*group, 1, 4'000'000);
    }
    std::printf("sum %d\n", sum(*group, 1));
    round.store().barrier("done", round.world().world_size);
}

void groups(Round& round, std::chrono::milliseconds timeout) {
    const int rank = round.world().rank;
    libtorch::Options options;
    options.timeout = timeout;
    round.store().barrier("here", round.world().world_size);
    try {
        static_cast<void>(rank == 1 || libtorch::make_gloo_group(round, options));
    } catch (const StoreError& error) {
        std::puts(error.what());
    }
    round.store().barrier("tried", round.world().world_size);
    options.timeout = 60s;
    options.colouring.own = Colour{rank == 0 ? Colour::kNoColour : 0, 0};
    const auto group = libtorch::make_gloo_group(round, options);
    std::printf("rank %d: sum %d\n", rank, group ? sum(*group, rank) : -1);

    const auto store = libtorch::StoreAdapter(round.store().prefixed(std::to_string(rank)), 0ms).clone();
    store->set("key", "1");
    store->append("key", {'2'});
    TORCH_CHECK(store->add("key", 1) == 13 && store->compareSet("key", "13", "x") == "x");
    TORCH_CHECK(store->get_to_str("key") == "x" && store->getNumKeys() > 0);
    TORCH_CHECK(store->deleteKey("key") && !store->check({"key"}));
    round.store().barrier("done", round.world().world_size);
}

void nccl_survivor(Round& round) {
    const World& world = round.world();
    const auto tensor = libtorch::make_nccl_group(round);
    const auto data = libtorch::make_nccl_group(round);
    std::vector<at::Tensor> numbers{at::ones({4}).to(*data->getBoundDeviceId())};
    const auto sums = [&] {
        tensor->allreduce(numbers)->wait();
        data->allreduce(numbers)->wait();
        const float sum = numbers[0].cpu()[0].item<float>();
        round.check();
        return static_cast<int>(sum);
    };
    const int sum = sums();
    round.store().barrier("connected", world.rank, world.world_size);
    if (is_victim(world, 1)) {
        std::raise(SIGKILL);
    }
    if (world.restart_count == 0) {
        sums();
    }
    const auto contexts = reinterpret_cast<int (*)()>(::dlsym(RTLD_DEFAULT, "simulated_gpu_contexts"));
    std::printf("rank %d: sum %d, state of %d, contexts %d\n", world.rank, sum, world.state_source, contexts());
}

void nccl_timeout(Round& round) {
    const auto group = libtorch::make_nccl_group(round);
    std::vector<at::Tensor> numbers{at::ones({1}).to(*group->getBoundDeviceId())};
    c10d::AllreduceOptions options;
    for (int step = 0; step < 2; ++step, options.timeout = 1s) {
        if (step == 1 && round.world().rank == 1) {
            round.store().wait({"never"});
        }
        group->allreduce(numbers, options)->wait();
        const float sum = numbers[0].cpu().item<float>();
        round.check();
        std::printf("sum %g\n", static_cast<double>(sum));
        std::fflush(stdout);
    }
}

void plain(const std::string& backend) {
    const World world = World::from_environment();
    c10::intrusive_ptr<c10d::Backend> group;
    if (backend == "nccl") {
        group = libtorch::make_nccl_group(world);
    } else {
        group = libtorch::make_gloo_group(world);
    }
    std::vector<at::Tensor> numbers{at::ones({1}).to(group->getBoundDeviceId().value_or(at::kCPU))};
    group->allreduce(numbers)->wait();
    std::printf("sum %d\n", numbers[0].cpu().item<int>());
    group->shutdown();
}

void wrong_shape(Round& round) {
    const auto group = libtorch::make_gloo_group(round);
    const at::Tensor product = at::ones({2, 3}).mm(at::ones({round.world().rank == 1 ? 4 : 3, 2}));
    sum(*group, product.sum().item<int>());
}

}  // namespace

int main(int argc, char** argv) {
    const std::vector<std::string> words(argv + 1, argv + argc);
    if (words.at(0) == "dying") {
        run_elastic([&](Round& round) {
            // The pause puts the kill after the round's first snapshot, which is taken after a second.
            arm_victim(round.world(), std::stoi(words.at(1)), 30ms);
            train(round, "gloo", 500);
        });
    } else if (words[0] == "source") {
        Model model;
        run_elastic([&](Round& round) {
            arm_victim(round.world(), std::stoi(words.at(1)), 0ms);
            train_from_source(round, model, 500);
        });
    } else if (words[0] == "faults") {
        enable_stack_dumps(SIGUSR2);
        run_elastic([&](Round& round) { faults(round, std::stoi(words.at(1)), std::stoi(words.at(2))); });
    } else if (words[0] == "nccl-survivor") {
        run_elastic(nccl_survivor);
    } else if (words[0] == "nccl-timeout") {
        run_elastic(nccl_timeout);
    } else if (words[0] == "plain") {
        plain(words.at(1));
    } else if (words[0] == "wrong-shape") {
        run_elastic(wrong_shape);
    } else if (words[0] == "groups") {
        run_elastic([&](Round& round) { groups(round, std::chrono::milliseconds(std::stoi(words.at(1)))); });
    } else {
        return example_main(argc, argv);
    }
}
