// Trains a small network on handwritten digits, data-parallel over the ranks that a launcher has started.
//
// Exit codes: 0 done, 1 something broke while training (a file, another rank), 2 bad flags or environment.
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <ddlaunch/sampler.hpp>
#include <ddlaunch/state.hpp>
#include <thread>

#include "options.hpp"
#include "single_file.hpp"
#include "sum.hpp"

namespace digits {
namespace {

// One round of stochastic gradient descent with momentum.
struct Training {
    const Options& options;
    const Dataset& data;
    ddlaunch::Round& round;
    const ddlaunch::World& world = round.world();
    std::chrono::milliseconds timeout{options.timeout_ms};
    Sum sum = make_sum(round, timeout);
    ddlaunch::Sampler sampler{data.training.size(), static_cast<std::uint64_t>(options.batch)};
    Numbers parameters = initial_parameters();
    Numbers momentum = Numbers(kParameters);

    void run() {
        ddlaunch::Checkpoints checkpoints = resume();
        if (world.rank == 0 && epochs_done() > 0) {
            std::printf("going on after epoch %d with %d ranks\n", epochs_done(), world.world_size);
        }
        while (epochs_done() < options.epochs) {
            double loss = 0;
            do {
                loss += step();
            } while (!sampler.advance());
            if (world.rank == 0) {
                report_epoch(loss / static_cast<double>(data.training.size()));
            }
            if (!options.checkpoint.empty()) {
                checkpoints.save(sampler.epoch(), parameters, momentum);
            }
            Numbers barrier(1);
            sum(barrier);  // no node keeps an epoch that rank 0 has not reported
            if (world.source == ddlaunch::WorldSource::kDdlaunch) {
                checkpoints.keep(sampler.epoch(), parameters, momentum);
            }
        }
        round.store().barrier("end " + std::to_string(world.restart_count), world.rank, world.world_size, timeout);
        if (world.rank == 0) {
            report_result();
        }
    }

    ddlaunch::Checkpoints resume() {
        struct stat found {};
        const bool is_file = ::stat(options.checkpoint.c_str(), &found) == 0 && S_ISREG(found.st_mode);
        ddlaunch::Checkpoints checkpoints(round, options.checkpoint + (is_file ? ".d" : ""));
        auto newest = checkpoints.load(timeout);
        if (!newest && is_file && world.rank == 0) {
            checkpoints.save(read_single_file(options.checkpoint, parameters, momentum), parameters, momentum);
        }
        if (newest || (newest = checkpoints.load(timeout))) {
            newest->copy_to(parameters, momentum);
            sampler.seek(newest->step() * data.training.size());
        }
        return checkpoints;
    }

    // Adds up gradients, not their averages, so the ranks' shares may differ in size. Returns the sum of the losses.
    double step() {
        Numbers sums = gradient(sampler.indices(world));
        sum(sums);
        for (std::size_t i = 0; i < kParameters; ++i) {
            momentum[i] = options.momentum * momentum[i] + sums[i] / static_cast<double>(sampler.batch_size());
            parameters[i] -= options.rate * momentum[i];
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(options.step_delay_ms));
        return sums.back();
    }

    // The gradient of these images, followed by their loss.
    [[nodiscard]] Numbers gradient(const std::vector<std::uint64_t>& images) const {
        const auto threads = std::clamp<std::size_t>(images.size(), 1, static_cast<std::size_t>(options.threads));
        std::vector<Numbers> sums(threads, Numbers(kParameters + 1));
        const auto work = [&](std::size_t thread) {
            for (std::size_t i = thread; i < images.size(); i += threads) {
                sums[thread].back() += add_gradient(parameters, data.training[images[i]], sums[thread]).loss;
            }
        };
        std::vector<std::thread> others;
        for (std::size_t thread = 1; thread < threads; ++thread) {
            others.emplace_back(work, thread);
        }
        work(0);
        for (std::size_t thread = 1; thread < threads; ++thread) {
            others[thread - 1].join();
            std::transform(sums[0].begin(), sums[0].end(), sums[thread].begin(), sums[0].begin(), std::plus<>());
        }
        return sums[0];
    }

    [[nodiscard]] int epochs_done() const {
        return static_cast<int>(sampler.epoch());
    }

    void report_epoch(double loss) const {
        std::printf("epoch %d/%d loss=%.6f\n", epochs_done(), options.epochs, loss);
        std::fflush(stdout);
        if (options.loss_log.empty()) {
            return;
        }
        std::FILE* log = std::fopen(options.loss_log.c_str(), "a");
        if (log == nullptr || std::fprintf(log, "{\"epoch\": %d, \"loss\": %.12f}\n", epochs_done(), loss) < 0 ||
            std::fclose(log) != 0) {
            throw std::runtime_error("loss log " + options.loss_log + ": cannot be written");
        }
    }

    void report_result() const {
        double right = 0;
        double loss = 0;
        for (const Image& image : data.held_out) {
            const Outcome outcome = judge(parameters, image);
            right += outcome.right ? 1 : 0;
            loss += outcome.loss;
        }
        const auto count = static_cast<double>(data.held_out.size());
        std::printf("accuracy=%.4f loss=%.9f ranks=%d\n", right / count, loss / count, world.world_size);
    }
};

}  // namespace
}  // namespace digits

int main(int argc, char** argv) {
    ddlaunch::World world;
    try {
        const auto options = digits::parse_options(argc, argv);
        if (options.help) {
            std::fputs(digits::usage().c_str(), stdout);
            return 0;
        }
        world = ddlaunch::World::from_environment();
        const auto data = digits::load_dataset(options.data);
        ddlaunch::run_elastic([&](ddlaunch::Round& round) {
            world = round.world();
            digits::Training{options, data, round}.run();
        });
    } catch (const std::invalid_argument& error) {
        std::fprintf(stderr, "digits: %s\n", error.what());
        return 2;
    } catch (const std::exception& error) {
        std::fprintf(stderr, "digits: rank %d of %d: %s\n", world.rank, world.world_size, error.what());
        return 1;
    }
}
