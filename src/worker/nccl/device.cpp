#include "worker/nccl/device.hpp"

#include <dlfcn.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <vector>

#include "ddlaunch/group_meeting.hpp"
#include "worker/nccl/results.hpp"
#include "worker/world_variables.hpp"

namespace ddl::worker::nccl {
namespace {

// Whether this process has a CUDA context on `device`. Only the driver API can tell, and the CUDA runtime has loaded
// the driver by now.
bool has_context(int device) {
    using GetState = int (*)(int device, unsigned* flags, int* active);
    static const auto get_state = [] {
        void* const driver = ::dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
        return reinterpret_cast<GetState>(
            ::dlsym(driver != nullptr ? driver : RTLD_DEFAULT, "cuDevicePrimaryCtxGetState"));
    }();
    unsigned flags = 0;
    int active = 0;
    return get_state != nullptr && get_state(device, &flags, &active) == kSuccess ? active != 0 : device != 0;
}

// Returns a store key that is equal for ranks that see the same devices. All MIG instances of a GPU have the same bus
// id, so the key also contains the instance's name.
std::string visible_devices_key(const ddl_nccl_calls& calls, const ddlaunch::World& world, int visible,
                                const std::string& who) {
    std::array<char, 64> first{};
    check_cuda(calls, calls.identify_device(0, first.data(), first.size()), who + ": identifying device 0");
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    const std::string names = text_of("CUDA_VISIBLE_DEVICES");
    const std::string instance = names.starts_with("MIG-") ? names.substr(0, names.find(',')) : "";
    return std::to_string(world.node) + " " + host.data() + " " + std::to_string(visible) + " " + instance + " " +
           std::string(first.data(), first.size());
}

void refuse_sharing(const std::string& list, int count, int visible, const std::string& who) {
    std::vector<int> sharing = ddlaunch::detail::listed_ranks(list);
    std::sort(sharing.begin(), sharing.end());
    sharing.erase(std::unique(sharing.begin(), sharing.end()), sharing.end());
    if (std::ssize(sharing) * count > visible) {
        throw Error(Errc::kInvalid, who + ": " + std::to_string(sharing.size()) + " ranks on this node" +
                                        (count > 1 ? " with " + std::to_string(count) + " devices each" : "") +
                                        " and " + std::to_string(visible) +
                                        " visible devices: " + ddlaunch::detail::world_ranks(sharing) +
                                        " would share a GPU; start fewer ranks, or set share_devices");
    }
}

}  // namespace

int choose_device(int wanted, int local_rank, int visible, const std::string& who) {
    if (wanted >= visible || visible < 1) {
        throw Error(Errc::kInvalid, who + ": device " + std::to_string(std::max(wanted, 0)) +
                                        " was requested, but only " + std::to_string(visible) + " are visible");
    }
    return wanted >= 0 ? wanted : local_rank % visible;
}

std::vector<int> claim_devices(const ddl_nccl_calls& calls, const ddlaunch::nccl::detail::Request& request,
                               DeviceRequest wanted, const ddlaunch::World& world, const ddlaunch::Store* store,
                               const std::string& who, const std::function<void()>& meet) {
    int visible = 0;
    check_cuda(calls, calls.device_count(&visible), who + ": counting the devices");
    const bool is_told = wanted.numbers != nullptr || request.device >= 0;
    // Under --gpus-per-worker all visible devices are this process's own, unless a wrapper has changed the selection.
    const bool owns_all = text_of("DDLAUNCH_GPUS_PER_WORKER") == std::to_string(visible);
    const int first = owns_all ? 0 : world.local_rank * wanted.count;
    std::vector<int> devices;
    for (int index = 0; index < wanted.count; ++index) {
        // If the process sees too few devices, ask for one that does not exist, so that choose_device() throws.
        const int usual = request.device >= 0                        ? request.device + index
                          : index < visible || request.share_devices ? -1
                                                                     : index;
        devices.push_back(
            choose_device(wanted.numbers != nullptr ? wanted.numbers[index] : usual, first + index, visible, who));
    }
    check_cuda(calls, calls.set_device(devices.front()), who + ": device " + std::to_string(devices.front()));
    if (store == nullptr || is_told || request.share_devices || visible >= world.local_world_size * wanted.count) {
        meet();
        return devices;
    }
    // All groups of the round share one list of users per set of devices, so that sharing across groups is found too.
    ddlaunch::Store users = ddlaunch::detail::round_space(*store, world, "devices", "users");
    const std::string key = visible_devices_key(calls, world, visible, who);
    const std::string entry = std::to_string(world.rank) + " ";
    const auto limit = std::max(request.timeout, ddlaunch::Store::kResyncLimit);
    if (!ddlaunch::detail::not_listed(users.compare_set(key, "", entry, limit), {world.rank}).empty()) {
        users.append(key, entry, limit);
    }
    meet();
    refuse_sharing(users.get(key, limit), wanted.count, visible, who);
    return devices;
}

DeviceScope::DeviceScope(const ddl_nccl_calls& calls, int device) : calls_(calls) {
    int current = device;
    if (calls.get_device(&current) == kSuccess && current != device) {
        previous_ = has_context(current) ? current : -1;
        calls.set_device(device);
    }
}

DeviceScope::~DeviceScope() {
    if (previous_ >= 0) {
        calls_.set_device(previous_);
    }
}

}  // namespace ddl::worker::nccl

namespace ddlaunch::nccl::detail {

int claim_device(const ddl_nccl_calls& calls, const Request& request, const World& world, const Store* store,
                 const std::string& who, const std::function<void()>& meet) {
    return ddl::worker::nccl::claim_devices(calls, request, {}, world, store, who, meet).front();
}

}  // namespace ddlaunch::nccl::detail
