// Each of a process's `count` GPUs has a thread. Start and join the threads inside the round's function, and pass their
// exceptions on.
//
// - If one thread throws, the destructor of its communicator aborts the others, whose wait() then throws kAborted.
//   Rethrow the original exception, and not one of those.
// - If the threads also meet at a barrier of your own, a thread that throws must release the others from it.
// - If one thread hangs, wait() times out in all other threads, in this process as in the others. Set --hang-timeout
//   below the timeout of wait(), so that ddlaunch reports which rank hangs, and where.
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
