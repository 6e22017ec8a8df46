// Chooses a rank's CUDA device, and selects it for the time of a call.
//
// A rank that sees fewer devices than its node has ranks either has devices of its own (--virtual-local-rank, MIG, srun
// --gpus-per-task) or shares them by mistake. The environment does not tell which, so such ranks compare what they see
// over the store: see claim_device() in ddlaunch/detail/nccl_library.hpp.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"

namespace ddl::worker::nccl {

// `wanted` is -1 for the default. Throws Error kInvalid.
[[nodiscard]] int choose_device(int wanted, int local_rank, int visible, const std::string& who);

// The devices of a process that is several ranks of a communicator.
struct DeviceRequest {
    int count = 1;
    const int* numbers = nullptr;  // null: consecutive ones
};

// claim_device() for several. The first one becomes the current one.
[[nodiscard]] std::vector<int> claim_devices(const ddl_nccl_calls& calls,
                                             const ddlaunch::nccl::detail::Request& request, DeviceRequest wanted,
                                             const ddlaunch::World& world, const ddlaunch::Store* store,
                                             const std::string& who, const std::function<void()>& meet);

// Selects a device on this thread. The previous one is selected again afterwards, unless that would create a context
// on it: a new thread has device 0 selected without ever having used it.
class DeviceScope {
public:
    DeviceScope(const ddl_nccl_calls& calls, int device);
    ~DeviceScope();
    DeviceScope(const DeviceScope&) = delete;
    DeviceScope& operator=(const DeviceScope&) = delete;

private:
    const ddl_nccl_calls& calls_;
    int previous_ = -1;  // -1: nothing to restore
};

}  // namespace ddl::worker::nccl
