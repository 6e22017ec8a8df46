// Each of a process's `count` GPUs has a thread. Start and join the threads inside the round's function, and pass their
// exceptions on.
//
// An exception that destroys one of these communicators aborts the others, so the other threads leave their wait() too.
// Their kAborted must not hide the cause. If they also meet at a barrier of your own, a thread that leaves must release
// it. If one thread hangs, its siblings miss their deadlines like those of any other process, so set --hang-timeout
// below that deadline to have the rank and the place named.
#include <ddlaunch/nccl.hpp>
#include <future>
#include <vector>

#include "replica.h"

void train_on_one_gpu(ddlaunch::nccl::Communicator comm) {
    cudaSetDevice(comm.device());
    Replica r(comm.device());
    const ncclComm_t handle = comm.get();
    for (int step = 0; step < steps; ++step) {
        r.backward();
        ncclAllReduce(r.gradient, r.gradient, r.size, ncclFloat, ncclSum, handle, r.stream);
        comm.wait(r.stream, std::chrono::seconds(60));
        r.update();
    }
}

void train_in_threads(ddlaunch::Round& round, int count) {
    std::vector<std::future<void>> threads;
    for (auto& comm : ddlaunch::nccl::make_communicators(round, count)) {
        threads.push_back(std::async(std::launch::async, train_on_one_gpu, std::move(comm)));
    }
    std::exception_ptr cause;
    for (auto& thread : threads) {
        try {
            thread.get();
        } catch (const ddlaunch::nccl::Error& error) {
            if (!cause || error.code() != ddlaunch::nccl::Errc::kAborted) {
                cause = std::current_exception();
            }
        } catch (...) {
            cause = std::current_exception();
        }
    }
    if (cause) {
        std::rethrow_exception(cause);
    }
}
