// A worker for the NCCL tests that needs the simulated GPU: it stalls kernels, freezes ranks, and counts launches and
// contexts. The first argument names a scenario in kScenarios, and the second a variant of it. Each rank prints how the
// scenario ended.
#include <ddlaunch/nccl.h>
#include <dlfcn.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/nccl.hpp>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <string>
#include <thread>

namespace {

using namespace std::chrono_literals;
using ddlaunch::World;
using ddlaunch::nccl::Aborter;
using ddlaunch::nccl::check_cuda;
using ddlaunch::nccl::Communicator;
using ddlaunch::nccl::Error;
using ddlaunch::nccl::make_communicator;

constexpr auto kLong = 120s;

World world;
std::string variant;
void* numbers = nullptr;
cudaStream_t stream = nullptr;

std::chrono::milliseconds short_timeout() {
    return std::chrono::milliseconds(std::atoi(std::getenv("PROBE_TIMEOUT_MS")));
}

void say(const std::string& text) {
    std::printf("rank %d: %s\n", world.rank, text.c_str());
    std::fflush(stdout);
}

void expect(bool condition, const std::string& what) {
    if (!condition) {
        throw std::logic_error("not so: " + what);
    }
}

int ask(const char* function) {
    return reinterpret_cast<int (*)()>(::dlsym(RTLD_DEFAULT, function))();
}

void barrier(const std::string& name) {
    world.connect_store().barrier(name, world.rank, world.world_size);
}

ncclResult_t sum(ncclComm_t comm) {
    return ncclAllReduce(numbers, numbers, 256, ncclFloat, ncclSum, comm, stream);
}

// In every version of NCCL, the first send to a peer blocks the host until that peer connects.
ncclResult_t send_to_next(ncclComm_t comm) {
    return ncclSend(numbers, 256, ncclFloat, world.rank + 1, comm, stream);
}

ddlaunch::nccl::Options options_with(std::chrono::milliseconds timeout) {
    ddlaunch::nccl::Options options;
    options.timeout = timeout;
    if (std::getenv("PROBE_NON_BLOCKING") != nullptr) {
        options.config.blocking = 0;
    }
    return options;
}

Communicator used_once(Communicator comm) {
    if (numbers == nullptr) {
        check_cuda(cudaMalloc(&numbers, 1024), "cudaMalloc");
        check_cuda(cudaStreamCreate(&stream), "cudaStreamCreate");
    }
    comm.call("connect", sum);
    comm.wait(stream, kLong);
    return comm;
}

// The first communicator of a process loads NCCL's kernels, which a short timeout must not have to cover.
Communicator connected(std::chrono::milliseconds timeout = kLong) {
    if (timeout != kLong) {
        make_communicator(world).close();
    }
    return used_once(make_communicator(world, options_with(timeout)));
}

void stall_kernels() {
    barrier("stall");
    const std::ofstream file(std::getenv("SIMULATED_GPU_STALL_FILE"));
}

cudaGraph_t captured_sum(ncclComm_t comm) {
    cudaGraph_t graph = nullptr;
    check_cuda(cudaStreamBeginCapture(stream, cudaStreamCaptureModeGlobal), "capture");
    expect(sum(comm) == ncclSuccess, "a sum is captured");
    check_cuda(cudaStreamEndCapture(stream, &graph), "capture");
    return graph;
}

long entries(const char* folder) {
    return std::distance(std::filesystem::directory_iterator(folder), {});
}

std::string resources() {
    return std::to_string(entries("/proc/self/task")) + " threads, " + std::to_string(entries("/proc/self/fd")) +
           " files";
}

void plain() {
    Communicator owner = connected();
    ncclComm_t comm = owner.get();
    const int before = ask("simulated_gpu_launches");
    expect(sum(comm) == ncclSuccess, "a plain call");
    expect(sum(comm) == ncclSuccess, "a second one");
    expect(ncclGroupStart() == ncclSuccess && sum(comm) == ncclSuccess && ncclGroupEnd() == ncclSuccess, "a group");
    expect(ncclAllReduce(numbers, numbers, 1, ncclFloat, ncclSum, comm, cudaStreamPerThread) == ncclSuccess,
           "a per-thread stream");
    expect(ask("simulated_gpu_launches") == before + 4, "each call has launched its kernel");
    check_cuda(cudaDeviceSynchronize(), "synchronize");
    ncclComm_t child = nullptr;
    expect(ncclCommSplit(comm, 0, -world.rank, &child, nullptr) == ncclSuccess && child != nullptr, "a split");
    expect(sum(child) == ncclSuccess && ncclCommDestroy(child) == ncclSuccess, "the child works");
    check_cuda(cudaGraphDestroy(captured_sum(comm)), "cudaGraphDestroy");
    std::thread([&owner] {
        owner.call("sum", sum);
        owner.wait(stream, kLong);
    }).join();
    expect(ask("simulated_gpu_contexts") == 1 << owner.device(), "a new thread makes no context on device 0");
    expect(ncclCommDestroy(owner.release()) == ncclSuccess, "a released communicator is the program's");
}

void non_blocking() {
    Communicator tensor = connected();
    Communicator data = connected();
    for (int step = 0; step < 20; ++step) {
        const int before = ask("simulated_gpu_launches");
        ncclGroupStart();
        tensor.call("sum", sum);
        data.call("sum", sum);
        const ncclResult_t result = ncclGroupEnd();
        tensor.wait(stream, kLong);
        data.wait(stream, kLong);
        expect(ask("simulated_gpu_launches") == before + 2, "wait() returns after the launch");
        if (step == 0) {
            say(result == ncclInProgress ? "in progress" : "launched");
        }
    }
}

// The kernel of `data` is queued behind the stuck one of `tensor`.
void stuck() {
    Communicator tensor = connected(variant == "destructor" ? short_timeout() : kLong);
    Communicator data = used_once(make_communicator(world, options_with(variant == "wait" ? kLong : short_timeout())));
    stall_kernels();
    tensor.call("sum", sum);
    data.call("sum", sum);
    if (variant == "exception") {
        throw std::runtime_error("the program's own error");
    }
    try {
        if (variant == "wait") {
            data.wait(stream, 100ms);
        } else if (variant == "close") {
            data.close();
        }
    } catch (const Error&) {
        expect(tensor.aborted() && cudaStreamSynchronize(stream) == cudaSuccess, "both are aborted");
        throw;
    }
}

void live_graph() {
    Communicator comm = connected(short_timeout());
    captured_sum(comm.get());
    if (variant == "abort") {
        comm.abort();
    } else {
        comm.close();
    }
}

void frozen_peer() {
    const bool aborts = variant == "abort" || variant == "plain";
    Communicator comm = connected(aborts ? kLong : short_timeout());
    Communicator second = variant == "group" ? connected() : Communicator();
    barrier("connected");
    if (world.rank == 1) {
        std::raise(SIGSTOP);
    }
    if (aborts) {
        std::thread([aborter = comm.aborter()] {
            std::this_thread::sleep_for(300ms);
            aborter.abort();
        }).detach();
    }
    if (variant == "close") {
        comm.close();
    } else if (variant == "plain") {
        expect(send_to_next(comm.get()) != ncclSuccess, "a plain call fails");
        comm.check();
    } else if (variant == "group") {
        ncclGroupStart();
        second.call("send", send_to_next);
        comm.call("send", send_to_next);
        expect(ncclGroupEnd() != ncclSuccess, "the group fails");
        second.wait(stream, kLong);
    } else {
        comm.call("send", send_to_next);
    }
}

// Rank 1 stays away, or stalls in on_start. The others try three times.
void retries() {
    Communicator healthy = connected();
    auto store = world.connect_store();
    auto options = options_with(variant == "absent" ? short_timeout() / 5 : short_timeout());
    if (world.rank == 1) {
        options.timeout = kLong;
        options.on_start = [](const Aborter&) {
            throw std::runtime_error("no start");
        };
    }
    const std::string before = resources();
    for (int attempt = 0; attempt < 3 && !(world.rank == 1 && variant == "absent"); ++attempt) {
        try {
            expect(!make_communicator(world, store, options), "the attempt fails");
        } catch (const std::runtime_error& error) {
            say(error.what());
        }
    }
    const auto deadline = std::chrono::steady_clock::now() + short_timeout();  // a teardown goes on in the background
    while (resources() != before && std::chrono::steady_clock::now() < deadline) {
        std::this_thread::sleep_for(10ms);
    }
    expect(resources() == before, resources() + " are the " + before + " from before");
    store.barrier("tried", world.rank, world.world_size);
    used_once(std::move(healthy));
    connected();
}

bool is_stopped(const std::string& pid) {
    std::string stat;
    std::getline(std::ifstream("/proc/" + pid + "/stat"), stat);
    return stat.find(") T ") != std::string::npos;
}

void freeze_after_entering(ddlaunch::Store store) {
    const auto before = store.num_keys();
    std::thread([store, before]() mutable {
        while (store.num_keys() < before + 2) {  // the list of those who have entered, and their number
            std::this_thread::sleep_for(1ms);
        }
        std::raise(SIGSTOP);
    }).detach();
}

// Rank 1 enters and freezes. The others enter afterwards, so they wait inside NCCL.
void frozen_in_init() {
    make_communicator(world).close();
    auto store = world.connect_store();
    auto options = options_with(variant == "abort" ? kLong : short_timeout());
    store.set("pid " + std::to_string(world.rank), std::to_string(::getpid()));
    options.on_start = [victim = store.get("pid 1")](const Aborter& aborter) {
        if (world.rank == 1) {
            return freeze_after_entering(world.connect_store());
        }
        while (!is_stopped(victim)) {
            std::this_thread::sleep_for(1ms);
        }
        if (world.rank == 0 && variant == "abort") {
            std::thread([aborter] {
                std::this_thread::sleep_for(1000ms);
                aborter.abort();
            }).detach();
        }
        std::this_thread::sleep_for(world.rank == 0 ? 600ms : 0ms);  // rank 2 has given up when rank 0 asks
    };
    static_cast<void>(make_communicator(world, store, options));
}

// Rank 0 dies in the first round, while rank 1 uses the raw handle and has a group open.
void survivor() {
    ddlaunch::run_elastic([](ddlaunch::Round& round) {
        world = round.world();
        Communicator comm = used_once(make_communicator(round, options_with(kLong)));
        ncclComm_t raw = comm.get();
        round.store().barrier("up", world.rank, world.world_size);
        if (world.restart_count == 0 && world.rank == 0) {
            std::raise(SIGKILL);
        }
        while (world.restart_count == 0 && !comm.aborted()) {
            if (ddlaunch::nccl::detail::library_version() >= 22200) {
                sum(raw);
                cudaStreamSynchronize(stream);
            }
            std::this_thread::sleep_for(1ms);
        }
        const int before = ask("simulated_gpu_launches");
        ncclGroupStart();
        comm.call("sum", sum);
        ncclGroupEnd();
        expect(ask("simulated_gpu_launches") == before + 1, "no group of the last round is open");
        comm.wait(stream, kLong);
        say("state of " + std::to_string(world.state_source) + ", contexts " +
            std::to_string(ask("simulated_gpu_contexts")));
    });
}

Communicator global;

// Rank 1 ends with the code 3, as the variant says, while rank 0 is busy and has its communicator open.
void leave() {
    const auto work = [](Communicator& comm) {
        comm = connected();
        stall_kernels();
        if (variant == "queued") {
            comm.call("sum", sum);
        }
        std::this_thread::sleep_for(world.rank == 0 ? kLong : 0s);
    };
    if (variant == "global") {
        work(global);
    } else if (variant == "c") {
        Communicator comm;
        work(comm);
        expect(ddl_nccl_destroy(comm.release(), DDL_DEFAULT) == DDL_OK, "it is destroyed");
    } else {
        Communicator comm;
        work(comm);
    }
    std::exit(3);
}

// Rank 1 is done with its last sum, and with its communicator, long before rank 0 gets to that sum.
void late() {
    Communicator comm = connected();
    if (::fork() == 0) {
        comm = Communicator();
        std::_Exit(0);
    }
    const float one = 1;
    check_cuda(cudaMemcpy(numbers, &one, sizeof one, cudaMemcpyHostToDevice), "cudaMemcpy");
    if (world.rank == 1) {
        comm.call("sum", sum);
        comm = Communicator();
        return barrier("destroyed");
    }
    barrier("destroyed");
    std::this_thread::sleep_for(short_timeout());
    comm.call("sum", sum);
    comm.wait(stream, kLong);
    float total = 0;
    check_cuda(cudaMemcpy(&total, numbers, sizeof total, cudaMemcpyDeviceToHost), "cudaMemcpy");
    expect(total == 2, "the sum is right");
}

// Each process has a thread that waits for a communicator which the other process begins with later.
void crossing_threads() {
    ddlaunch::run_elastic([](ddlaunch::Round& round) {
        const auto make = [&round](int number) {
            std::this_thread::sleep_for(number == world.rank ? 0ms : 300ms);
            auto options = options_with(2 * short_timeout());
            options.name = std::to_string(number);
            return make_communicator(round, options);
        };
        auto second = std::async(std::launch::async, make, 1);
        const Communicator first = make(0);
        second.get();
    });
}

void unequal_counts() {
    static_cast<void>(ddlaunch::nccl::make_communicators(world, 2 - world.rank, options_with(short_timeout())));
}

const std::map<std::string, void (*)()> kScenarios = {{"leave", leave},
                                                      {"late", late},
                                                      {"crossing", crossing_threads},
                                                      {"unequal", unequal_counts},
                                                      {"plain", plain},
                                                      {"non-blocking", non_blocking},
                                                      {"stuck", stuck},
                                                      {"graph", live_graph},
                                                      {"frozen-peer", frozen_peer},
                                                      {"retries", retries},
                                                      {"survivor", survivor},
                                                      {"frozen-in-init", frozen_in_init}};

}  // namespace

int main(int argc, char** argv) {
    world = World::from_environment();
    variant = argc > 2 ? argv[2] : "";
    try {
        kScenarios.at(argv[1])();
        say("returned");
    } catch (const Error& error) {
        const bool timeout = error.code() == ddlaunch::nccl::Errc::kTimeout;
        say((timeout ? "timeout: " : "error: ") + std::string(error.what()));
    } catch (const std::exception& error) {
        say("threw: " + std::string(error.what()));
    }
    // A frozen rank never ends by itself.
    return std::string(argv[1]).starts_with("frozen") && world.rank == 0 ? 3 : 0;
}
