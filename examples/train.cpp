// Fits y = 3x + 2 on any number of ranks, and goes on when one of them dies. It needs no GPU.
//
//   ddlaunch --nproc-per-node=4 --max-restarts=3 ./train
#include <gloo/allreduce.h>
#include <gloo/math.h>

#include <array>
#include <cstdio>
#include <ddlaunch/gloo.hpp>
#include <ddlaunch/sampler.hpp>
#include <ddlaunch/training.hpp>
#include <thread>

using Weights = std::array<double, 2>;

void sum_over_ranks(const std::shared_ptr<gloo::Context>& context, Weights& values) {
    gloo::AllreduceOptions sum(context);
    sum.setOutput(values.data(), values.size());
    sum.setReduceFunction([](auto... arrays) { gloo::sum<double>(arrays...); });
    gloo::allreduce(sum);  // throws when a rank is lost
}

// Called again, in the same process, whenever a rank is lost or added.
void train(ddlaunch::Round& round) {
    const ddlaunch::World& world = round.world();
    const auto context = ddlaunch::gloo::make_context(round);
    ddlaunch::Sampler sampler(1000, 50);  // samples, and the batch size of all ranks together
    Weights weights{};

    const std::vector state{ddlaunch::replicated("weights", weights), ddlaunch::replicated("sampler", sampler)};
    ddlaunch::Training training(round, "snapshots", state);  // loads the newest snapshot
    for (; sampler.epoch() < 10; training.step_done()) {
        Weights gradient{};
        const auto batch = sampler.indices(world);
        training.observe("batch", batch);  // helps to explain a resume that differs
        for (const auto sample : batch) {
            const double x = static_cast<double>(sample) / 500 - 1;
            const double error = weights[0] * x + weights[1] - (3 * x + 2);
            gradient[0] += error * x;
            gradient[1] += error;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(20));  // time for you to kill a worker
        sum_over_ranks(context, gradient);
        for (std::size_t i = 0; i < weights.size(); ++i) {
            weights[i] -= 0.2 * gradient[i] / static_cast<double>(sampler.batch_size());
        }
        if (sampler.advance() && world.rank == 0) {  // an epoch has ended
            std::printf("epoch %lu: y = %.4f x + %.4f\n", sampler.epoch(), weights[0], weights[1]);
            std::fflush(stdout);
        }
    }
    training.finish();
    // Wait for all ranks, so that none closes its connections while another still reads the last sum.
    round.store().barrier("done", world.rank, world.world_size);
}

int main() {
    ddlaunch::run_elastic(train);
}
