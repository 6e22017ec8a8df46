// A training in which one rank fails once, as the variables of test_random_faults.py say.
//
// Its model counts how often each sample of each epoch has been trained on. Every rank prints the step at which it
// resumes, and the counts at the end.
#include <gloo/allreduce.h>
#include <gloo/math.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/gloo.hpp>
#include <ddlaunch/progress.hpp>
#include <ddlaunch/sampler.hpp>
#include <ddlaunch/state.hpp>
#include <string>
#include <vector>

namespace {

using ddlaunch::Round;
using ddlaunch::World;

constexpr std::size_t kSamples = 37;  // six steps; no number of ranks divides it
constexpr std::size_t kBatch = 7;
constexpr std::size_t kEpochs = 2;

std::string setting(const char* name) {
    return std::getenv(name);
}

int number(const char* name) {
    return std::stoi(setting(name));
}

bool doomed = false;

bool fault_is_ahead(const World& world) {
    return world.restart_count == 0 && world.world_size == number("FAULT_RANKS");
}

// The kernel sends it, so it comes in the middle of whatever follows.
void signal_after(int signal, long microseconds) {
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = signal;
    timer_t timer{};
    const itimerspec when{{}, {0, 1 + 1000 * microseconds}};
    if (::timer_create(CLOCK_MONOTONIC, &event, &timer) != 0 || ::timer_settime(timer, 0, &when, nullptr) != 0) {
        std::abort();
    }
}

void reach(const std::string& moment, const World& world) {
    ddlaunch::heartbeat();
    if (doomed || !fault_is_ahead(world) || world.rank != number("FAULT_VICTIM") || moment != setting("FAULT_MOMENT")) {
        return;
    }
    doomed = true;
    const std::string kind = setting("FAULT_KIND");
    const int delay = number("FAULT_DELAY_US");
    if (kind == "exception") {
        ::usleep(static_cast<useconds_t>(delay));
        throw std::runtime_error("cannot open shard-17");
    }
    if (kind == "exit" && delay % 2 == 0) {
        std::exit(3);
    }
    std::signal(SIGALRM, [](int) { ::_exit(3); });
    signal_after(kind == "kill" ? SIGKILL : kind == "stop" ? SIGSTOP : kind == "term" ? SIGTERM : SIGALRM, delay);
}

// The second node leaves the job here, but only after a fault that is meant for both.
void shrink(Round& round) {
    if (!fault_is_ahead(round.world()) && number("NODE") == 1 && round.world().local_rank == 0) {
        ::kill(::getppid(), SIGTERM);
    }
    round.store().wait({"never"});
}

void sum(const std::shared_ptr<gloo::Context>& context, std::vector<int>& values) {
    gloo::AllreduceOptions options(context);
    options.setOutput(values.data(), values.size());
    options.setReduceFunction(
        [](void* to, const void* a, const void* b, std::size_t count) { gloo::sum<int>(to, a, b, count); });
    gloo::allreduce(options);
}

void train(Round& round) {
    const World& world = round.world();
    reach("connecting", world);
    const auto context = ddlaunch::gloo::make_context(round);
    reach("loading", world);
    ddlaunch::Checkpoints checkpoints(round, setting("CHECKPOINTS"));
    ddlaunch::Sampler sampler(kSamples, kBatch);
    std::string counts(kEpochs * kSamples, '0');
    int step = 0;
    if (const auto newest = checkpoints.load()) {
        newest->copy_to(counts, step);
        sampler.seek(newest->step());
    }
    std::printf("restart %d resumes at %d\n", world.restart_count, step);
    while (sampler.epoch() < kEpochs) {
        if (step == number("FAULT_SHRINK_AT") && world.nodes > 1) {
            shrink(round);
        }
        reach("reducing " + std::to_string(step), world);
        std::vector<int> seen(counts.size());
        for (const std::uint64_t index : sampler.indices(world)) {
            ++seen.at(sampler.epoch() * kSamples + index);
        }
        sum(context, seen);
        for (std::size_t i = 0; i < seen.size(); ++i) {
            counts[i] = static_cast<char>(counts[i] + seen[i]);
        }
        reach("saving " + std::to_string(step++), world);
        sampler.advance();
        checkpoints.save(sampler.position(), counts, step);
    }
    round.store().barrier("end", world.rank, world.world_size);
    std::printf("restart %d ends with %d ranks: %s\n", world.restart_count, world.world_size, counts.c_str());
    reach("leaving", world);
}

}  // namespace

int main() try {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    ddlaunch::enable_stack_dumps(SIGUSR2);
    ddlaunch::expect_heartbeats(std::chrono::milliseconds(number("LIMIT_MS")));
    reach("starting", World::from_environment());
    ddlaunch::run_elastic(train, {std::chrono::hours(1)});  // no run may depend on this timeout
    if (doomed) {
        for (;;) {
            ::pause();
        }
    }
} catch (const std::exception& error) {
    std::fprintf(stderr, "fault_probe: %s\n", error.what());
    return 1;
}
