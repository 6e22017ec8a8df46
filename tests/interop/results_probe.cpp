// The training of test_results.py in C++, on Gloo or NCCL. harness/results.py describes its variables and its output.
// scripts/results_probe.py is the same program in Python.
#include <ddlaunch/collectives.h>
#include <ddlaunch/nccl.h>
#include <ddlaunch/snapshots.h>
#include <ddlaunch/state.h>
#include <gloo/allreduce.h>
#include <gloo/math.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <ddlaunch/gloo.hpp>
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/snapshots.hpp>
#include <ddlaunch/state.hpp>
#include <fstream>
#include <string>

namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kSaveEvery = 4;
constexpr int kStepsOfTheDoomed = 3;

std::string setting(const std::string& name) {
    return std::getenv(("TRAINING_" + name).c_str());
}

bool uses(const std::string& feature) {
    return (" " + setting("FEATURES") + " ").find(" " + feature + " ") != std::string::npos;
}

struct State {
    std::uint64_t step = 0;
    std::uint64_t shared = 0;
    std::uint64_t own = 0;
    std::uint64_t tag = 0;  // is written, but is no part of the training
};

std::uint64_t mix(std::uint64_t a, std::uint64_t b) {
    const std::uint64_t product = (a + 1) * 6364136223846793005U + b;
    return product ^ product >> 29;
}

// What one round of the training gets from the library, by the C++ or the C interface.
struct Place {
    int rank = 0;
    int state_source = -1;
    std::uint64_t generation = 0;
    std::function<void(std::vector<std::uint64_t>&)> sum;
    std::function<void(std::vector<std::uint64_t>&, int root)> broadcast;  // empty: the backend has only sums
    std::function<void()> check;
    std::function<void(State&)> load;
    std::function<void(const std::string& call, const State&)> write;
    std::function<void(State&)> resume;  // leaves the state as it is, unless a snapshot is at least as new
    std::function<void(const State&)> take;
};

// The kernel sends the signal, so it comes in the middle of whatever follows.
void kill_after(long microseconds) {
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = SIGKILL;
    timer_t timer{};
    const itimerspec when{{}, {0, 1 + 1000 * microseconds}};
    if (::timer_create(CLOCK_MONOTONIC, &event, &timer) != 0 || ::timer_settime(timer, 0, &when, nullptr) != 0) {
        std::abort();
    }
}

// Begins the job's next fault if it is meant for this rank and moment, and this round has had none.
void reach(const std::string& moment, const Place& place, std::uint64_t step) {
    static int steps_left = -1;
    if (steps_left == 0) {
        for (;;) {
            ::pause();
        }
    }
    if (steps_left > 0) {
        steps_left -= moment == "reducing" ? 1 : 0;
        return;
    }
    std::ifstream faults(setting("FOLDER") + "/faults");
    std::ifstream begun(setting("FOLDER") + "/begun");
    std::uint64_t last_generation = 0;
    for (std::string line; std::getline(begun, line); std::getline(faults, line)) {
        last_generation = std::stoull(line);
    }
    std::string kind;
    std::string at;
    int victim = 0;
    std::uint64_t first_step = 0;
    long delay_us = 0;
    if (!(faults >> kind >> victim >> at >> first_step >> delay_us) || victim != place.rank || at != moment ||
        step < first_step || place.generation <= last_generation) {
        return;
    }
    steps_left = kStepsOfTheDoomed;
    std::ofstream(setting("FOLDER") + "/begun", std::ios::app)
        << place.generation << ' ' << ::getpid() << ' ' << step << '\n';
    if (kind == "exception") {
        throw std::runtime_error("cannot open shard-17");
    }
    if (kind == "timer") {
        kill_after(delay_us);
    }
}

void check_in_style(const char* style, const Place& place) {
    if (setting("STYLE") == style) {
        place.check();
    }
}

void take_from_source(const Place& place, State& state) {
    std::vector<std::uint64_t> copy{state.step, state.shared};
    if (place.broadcast) {
        place.broadcast(copy, place.state_source);
    } else {
        copy = place.rank == place.state_source ? copy : std::vector<std::uint64_t>(2);
        place.sum(copy);
    }
    check_in_style("checked", place);
    state.step = copy[0];
    state.shared = copy[1];
}

void restore(const Place& place, State& state) {
    State stored{0, 0, uses("own") ? static_cast<std::uint64_t>(place.rank) + 1 : 0};
    if (uses("save") || uses("save_shard")) {
        place.load(stored);
    }
    if (uses("snapshot")) {
        place.resume(stored);
    }
    if (uses("source") && place.state_source >= 0) {
        take_from_source(place, state);
    } else {
        state = stored;
    }
    state.tag = uses("tag") ? static_cast<std::uint64_t>(::getpid()) : 0;
}

void store(const Place& place, const State& state) {
    if ((uses("save") || uses("save_shard")) && state.step % kSaveEvery == 0) {
        reach("saving", place, state.step);
        place.write(uses("save") ? "save" : "save_shard", state);
    } else if (uses("snapshot")) {
        reach("taking", place, state.step);
        place.take(state);
    }
}

