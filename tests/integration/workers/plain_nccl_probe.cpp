// A trainer on NCCL that knows nothing of ddlaunch: plain_nccl_probe LAYOUT. Its ranks meet in a file.
//
// While the file "stuck" or "slow" exists, rank 2 is so in load_batch(). LAYOUT is one of
// main; thread: beside a logger, while main joins; polling_main; memcpy: which is how it waits; and behind: all ranks
// come to sleep in one place, but rank 2 has left out a collective.
#include <cuda_runtime_api.h>
#include <nccl.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <string>
#include <thread>

namespace {

int rank = 0;

bool has_fault(const char* name) {
    return rank == 2 && ::access(name, F_OK) == 0;
}

void check(int result) {
    if (result != 0) {
        std::exit(2);
    }
}

ncclComm_t connect() {
    ncclUniqueId id{};
    if (rank == 0) {
        check(ncclGetUniqueId(&id));
        std::ofstream("id.new").write(id.internal, sizeof id);
        check(std::rename("id.new", "id"));
    }
    while (!std::ifstream("id").read(id.internal, sizeof id)) {
        ::usleep(20'000);
    }
    ncclComm_t comm = nullptr;
    check(cudaSetDevice(std::atoi(std::getenv("LOCAL_RANK"))));
    check(ncclCommInitRank(&comm, std::atoi(std::getenv("WORLD_SIZE")), id, rank));
    return comm;
}

void load_batch() {
    ::usleep(has_fault("slow") ? 400'000 : 100'000);  // line: slow
    while (has_fault("stuck")) {
        ::sleep(1000);  // line: stuck
    }
}

void write_logs() {
    for (;;) {
        ::sleep(1);
    }
}

void train(const std::string& layout) {
    const bool copies = layout == "memcpy";
    ncclComm_t comm = connect();
    void* buffer = nullptr;
    cudaStream_t stream = nullptr;
    check(cudaMalloc(&buffer, sizeof(float)));
    check(copies ? 0 : cudaStreamCreate(&stream));
    for (int step = 0;; ++step) {
        load_batch();
        float loss = 0;
        const bool is_last = layout == "behind" && step == 3;
        check(is_last && rank == 2 ? 0 : ncclAllReduce(buffer, buffer, 1, ncclFloat, ncclSum, comm, stream));
        if (is_last) {
            write_logs();
        }
        check(copies ? cudaMemcpy(&loss, buffer, sizeof loss, cudaMemcpyDeviceToHost) : cudaStreamSynchronize(stream));
        std::printf("rank %d step %d\n", rank, step);
        std::fflush(stdout);
    }
}

}  // namespace

int main(int /*count*/, char** arguments) {
    rank = std::atoi(std::getenv("RANK"));
    const std::string layout = arguments[1];
    if (layout != "thread" && layout != "polling_main") {
        train(layout);
    }
    std::thread logger(write_logs);
    std::thread trainer(train, layout);
    if (layout == "polling_main") {
        write_logs();
    }
    trainer.join();
    logger.join();
}
