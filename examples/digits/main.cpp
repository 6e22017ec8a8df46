// Trains a small network on handwritten digits, data-parallel over the ranks that a launcher has started.
//
// train() names its state for ddlaunch::Training. After a fault it goes on from a snapshot, at any number of ranks.
//
// Exit codes: 0 done, 1 something broke while training (a file, another rank), 2 bad flags or environment.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/sampler.hpp>
#include <ddlaunch/training.hpp>
#include <thread>

#include "options.hpp"
#include "own_checkpoints.hpp"
#include "report.hpp"
#include "sum.hpp"

namespace digits {
namespace {

// The gradient of these images, followed by their loss. Both are sums, so the ranks' shares may differ in size.
Numbers gradient_of(const std::vector<std::uint64_t>& batch, const Numbers& parameters, const Dataset& data,
                    int max_threads) {
    const auto threads = std::clamp<std::size_t>(batch.size(), 1, static_cast<std::size_t>(max_threads));
    std::vector<Numbers> sums(threads, Numbers(kParameters + 1));
    const auto work = [&](std::size_t thread) {
        for (std::size_t i = thread; i < batch.size(); i += threads) {
            sums[thread].back() += add_gradient(parameters, data.training[batch[i]], sums[thread]).loss;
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

// Stochastic gradient descent with momentum. `gradient` is a sum, and `images` is the number of its terms.
void update(Numbers& parameters, Numbers& momentum, const Numbers& gradient, std::uint64_t images,
            const Options& options) {
    for (std::size_t i = 0; i < kParameters; ++i) {
        momentum[i] = options.momentum * momentum[i] + gradient[i] / static_cast<double>(images);
        parameters[i] -= options.rate * momentum[i];
    }
}

// A real training uses a permanent directory, so that a later launch can resume. Without --checkpoint, this example
// should leave no files behind. It then uses the folder of the workers' error files, which ddlaunch removes at the end
// of the job.
std::string snapshot_directory(const OwnCheckpoints& checkpoints) {
    if (!checkpoints.directory().empty()) {
        return checkpoints.directory() + "/snapshots";
    }
    const char* const variable = std::getenv("TORCHELASTIC_ERROR_FILE");
    const std::string error_file = variable != nullptr ? variable : "";
    return error_file.substr(0, error_file.rfind('/') + 1) + "digits-snapshots";
}

// Runs once in each round: at the start, and again after a worker was lost or the job has changed its size.
void train(ddlaunch::Round& round, const Options& options, const Dataset& data) {
    const ddlaunch::World& world = round.world();
    const std::chrono::milliseconds timeout(options.timeout_ms);
    const Sum sum = make_sum(round, timeout);
    const Report report(options, world);
    const std::uint64_t images = data.training.size();
    const auto batch_size = static_cast<std::uint64_t>(options.batch);
    const std::uint64_t steps_in_epoch = (images + batch_size - 1) / batch_size;

    // 1. Initialise everything that the loop changes.
    Numbers parameters = initial_parameters();
    Numbers momentum(kParameters);
    ddlaunch::Sampler sampler(images, batch_size);
    double epoch_loss = 0;

    // 2. Load the program's own checkpoint, if it has one.
    OwnCheckpoints checkpoints(round, options.checkpoint);
    const std::uint64_t saved_epochs = checkpoints.load(parameters, momentum, timeout);
    sampler.seek(saved_epochs * images);

    // 3. Name the state. Training loads the newest snapshot into it, unless that is older than the checkpoint.
    const std::vector state{ddlaunch::replicated("parameters", parameters), ddlaunch::replicated("momentum", momentum),
                            ddlaunch::replicated("sampler", sampler), ddlaunch::replicated("epoch_loss", epoch_loss)};
    ddlaunch::TrainingOptions training_options;
    training_options.first_step = saved_epochs * steps_in_epoch;
    training_options.timeout = timeout;
    ddlaunch::Training training(round, snapshot_directory(checkpoints), state, training_options);
    if (training.step() > 0) {
        report.resume(training.step(), sampler.epoch());
    }

    // 4. End each step with step_done(), which takes a snapshot when one is due.
    for (; training.step() < static_cast<std::uint64_t>(options.epochs) * steps_in_epoch; training.step_done()) {
        const std::vector<std::uint64_t> batch = sampler.indices(world);
        Numbers gradient = gradient_of(batch, parameters, data, options.threads);
        // A resume repeats some steps and compares these two, which reveals state that was not named.
        training.observe("batch", batch);
        training.observe("gradient", gradient);

        sum(gradient);
        update(parameters, momentum, gradient, sampler.batch_size(), options);
        epoch_loss += gradient.back();
        std::this_thread::sleep_for(std::chrono::milliseconds(options.step_delay_ms));
        if (sampler.advance()) {
            report.epoch(sampler.epoch(), epoch_loss / static_cast<double>(images));
            checkpoints.save(sampler.epoch(), parameters, momentum);
            epoch_loss = 0;
        }
    }

    // 5. Say that the training is over. If the job then succeeds, ddlaunch removes the snapshots.
    training.finish();

    // Wait for all ranks, so that none closes its connections while another still reads the last sum.
    round.store().barrier("end " + std::to_string(world.restart_count), world.rank, world.world_size, timeout);
    report.result(parameters, data.held_out);
}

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
            digits::train(round, options, data);
        });
    } catch (const std::invalid_argument& error) {
        std::fprintf(stderr, "digits: %s\n", error.what());
        return 2;
    } catch (const std::exception& error) {
        std::fprintf(stderr, "digits: rank %d of %d: %s\n", world.rank, world.world_size, error.what());
        return 1;
    }
}