void train(const Place& place, State& state) {
    reach("loading", place, 0);
    restore(place, state);
    std::printf("resumes %lu %d %lu\n", place.generation, ::getpid(), state.step);
    const auto rank = static_cast<std::uint64_t>(place.rank);
    while (state.step < std::stoull(setting("STEPS"))) {
        check_in_style("top", place);
        reach("reducing", place, state.step);
        std::vector<std::uint64_t> total{mix(mix(state.shared, state.own), state.step * 8 + rank) >> 8};
        ::usleep(1000);
        place.sum(total);
        check_in_style("checked", place);
        state.shared = mix(state.shared, total[0]);
        state.own = uses("own") ? mix(state.own, total[0]) : 0;
        ++state.step;
        check_in_style("late", place);
        store(place, state);
    }
}

void expect_ok(ddl_status status, const char* message) {
    if (status != DDL_OK) {
        throw std::runtime_error(message);
    }
}

void expect_ok(ddl_status status) {
    expect_ok(status, ddl_last_error());
}

void wait_for_all() {
    expect_ok(ddl_barrier(DDL_DEFAULT));
}

using NcclCall = std::function<ncclResult_t(ncclComm_t)>;

// `run` makes a call on the default stream, and waits for that stream.
void use_nccl(Place& place, const std::function<void(const NcclCall&)>& run) {
    static void* buffer = nullptr;  // cudaFree would wait for kernels that an exception has left behind
    if (buffer == nullptr) {
        ddlaunch::nccl::check_cuda(cudaMalloc(&buffer, sizeof(State)), "cudaMalloc");
    }
    const auto on_device = [run](std::vector<std::uint64_t>& numbers, const NcclCall& call) {
        const std::size_t bytes = numbers.size() * sizeof numbers[0];
        ddlaunch::nccl::check_cuda(cudaMemcpy(buffer, numbers.data(), bytes, cudaMemcpyHostToDevice), "cudaMemcpy");
        run(call);
        ddlaunch::nccl::check_cuda(cudaMemcpy(numbers.data(), buffer, bytes, cudaMemcpyDeviceToHost), "cudaMemcpy");
    };
    place.sum = [on_device](std::vector<std::uint64_t>& numbers) {
        on_device(numbers, [&numbers](ncclComm_t comm) {
            return ncclAllReduce(buffer, buffer, numbers.size(), ncclUint64, ncclSum, comm, nullptr);
        });
    };
    place.broadcast = [on_device](std::vector<std::uint64_t>& numbers, int root) {
        on_device(numbers, [&numbers, root](ncclComm_t comm) {
            return ncclBroadcast(buffer, buffer, numbers.size(), ncclUint64, root, comm, nullptr);
        });
    };
}

void call_plainly(const NcclCall& call, ncclComm_t comm) {
    if (const ncclResult_t result = call(comm); result != ncclSuccess) {
        throw std::runtime_error(ncclGetErrorString(result));
    }
    ddlaunch::nccl::check_cuda(cudaStreamSynchronize(nullptr), "cudaStreamSynchronize");
}

// `where` is the world or the round.
template <class Where>
void train_on_nccl(Where& where, Place& place, State& state) {
    auto comm = ddlaunch::nccl::make_communicator(where);
    use_nccl(place, [&comm](const NcclCall& call) {
        if (setting("STYLE") == "waited") {
            comm.call("collective", call);
            comm.wait(nullptr, 1h);
        } else {
            call_plainly(call, comm.get());
        }
    });
    train(place, state);
    wait_for_all();
    comm.close();
}

template <class Where>
void train_on_gloo(Where& where, Place& place, State& state) {
    ddlaunch::gloo::Options long_wait;
    long_wait.timeout = 1h;
    const auto context = ddlaunch::gloo::make_context(where, long_wait);
    place.sum = [&context](std::vector<std::uint64_t>& numbers) {
        gloo::AllreduceOptions options(context);
        options.setOutput(numbers.data(), numbers.size());
        options.setReduceFunction([](auto... arrays) { gloo::sum<std::uint64_t>(arrays...); });
        gloo::allreduce(options);
    };
    train(place, state);
    wait_for_all();
}

std::string directory() {
    return setting("FOLDER") + "/checkpoints";
}

std::string snapshot_directory() {
    return setting("FOLDER") + "/snapshots";
}

struct Rank {
    int number = 0;
    State state;  // survives the rounds
};

template <class World>
Place enter(const World& world, Rank& rank) {
    rank.number = world.rank;
    Place place{world.rank, world.state_source, world.generation, {}, {}, {}, {}, {}, {}, {}};
    reach("connecting", place, 0);
    return place;
}

