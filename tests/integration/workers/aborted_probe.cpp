// Two ranks add up all-reduces. Rank 1 dies while rank 0 waits in the fourth, which the abort then ends with garbage.
//
//   aborted_probe COMMUNICATOR CHECK STORE
//
// In the second round rank 0 prints what it would resume from. test_aborted_collectives.py explains the words.
#include <ddlaunch/nccl.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/state.hpp>
#include <functional>
#include <string>
#include <thread>

#include "device_buffer.hpp"

namespace {

using namespace std::chrono_literals;

constexpr int kFatalStep = 3;
constexpr int kSteps = 6;

struct Training {
    std::string communicator;
    std::string check;
    std::string store;
    float total = 0;
};

struct Exchange {
    DeviceBuffer buffer{1};
    DeviceStream stream;

    ncclResult_t launch(ncclComm_t comm) {
        return ncclAllReduce(buffer.data(), buffer.data(), 1, ncclFloat, ncclSum, comm, stream.get());
    }
};

struct Calls {
    std::function<void(Exchange&)> launch;
    std::function<void(Exchange&)> wait = [](Exchange& exchange) {
        cudaStreamSynchronize(exchange.stream.get());
    };
    std::function<void()> check;
};

// True in the second round, which has nothing else to do.
bool resume(const Training& training, const ddlaunch::World& world, ddlaunch::Checkpoints& checkpoints) {
    float stored = 0;
    if (const auto newest = checkpoints.load()) {
        newest->copy_to(stored);
    }
    if (world.restart_count > 0 && world.rank == 0) {
        std::printf("source %d, state %g, stored %g\n", world.state_source, static_cast<double>(training.total),
                    static_cast<double>(stored));
    }
    return world.restart_count > 0;
}

void store_state(const Training& training, ddlaunch::Checkpoints& checkpoints, std::uint64_t step) {
    if (training.store == "save") {
        checkpoints.save(step, training.total);
    } else if (training.store == "shards") {
        checkpoints.save_shard(step, training.total);
    }
}

void train(Training& training, const ddlaunch::World& world, const Calls& calls) {
    ddlaunch::Checkpoints checkpoints(world, "saved");
    if (resume(training, world, checkpoints)) {
        return;
    }
    ddlaunch::Store store = world.connect_store();
    Exchange exchange;
    for (int step = 0; step < kSteps; ++step) {
        if (step == kFatalStep && world.rank == 1) {
            store.wait({"launched"});
            std::raise(SIGKILL);
        }
        exchange.buffer.fill_from({1});
        calls.launch(exchange);
        if (step == kFatalStep) {
            store.set("launched", "");
        }
        calls.wait(exchange);
        if (training.check == "each_step" || (training.check == "at_first" && step < 2)) {
            calls.check();
        }
        training.total += exchange.buffer.read(1)[0];
        store_state(training, checkpoints, static_cast<std::uint64_t>(step));
        if (training.check == "too_late") {
            calls.check();
        }
    }
}

ncclComm_t make_own_communicator(const ddlaunch::World& world) {
    ncclUniqueId id{};
    ncclComm_t comm = nullptr;
    cudaSetDevice(world.local_rank);
    if (world.rank == 0) {
        ncclGetUniqueId(&id);
    }
    ddlaunch::broadcast(id, 0);
    ncclCommInitRank(&comm, world.world_size, id, world.rank);
    return comm;
}

void train_in_cpp(Training& training, ddlaunch::Round& round) {
    const std::jthread loader([&](const std::stop_token& stop) {
        while (training.check == "in_a_loader" && !round.broken() && !stop.stop_requested()) {
            std::this_thread::yield();
        }
    });
    ddlaunch::nccl::Communicator comm;
    Calls calls;
    calls.check = [&round] {
        round.check();
    };
    if (training.communicator == "own") {
        ncclComm_t own = make_own_communicator(round.world());
        round.on_broken([own] {
            ncclGroupStart();  // never ended, so the handle is not freed
            ncclCommAbort(own);
        });
        calls.launch = [own](Exchange& exchange) {
            exchange.launch(own);
        };
        return train(training, round.world(), calls);
    }
    comm = ddlaunch::nccl::make_communicator(round);
    calls.launch = [&](Exchange& exchange) {
        if (training.communicator == "get") {
            exchange.launch(comm.get());
        } else {
            comm.call("all-reduce", [&](ncclComm_t handle) { return exchange.launch(handle); });
        }
    };
    if (training.check == "wait") {
        calls.wait = [&comm](Exchange& exchange) {
            comm.wait(exchange.stream.get(), 1h);
        };
    }
    train(training, round.world(), calls);
}

int train_in_c(ddl_round* round, void* context) {
    ncclComm_t comm = nullptr;
    ddl_exit_on_error(ddl_nccl_init_in_round(&comm, round, nullptr));
    Calls calls;
    calls.launch = [comm](Exchange& exchange) {
        exchange.launch(comm);
    };
    calls.check = [round] {
        if (ddl_round_broken(round) != 0) {
            throw std::runtime_error("broken");
        }
    };
    int failed = 0;
    try {
        train(*static_cast<Training*>(context), ddlaunch::World::from_environment(), calls);
    } catch (const std::runtime_error&) {
        failed = 1;
    }
    ddl_nccl_destroy(comm, DDL_DEFAULT);
    return failed;
}

}  // namespace

int main(int argc, char** argv) try {
    if (argc != 4) {
        return 2;
    }
    Training training{argv[1], argv[2], argv[3]};
    if (training.communicator == "c") {
        return ddl_run_elastic(train_in_c, &training, nullptr, 0) == DDL_OK ? 0 : 1;
    }
    ddlaunch::run_elastic([&](ddlaunch::Round& round) { train_in_cpp(training, round); });
} catch (const std::exception& error) {
    std::fprintf(stderr, "aborted_probe: %s\n", error.what());
    return 1;
}
