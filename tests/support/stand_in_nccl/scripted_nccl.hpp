// A table of NCCL's calls that does what a test tells it, for faults that the real library cannot be made to show and
// for the sanitizers. It communicates nothing.
//
// A handle is heap memory that the teardown deletes, so that a sanitizer sees a use after it.
#pragma once

#include <atomic>
#include <chrono>
#include <cstring>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "ddlaunch/detail/nccl_library.hpp"

struct ncclComm {
    std::atomic<bool> interrupted{false};
    std::atomic<int> state{0};
    int rank = 0;
};

namespace scripted_nccl {

struct Script {
    int version = 22809;
    int devices = 4;
    std::function<int(ncclComm*, const std::string& ids)> in_init;  // runs once the handle is written
    std::function<void()> in_teardown;
    std::atomic<int> ids{0}, destroyed{0}, aborted{0};
};

inline Script* script = nullptr;
inline thread_local int current_device = 0;
inline thread_local int group_depth = 0;
inline thread_local ncclComm* aborted_in_group = nullptr;

inline void spin_until(const std::function<bool()>& done) {
    while (!done()) {
        std::this_thread::sleep_for(std::chrono::microseconds(200));
    }
}

inline int free_handle(ncclComm* comm, std::atomic<int>& count) {
    if (script->in_teardown) {
        script->in_teardown();
    }
    delete comm;
    ++count;
    return 0;
}

inline int init(ncclComm** comm, int /*ranks*/, int rank, int roots, void* ids, const void* /*config*/,
                const char* /*name*/) {
    auto* const made = new ncclComm;
    made->rank = rank;
    __atomic_store_n(comm, made, __ATOMIC_RELEASE);
    const std::string bytes(static_cast<const char*>(ids), static_cast<std::size_t>(roots) * 128);
    return script->in_init ? script->in_init(made, bytes) : 0;
}

inline int abort(ncclComm* comm) {
    comm->interrupted = true;
    if (group_depth > 0 && script->version >= 22200) {
        aborted_in_group = comm;
        return 0;
    }
    return free_handle(comm, script->aborted);
}

inline int group_end() {
    if (group_depth == 0) {
        return 5;  // ncclInvalidUsage
    }
    const bool frees = --group_depth == 0 && aborted_in_group != nullptr;
    return frees ? free_handle(std::exchange(aborted_in_group, nullptr), script->aborted) : 0;
}

inline int put(int* place, int value) {
    *place = value;
    return 0;
}

inline int unique_id(void* id) {
    const int number = ++script->ids;
    std::memcpy(id, &number, sizeof number);
    return 0;
}

inline const ddl_nccl_calls kCalls = {.version = [](int* version) { return put(version, script->version); },
                                      .unique_id = unique_id,
                                      .init = init,
                                      .async_error = [](ncclComm* comm, int* state) { return put(state, comm->state); },
                                      .device_of = [](ncclComm*, int* device) { return put(device, 0); },
                                      .finalize = [](ncclComm*) { return 0; },
                                      .destroy = [](ncclComm* comm) { return free_handle(comm, script->destroyed); },
                                      .abort = abort,
                                      .group_start = [] { return put(&group_depth, group_depth + 1); },
                                      .group_end = group_end,
                                      .error_text = [](int) { return "scripted error"; },
                                      .last_error = [] { return ""; },
                                      .device_count = [](int* count) { return put(count, script->devices); },
                                      .get_device = [](int* device) { return put(device, current_device); },
                                      .set_device = [](int device) { return put(&current_device, device); },
                                      .identify_device = [](int, char*, int) { return 0; },
                                      .cuda_error_text =
                                          [](int) {
                                              return "scripted CUDA error";
                                          }};

}  // namespace scripted_nccl