template <class Where>
void train_in_cpp(Where& where, Place& place, State& state) {
    ddlaunch::Checkpoints checkpoints(where, directory());
    place.load = [&checkpoints](State& stored) {
        if (const auto newest = checkpoints.load()) {
            newest->copy_to(stored);
        }
    };
    place.write = [&checkpoints](const std::string& call, const State& now) {
        if (call == "save") {
            checkpoints.save(now.step, now);
        } else {
            checkpoints.save_shard(now.step, now);
        }
    };
    ddlaunch::Snapshots snapshots(where, snapshot_directory());
    place.resume = [&snapshots](State& stored) {
        if (const auto newest = snapshots.resume(stored.step)) {
            newest->copy_to(stored);
        }
        snapshots.mark_loaded();
    };
    place.take = [&snapshots](const State& now) {
        uses("own") ? snapshots.take(now.step, now) : snapshots.take_replicated(now.step, now);
        snapshots.wait();
    };
    if (setting("BACKEND") == "nccl") {
        train_on_nccl(where, place, state);
    } else {
        train_on_gloo(where, place, state);
    }
}

void use_c_checkpoints(Place& place, ddl_round* round) {
    static char why[512];
    const std::shared_ptr<ddl_checkpoints> checkpoints(
        ddl_round_open_checkpoints(round, directory().c_str(), 2, why, sizeof why), ddl_checkpoints_close);
    place.load = [checkpoints](State& stored) {
        ddl_checkpoint* newest = nullptr;
        expect_ok(ddl_checkpoints_load(checkpoints.get(), &newest, DDL_DEFAULT, why, sizeof why), why);
        if (newest != nullptr) {
            std::memcpy(&stored, ddl_checkpoint_bytes(newest).data, sizeof stored);
            ddl_checkpoint_free(newest);
        }
    };
    place.write = [checkpoints](const std::string& call, const State& now) {
        const auto write = call == "save" ? ddl_checkpoints_save : ddl_checkpoints_save_shard;
        const ddl_part part{&now, sizeof now};
        expect_ok(write(checkpoints.get(), now.step, &part, 1, why, sizeof why), why);
    };
}

void use_c_snapshots(Place& place, ddl_round* round) {
    const std::shared_ptr<ddl_snapshots> snapshots(
        ddl_round_open_snapshots(round, snapshot_directory().c_str(), nullptr), ddl_snapshots_close);
    const ddl_snapshot_part part = uses("own") ? DDL_OWN : DDL_REPLICATED;
    place.resume = [snapshots, part](State& stored) {
        ddl_snapshot* newest = nullptr;
        expect_ok(ddl_snapshots_resume(snapshots.get(), stored.step, &newest, DDL_DEFAULT));
        if (newest != nullptr) {
            std::memcpy(&stored, ddl_snapshot_bytes(newest, part).data, sizeof stored);
            ddl_snapshot_free(newest);
        }
        ddl_snapshots_mark_loaded(snapshots.get());
    };
    place.take = [snapshots, part](State now) {
        const ddl_buffer buffer{&now, sizeof now};
        expect_ok(ddl_snapshots_take(snapshots.get(), now.step, part, &buffer, 1));
        expect_ok(ddl_snapshots_wait(snapshots.get(), nullptr));
    };
}

int train_in_c(ddl_round* round, void* context) {
    auto& rank = *static_cast<Rank*>(context);
    ncclComm_t comm = nullptr;
    try {
        Place place = enter(*ddl_round_world(round), rank);
        if (ddl_nccl_init_in_round(&comm, round, nullptr) != DDL_OK) {
            throw std::runtime_error(ddl_last_error());
        }
        use_nccl(place, [comm](const NcclCall& call) { call_plainly(call, comm); });
        use_c_checkpoints(place, round);
        use_c_snapshots(place, round);
        place.check = [round] {
            expect_ok(ddl_round_broken(round) != 0 ? DDL_FAILED : DDL_OK, "broken");
        };
        train(place, rank.state);
        wait_for_all();
    } catch (const std::exception& error) {
        const int result = ddl_round_failed(round, error.what(), 0);
        static_cast<void>(ddl_nccl_destroy(comm, 100));  // after an error of its own, the peers do not join in
        return result;
    }
    return ddl_nccl_destroy(comm, DDL_DEFAULT) == DDL_OK ? 0 : ddl_round_failed(round, ddl_last_error(), 0);
}

void run(Rank& rank) {
    if (setting("LANGUAGE") == "c") {
        char why[512];
        expect_ok(ddl_run_elastic(train_in_c, &rank, why, sizeof why), why);
    } else if (setting("RESTART") == "elastic") {
        ddlaunch::run_elastic([&rank](ddlaunch::Round& round) {
            Place place = enter(round.world(), rank);
            place.check = [&round] {
                round.check();
            };
            train_in_cpp(round, place, rank.state);
        });
    } else {
        const auto world = ddlaunch::World::from_environment();
        Place place = enter(world, rank);
        train_in_cpp(world, place, rank.state);
    }
}

}  // namespace

int main() try {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    Rank rank;
    run(rank);
    std::printf("result %d %lu %lu %lu\n", rank.number, rank.state.step, rank.state.shared, rank.state.own);
} catch (const std::exception& error) {
    std::fprintf(stderr, "results_probe: %s\n", error.what());
    return 1;
}
