// Chooses a rank's CUDA device, and makes it the current device for the duration of a call.
//
// A rank that sees fewer devices than its node has ranks either has devices of its own (--virtual-local-rank, MIG, srun
// --gpus-per-task) or shares them by mistake. The environment does not tell which is the case, so such ranks compare
// their visible devices through the store. claim_device() in ddlaunch/detail/nccl_library.hpp has the rules.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"

namespace ddl::worker::nccl {

// Returns the device `wanted`, or `local_rank` modulo the number of `visible` devices if `wanted` is -1. Throws Error
// with kInvalid if the device is not visible.
[[nodiscard]] int choose_device(int wanted, int local_rank, int visible, const std::string& who);

// Says which devices a process wants for a communicator. The process holds one rank for each device.
struct DeviceRequest {
    int count = 1;
    const int* numbers = nullptr;  // points to `count` device numbers; if null, consecutive devices are chosen
};

// Chooses this process's devices, checks that no other rank shares them by mistake, and returns their numbers. The
// first of them becomes the current device. `meet` is called once, and must wait for the other ranks.
[[nodiscard]] std::vector<int> claim_devices(const ddl_nccl_calls& calls,
                                             const ddlaunch::nccl::detail::Request& request, DeviceRequest wanted,
                                             const ddlaunch::World& world, const ddlaunch::Store* store,
                                             const std::string& who, const std::function<void()>& meet);

// Makes a device current on this thread while the object exists. The destructor restores the previous device, unless
// that would create a CUDA context on it: a new thread has device 0 selected without ever having used it.
class DeviceScope {
public:
    DeviceScope(const ddl_nccl_calls& calls, int device);
    ~DeviceScope();
    DeviceScope(const DeviceScope&) = delete;
    DeviceScope& operator=(const DeviceScope&) = delete;

private:
    const ddl_nccl_calls& calls_;
    int previous_ = -1;  // the device that the destructor restores, or -1 if there is none
};

}  // namespace ddl::worker::nccl
